package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// linkRing is a node that the tests of patient links share. Patients are written ID^^^ISSUER.
type linkRing struct {
	n       *running
	client  *admin.Client
	studies int
}

func linkKey(patient string) catalog.PatientKey {
	id, issuer, _ := strings.Cut(patient, "^^^")
	return catalog.PatientKey{ID: id, Issuer: issuer}
}

// store gives a patient a study. The values are the name, and optionally the birth date and sex.
func (r *linkRing) store(t *testing.T, patient string, values ...string) {
	t.Helper()
	r.studies++
	uid, d := fmt.Sprint("2.25.88", r.studies), object(1)
	values = append(values, "", "")
	for tag, value := range map[dicom.Tag]string{
		dicom.StudyInstanceUID: uid, dicom.SeriesInstanceUID: uid + ".1", dicom.SOPInstanceUID: uid + ".1.1",
		dicom.PatientID: linkKey(patient).ID, dicom.IssuerOfPatientID: linkKey(patient).Issuer, dicom.SpecificCharacterSet: "ISO_IR 192",
		dicom.PatientName: values[0], dicom.PatientBirthDate: values[1], dicom.PatientSex: values[2],
	} {
		d.SetStrings(tag, value)
	}
	data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err == nil {
		put := ingest.PutRequest{Principal: r.n.socketCaller(), TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data)}
		_, err = r.n.Archive().Put(t.Context(), put)
	}
	if err != nil {
		t.Fatal(err)
	}
	await(t, "study applied", func() bool { _, err := r.n.Catalog().Study(t.Context(), uid); return err == nil })
}

// change links the patients of "A + B", or unlinks those of "A - B".
func (r *linkRing) change(t *testing.T, what string, c identity.Change, want identity.Outcome) {
	t.Helper()
	words, apply := strings.Fields(what), r.n.Archive().Identities().Link
	if words[1] == "-" {
		apply = r.n.Archive().Identities().Unlink
	}
	c.Patient, c.Other = linkKey(words[0]), linkKey(words[2])
	if got, err := apply(t.Context(), r.n.socketCaller(), c); err != nil || want != "" && got != want {
		t.Fatalf("%s: got %q, %v; want %q", what, got, err, want)
	}
}

func (r *linkRing) linked(t *testing.T, patient string) (list []string) {
	t.Helper()
	keys, err := r.n.Archive().Identities().Linked(t.Context(), linkKey(patient))
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range keys {
		list = append(list, k.ID+"^^^"+k.Issuer)
	}
	return list
}

func (r *linkRing) wantLinked(t *testing.T, patient, want string) {
	t.Helper()
	if got := strings.Join(r.linked(t, patient), " "); got != want {
		t.Fatalf("identities of %s: got %q, want %q", patient, got, want)
	}
}

// wantFound searches with QIDO-RS and compares the patients of the matches.
func (r *linkRing) wantFound(t *testing.T, token, query, want string) {
	t.Helper()
	code, text := askWith(t, r.n, token, "GET", "/dicom-web/studies?"+query, "")
	var matches []map[string]struct{ Value []any }
	if code != http.StatusNoContent && json.Unmarshal([]byte(text), &matches) != nil {
		t.Fatalf("%s: %d %s", query, code, text)
	}
	var got []string
	for _, m := range matches {
		got = append(got, fmt.Sprint(m["00100020"].Value[0], "^^^", m["00100021"].Value[0]))
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		t.Errorf("%s: got %q, want %q", query, got, want)
	}
}

