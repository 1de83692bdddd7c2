package share_test

import (
	"crypto/sha256"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/export"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/share"
	"osteon/node/nodetest"
)

func TestAReplacedReportLeavesMarkedOrNotAtAll(t *testing.T) {
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		d.issuer = "NORTH"
		d.storeCT(first, "200")
		a := d.machine.Node().Archive()
		s := reports.New(reports.Config{Ring: a.Ring(), Catalog: d.machine.Node().Catalog(), Identity: a.Identities(), Put: a.Put, AwaitStudy: a.Backlog().AwaitStudy})
		for _, state := range []string{"F", "C"} {
			time.Sleep(time.Second)
			raw := []byte("MSH|^~\\&|RIS||||||ORU^R01|1\rPID|||200\rOBR|1\rOBX|1|TX|||text||||||" + state + "\rZDS|" + first)
			m, err := hl7.Parse(raw, hl7.Defaults{})
			d.must(err)
			_, err = s.Apply(d.Context(), inbox.Received{ID: sha256.Sum256(raw), At: time.Now(), Sender: inbox.Sender{Issuer: "NORTH"}, Who: sender, Message: m})
			d.must(err)
		}
		for profile, replaced := range map[string]int{"": 1, "basic": 0} {
			check := func(door, zip string, replaced int) {
				got := string(d.unzip(zip)["DICOMDIR"])
				if all, marked := strings.Count(got, "SR DOCUMENT"), strings.Count(got, "Replaced: "); all != 1+replaced || marked != replaced {
					d.Errorf("%s, profile %q: %d reports, of which %d are marked", door, profile, all, marked)
				}
			}
			b := d.create(share.Request{Studies: []string{first}, Download: true, Profile: profile, Content: "all"})
			d.open(b, "")
			check("link", d.get(b, "zip", 200), replaced)
			var out strings.Builder
			exports := export.New(export.Config{Query: a.Queries(), Retrieve: a.Retrieval(), Projects: d.projects, Now: time.Now, IsReplaced: reports.IsReplacedIn(a)})
			d.must(exports.Write(d.Context(), sender, export.Request{Study: first, Format: export.ZIP, Profile: profile}, &out, nil))
			check("export", out.String(), 1)
		}
	})
}
