package share_test

import (
	"net/http"
	"testing"

	"osteon/dicomsvc/internal/missing"
	"osteon/dicomsvc/share"
	"osteon/dicomsvc/verdict"
	"osteon/node/nodetest"
)

func TestALinkServesAnIncompleteStudyAsAPart(t *testing.T) {
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		d.storeCT("2.25.1", "P1")
		d.storeCT("2.25.2", "P1")
		ring := d.machine.Node().Archive().Ring()
		d.must(missing.Recount(d.Context(), ring.Records(), ring.AsNode(), "2.25.1", "2.25.1.1.2", "2.25.1.1.3"))
		for _, profile := range []string{"", "basic"} {
			b := d.create(share.Request{Studies: []string{"2.25.1", "2.25.2"}, Profile: profile, Download: true})
			studies := d.open(b, "").Studies
			short, whole := "dicom-web/studies/"+studies[0], "dicom-web/studies/"+studies[1]
			for _, c := range []struct {
				path          string
				code, missing int
			}{
				{short, http.StatusPartialContent, 2}, {short + "/metadata", http.StatusPartialContent, 2},
				{short + "/series", http.StatusOK, 2}, {short + "/instances", http.StatusOK, 2},
				{whole, http.StatusOK, 0}, {whole + "/metadata", http.StatusOK, 0}, {whole + "/series", http.StatusOK, 0},
				{"dicom-web/studies", http.StatusOK, 0},
			} {
				w := d.ask(b, "GET", c.path, "")
				if got := verdict.OfHeader(w.Header()); w.Code != c.code || got != (verdict.Verdict{Missing: c.missing}) || w.Body.Len() < 100 {
					t.Errorf("profile %q, %s: status %d, %+v, %.100q; want %d and %d missing", profile, c.path, w.Code, got, w.Body, c.code, c.missing)
				}
			}
		}
	})
}