// wantDoubts compares the open questions about the patients whose IDs begin with prefix.
func (r *linkRing) wantDoubts(t *testing.T, prefix string, want ...string) (ids []string) {
	t.Helper()
	list, err := r.client.Questions(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, q := range list {
		if p := q.Doubt.Patients; strings.HasPrefix(p[0].ID, prefix) {
			got, ids = append(got, q.Kind+" "+p[0].ID+" "+p[1].ID), append(ids, q.ID)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("questions: got %q, want %q", got, want)
	}
	return ids
}

func TestPatientLinks(t *testing.T) {
	t.Parallel()
	yes := true
	r := &linkRing{}
	r.n, r.client = registryNode(t, func(c *config.Config) { c.HTTP.Auth = &yes })
	t.Run("queries follow links only where set", r.testQueries)
	t.Run("limits hold across links", r.testLimits)
	t.Run("links follow merges", r.testMerges)
	t.Run("old and implied links do not overrule", r.testOrder)
	t.Run("duplicates are proposed and never linked unasked", r.testDuplicates)
	t.Run("the history comes in pages", r.testHistory)
	t.Run("random changes keep groups consistent", r.testRandom)
}

func (r *linkRing) testQueries(t *testing.T) {
	for _, patient := range []string{"Q1^^^N", "Q2^^^S", "Q1^^^S", "Q2^^^N", "Q3^^^W"} {
		r.store(t, patient, "Query^Test")
	}
	for _, other := range []string{"Q2^^^S", "Q3^^^W", "Q4^^^MPI"} {
		links, err := r.client.LinkPatients(t.Context(), admin.LinkRequest{Patient: "Q1^^^N", Other: other})
		if err != nil || links.Outcome != identity.Changed || links.Identities[0].Studies != 1 {
			t.Fatalf("link %s: %+v, %v", other, links, err)
		}
	}
	if shown, err := r.client.Patient(t.Context(), "Q4^^^MPI"); err != nil || len(shown.Links) != 3 {
		t.Errorf("a patient with links and no study: got %+v, %v; want three links", shown, err)
	}
	plain := roleToken(t, r.client, admin.HTTPTokenRequest{Name: "plain", Roles: []string{"read"}})
	follows := roleToken(t, r.client, admin.HTTPTokenRequest{Name: "follows", Roles: []string{"read"}, FollowLinks: true})
	const person = "Q1^^^N Q2^^^S Q3^^^W"
	r.wantFound(t, plain, "PatientID=Q1&IssuerOfPatientID=N", "Q1^^^N")
	r.wantFound(t, follows, "PatientID=Q1&IssuerOfPatientID=N", person)
	r.wantFound(t, follows, "PatientID=Q1&IssuerOfPatientID=N&offset=1&limit=1", "Q2^^^S")
	r.wantFound(t, follows, "PatientID=Q1&IssuerOfPatientID=S", "Q1^^^S")
	r.wantFound(t, follows, "PatientID=Q3", person)
	r.wantFound(t, follows, "PatientID=Q4", person)          // it has no study itself
	r.wantFound(t, follows, "PatientID=Q1", "Q1^^^N Q1^^^S") // two issuers use the ID
	r.wantFound(t, follows, "PatientID="+url.QueryEscape("Q3*"), "Q3^^^W")

	for title, want := range map[string]string{"LINKS": person, "PLAIN": "Q1^^^N"} {
		ae := config.AE{Title: title, Issuer: "N", Services: []string{"query"}}
		if title == "LINKS" {
			ae.Services = append(ae.Services, "links")
		}
		if _, err := r.client.AddAE(t.Context(), admin.AEAdd{AE: ae}); err != nil {
			t.Fatal(err)
		}
		var got []string
		q := &catalog.Query{Level: catalog.LevelPatient, Keys: []catalog.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{"Q1"}}}}
		for m, err := range r.n.Archive().Queries().Search(t.Context(), catalog.Principal{Kind: catalog.PrincipalAE, Name: title}, q) {
			if err != nil {
				t.Fatal(err)
			}
			if m.IssuedBy(ae.Issuer) { // as C-FIND filters
				got = append(got, m.PatientKey.ID+"^^^"+m.PatientKey.Issuer)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s finds %q, want %q", title, got, want)
		}
	}
}

func (r *linkRing) testLimits(t *testing.T) {
	r.store(t, "L1^^^N", "Limit^Lea", "19600101", "F")
	r.store(t, "L2^^^S", "Limit^Lea", "19600101", "F")
	north := roleToken(t, r.client, admin.HTTPTokenRequest{Name: "n", Roles: []string{"curator"}, Issuers: []string{"N"}, FollowLinks: true})
	ask := func(method, path, body string, want int) {
		t.Helper()
		if code, text := askWith(t, r.n, north, method, "/api/v1"+path, body); code != want || strings.Contains(text, "L2") {
			t.Errorf("%s %s %s: %d %s, want %d and no word of L2", method, path, body, code, text, want)
		}
	}
	id := r.wantDoubts(t, "L", "duplicate L1 L2")[0]
	ask("GET", "/qc", "", http.StatusOK)
	ask("POST", "/qc/"+id, `{"answer": "link", "why": "x"}`, http.StatusNotFound)
	ask("POST", "/patient/link", `{"patient": "L1^^^N", "other": "L2^^^S"}`, http.StatusForbidden)
	r.change(t, "L1^^^N + L2^^^S", identity.Change{Why: "is L2"}, identity.Changed)
	ask("POST", "/patient/unlink", `{"patient": "L1^^^N", "other": "L2^^^S"}`, http.StatusForbidden)
	ask("POST", "/search/links", `{"patient": "L1^^^N"}`, http.StatusOK)
	r.wantFound(t, north, "PatientID=L1&IssuerOfPatientID=N", "L1^^^N")
	r.wantFound(t, north, "PatientID=L2&IssuerOfPatientID=S", "")
}

func (r *linkRing) testMerges(t *testing.T) {
	for _, patient := range []string{"M1^^^N", "M2^^^N", "M3^^^N"} {
		r.store(t, patient, "Merge^Test")
	}
	r.change(t, "M1^^^N + M9^^^S", identity.Change{}, identity.Changed)
	var merges []uint64
	for _, m := range [][2]string{{"M1^^^N", "M2^^^N"}, {"M2^^^N", "M3^^^N"}} {
		made, err := r.client.Correct(t.Context(), admin.CorrectionRequest{Kind: "patient merge", Patient: m[0], To: m[1], Why: "test"})
		if err != nil {
			t.Fatal(err)
		}
		merges = append(merges, made.Number)
	}
	r.wantLinked(t, "M3^^^N", "M3^^^N M9^^^S")
	r.wantLinked(t, "M1^^^N", "M3^^^N M9^^^S")
	r.wantLinked(t, "M9^^^S", "M9^^^S M3^^^N")
	merged := identity.Change{Patient: linkKey("M1^^^N"), Other: linkKey("M3^^^N")}
	if _, err := r.n.Archive().Identities().Unlink(t.Context(), r.n.socketCaller(), merged); !errors.Is(err, status.ErrConflict) {
		t.Errorf("unlink of merged patients: got %v, want a conflict", err)
	}
	if _, err := r.client.UndoCorrection(t.Context(), merges[1], "test"); err != nil {
		t.Fatal(err)
	}
	r.wantLinked(t, "M3^^^N", "M3^^^N")
	r.wantLinked(t, "M2^^^N", "M2^^^N M9^^^S")
	r.change(t, "M9^^^S - M2^^^N", identity.Change{}, identity.Changed)
	r.wantLinked(t, "M9^^^S", "M9^^^S")
}

func (r *linkRing) testOrder(t *testing.T) {
	at := func(second int64) identity.Change { return identity.Change{At: time.Unix(second, 0)} }
	implied := identity.Change{At: time.Unix(100, 0), Implied: true}
	r.change(t, "O1^^^N - O2^^^S", at(20), identity.Unchanged)
	r.change(t, "O1^^^N + O2^^^S", at(10), identity.Overruled)
	r.change(t, "O1^^^N + O3^^^W", implied, identity.Changed)
	r.change(t, "O2^^^S + O3^^^W", implied, identity.Overruled) // it would join O1 and O2
	r.change(t, "O1^^^N + O2^^^S", at(30), identity.Changed)
	r.change(t, "O1^^^N + O2^^^S", at(30), identity.Unchanged)
	r.change(t, "O1^^^N - O2^^^S", at(20), identity.Overruled)
	for _, implied.Message = range []string{"first", "second"} {
		r.change(t, "O4^^^N + O3^^^W", implied, identity.Doubted)
	}
	r.wantLinked(t, "O1^^^N", "O1^^^N O2^^^S O3^^^W")
	id := r.wantDoubts(t, "O", "two-patients O4 O3")[0]
	if _, err := r.client.Settle(t.Context(), id, admin.Answer{Answer: "both", Why: "x"}); !errors.Is(err, config.ErrUsage) {
		t.Errorf("an answer about images: got %v, want a usage error", err)
	}
	if _, err := r.client.Settle(t.Context(), id, admin.Answer{Answer: "keep", Why: "typo"}); err != nil {
		t.Fatal(err)
	}
	r.change(t, "O4^^^N + O3^^^W", implied, identity.Doubted)
	r.wantDoubts(t, "O")
}

func (r *linkRing) testDuplicates(t *testing.T) {
	answer := func(id string, with admin.Answer) {
		t.Helper()
		if _, err := r.client.Settle(t.Context(), id, with); err != nil {
			t.Fatal(err)
		}
	}
	r.store(t, "D1^^^N", "Müller^Anna^Maria", "19800102", "F")
	r.store(t, "D7^^^S", "Müller^Anna", "19650607", "F")
	r.store(t, "D8^^^S", "Müller^Anna", "19500304", "F")
	r.wantDoubts(t, "D")
	r.store(t, "D2^^^S", "MULLER^ANNA", "19800102", "F")
	id := r.wantDoubts(t, "D", "duplicate D1 D2")[0]
	r.wantLinked(t, "D1^^^N", "D1^^^N")
	answer(id, admin.Answer{Answer: "link", Why: "one person"})
	r.wantLinked(t, "D1^^^N", "D1^^^N D2^^^S")
	r.store(t, "D3^^^W", "Müller^Anna", "19800102", "F")
	answer(r.wantDoubts(t, "D", "duplicate D1 D3")[0], admin.Answer{Answer: "keep", Why: "a namesake"})
	r.wantDoubts(t, "D")
	r.wantLinked(t, "D3^^^W", "D3^^^W")

	correct := func(born string) {
		t.Helper()
		req := admin.CorrectionRequest{Kind: "patient correct", Patient: "D8^^^S", Values: map[string]string{"PatientBirthDate": born}, Why: "typo"}
		if _, err := r.client.Correct(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	correct("19800102")
	r.wantDoubts(t, "D", "duplicate D1 D8", "duplicate D8 D3")
	correct("19500304")
	r.wantDoubts(t, "D")
}

// testRandom checks that every change has its effect, and that all members of a group agree on it.
func (r *linkRing) testRandom(t *testing.T) {
	const seed, patients = 25, 6
	rng := rand.New(rand.NewPCG(seed, 0))
	name := func(i int) string { return fmt.Sprintf("R^^^H%d", i%patients) }
	for step := range 40 {
		i := rng.IntN(patients)
		a, b, sign := name(i), name(i+1+rng.IntN(patients-1)), []string{"+", "+", "-"}[rng.IntN(3)]
		r.change(t, a+" "+sign+" "+b, identity.Change{}, "")
		group := slices.Sorted(slices.Values(r.linked(t, a)))
		if slices.Contains(group, b) != (sign == "+") {
			t.Fatalf("seed %d, step %d: after %s %s %s the group is %q", seed, step, a, sign, b, group)
		}
		for _, member := range group {
			if got := slices.Sorted(slices.Values(r.linked(t, member))); !slices.Equal(got, group) {
				t.Fatalf("seed %d, step %d: %s has the group %q, %s has %q", seed, step, member, got, a, group)
			}
		}
	}
}

func (r *linkRing) testHistory(t *testing.T) {
	own, err := r.client.CorrectionsOfID(t.Context(), "D8")
	if err != nil || len(own) != 2 {
		t.Fatalf("got %v, %v; want two corrections", own, err)
	}
	a, b := own[0].Number, own[1].Number
	token := roleToken(t, r.client, admin.HTTPTokenRequest{Name: "historian", Roles: []string{"curator"}})
	for query, want := range map[string][]uint64{
		"page-size=1":                                         {1},
		"page-size=1&page-token=1":                            {2},
		"order=newest&text=TYPO+corrected":                    {b, a},
		fmt.Sprint("order=newest&page-size=2&page-token=", a): {a, a - 1},
		fmt.Sprint("patient-id=D8&page-token=", a):            {b},
	} {
		var got []admin.Correction
		_, body := askWith(t, r.n, token, "GET", "/api/v1/corrections/search?"+query, "")
		err := json.Unmarshal([]byte(body), &got)
		if err != nil || !slices.EqualFunc(got, want, func(c admin.Correction, n uint64) bool { return c.Number == n }) {
			t.Errorf("%s: got %s, want the numbers %v", query, body, want)
		}
	}
}
