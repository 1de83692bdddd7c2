package browse_test

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/adt"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

// The patients are too many to read at each key, so the index of ADT must lead to them.
func TestAdmittedAmongNamesakes(t *testing.T) {
	inWorld(t, func(w *world) {
		ring, cat, log := w.config.Ring, w.config.Catalog, slog.New(slog.DiscardHandler)
		registry := adt.New(adt.Config{
			Ring: ring, Catalog: cat, Now: time.Now, Rand: rand.Reader, Log: log,
			Identity: identity.New(identity.Config{Ring: ring, Guard: w.config.Guard, Catalog: cat, Now: time.Now, Rand: rand.Reader, Log: log}),
		})
		admit := func(id, name, born string) {
			text := "MSH|^~\\&|HIS|H|OSTEON|H|20000101||ADT^A04|1|P|2.5||||||UNICODE UTF-8\rPID|||%s||%s||%s|F"
			m, err := hl7.Parse(fmt.Appendf(nil, text, id, name, born), hl7.Defaults{})
			w.is(err, nil)
			sender := inbox.Sender{Name: "HIS", Issuer: "EAST", Issuers: []string{inbox.AnyIssuer}}
			_, err = registry.Apply(w.Context(), inbox.Received{At: time.Now(), Sender: sender, Who: ring.AsSystem(), Message: m})
			w.is(err, nil)
		}
		for i := range 2100 {
			admit(fmt.Sprint("N", i), fmt.Sprintf("WANG^A%c%c", 'A'+i%26, 'A'+i/26%26), "19700101")
		}
		admit("1", "WANG^XIAO", "19800101")
		admit("0012345", "MÜLLER^ANNA", "19900202")
		admit("AB77^^^WEST", "VAN DER MEER^JAN", "19500304")
		admit("A 8^^^ST MARY", "O'BRIEN-SMITH^CARA", "19600405")
		admit("3", "やまだ^はなこ", "19700506")
		admit("4", "ｽｽﾞｷ^ﾀﾛｳ", "19700507")
		admit("5", "佐藤^太郎", "19700508")
		for typed, want := range map[string]string{
			"xiao wang": "1", "wang 1.1.1980": "1", "anna mueller": "0012345", "mue*": "0012345",
			"12345": "0012345", "2 Feb 1990 anna": "0012345", "1990 müller": "0012345", "ab77": "AB77",
			"ab77^^^west": "AB77", "AB77^^^EAST": "", "vandermeer": "AB77", "meer van": "AB77",
			"obriensmith": "A 8", "o'brien": "A 8", "A 8^^^ST MARY": "A 8", "ヤマダ": "3", "すずき": "4",
			"佐藤太郎": "5", "nobody": "",
		} {
			found, err := w.lister.Admitted(w.Context(), reader, typed, 8)
			got := ""
			for _, r := range found.Patients {
				got += r.Key.ID
			}
			if err != nil || got != want || found.Similar {
				w.Errorf("%q finds %q, similar %t, error %v; want %q", typed, got, found.Similar, err, want)
			}
		}
		// To count the patients takes 2,000 rows, and to test one takes several.
		for _, typed := range []string{"wang", "nobody", "wang 1.1.1980"} {
			before := catalog.RowsRead(cat)
			_, err := w.lister.Admitted(w.Context(), reader, typed, 8)
			if read := catalog.RowsRead(cat) - before; err != nil || read > 2500 {
				w.Errorf("%q reads %d rows, error %v", typed, read, err)
			}
		}
		if found, _ := w.lister.Admitted(w.Context(), reader, "wang", 8); len(found.Patients) != 8 {
			w.Errorf("a frequent name finds %+v", found)
		}
		if found, _ := w.lister.Admitted(w.Context(), reader, "wang zed", 8); !found.Partial {
			w.Errorf("a search that left namesakes unread gives %+v", found)
		}
		w.limits = []access.Limit{{Issuers: []string{"SOUTH"}}}
		if found, err := w.lister.Admitted(w.Context(), reader, "wang", 8); err != nil || found.Patients != nil {
			w.Errorf("a caller with limits finds %+v, error %v", found, err)
		}
	})
}
