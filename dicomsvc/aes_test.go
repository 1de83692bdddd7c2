package dicomsvc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// knows makes an archive know AEs.
func knows(aes ...catalog.AE) access.Directory {
	return access.Directory{
		AE: func(title string) (catalog.AE, bool) {
			i := slices.IndexFunc(aes, func(ae catalog.AE) bool { return ae.Title == title })
			if i < 0 {
				return catalog.AE{}, false
			}
			return aes[i], true
		},
		All: func() []catalog.AE { return aes },
	}
}

func aePrincipal(title, called string) catalog.Principal {
	return catalog.Principal{Kind: catalog.PrincipalAE, Name: title, Called: called}
}

// study encodes an instance of a study with an institution.
func instanceAt(t *testing.T, study, patient, institution, modality string) []byte {
	t.Helper()
	d, err := dicom.Decode(object(t, study, study+".1", study+".1.1", 100, patient), dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	d.SetStrings(dicom.InstitutionName, institution)
	d.SetStrings(dicom.Modality, modality)
	b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestViewsOfTokens: a token finds the studies of its view, page by page and counted, and hears of no others; the user who speaks by it through an AE
// sees what both see.
func TestViewsOfTokens(t *testing.T) {
	t.Parallel()
	key := func(tag dicom.Tag, values ...string) catalog.Key { return catalog.Key{Tag: tag, Values: values} }
	c := newCluster(t, []string{"a"}, func(d *dicomsvc.Config, _ *erasure.Config) {
		d.Directory = knows(catalog.AE{Title: "WARD", Views: []catalog.View{{Keys: []catalog.Key{key(dicom.Modality, "CT")}}}})
		d.Directory.View = func(token string) ([]catalog.Key, bool) {
			if token != "south" {
				return nil, token != "revoked"
			}
			return []catalog.Key{key(dicom.InstitutionName, "SOUTH*")}, true
		}
		var asked atomic.Bool
		d.Policy.Allow = func(p catalog.Principal, _ access.Action) bool { return p.Name != "leaving" || !asked.Swap(true) }
	})
	m, ctx := c.nodes[0], context.Background()
	for i, x := range []struct{ institution, modality string }{{"SOUTH", "CT"}, {"NORTH", "CT"}, {"SOUTH", "MR"}, {"NORTH", "CT"}, {"SOUTH WING", "CT"}} {
		m.mustPut(instanceAt(t, fmt.Sprintf("1.2.%d", i+1), "P1", x.institution, x.modality))
	}
	eventually(t, "everything is in the catalog", func() bool { return m.archive.Backlog().Waiting() == 0 })
	south := catalog.Principal{Kind: catalog.PrincipalToken, Name: "south"}
	ward := aePrincipal("WARD", "OSTEON")
	ward.User = "south"
	for _, tt := range []struct {
		who           catalog.Principal
		offset, limit int
		studies       []string
		matched       int
	}{
		{south, 0, 0, []string{"1.2.1", "1.2.3", "1.2.5"}, 3},
		{south, 0, 2, []string{"1.2.1", "1.2.3"}, 2},
		{south, 2, 2, []string{"1.2.5"}, 3},
		{south, math.MaxInt, 0, nil, 3},
		{catalog.Principal{Kind: catalog.PrincipalToken, Name: "all"}, 1, 3, []string{"1.2.2", "1.2.3", "1.2.4"}, 4},
		{ward, 0, 0, []string{"1.2.1", "1.2.5"}, 2},
		{catalog.Principal{Kind: catalog.PrincipalToken, Name: "revoked"}, 0, 0, nil, 0},
	} {
		var got []string
		var stats catalog.Stats
		q := &catalog.Query{Level: catalog.LevelStudy, Offset: tt.offset, Limit: tt.limit, Stats: &stats, Keys: []catalog.Key{key(dicom.StudyInstanceUID, "1.2.1", "1.2.2", "1.2.3", "1.2.4", "1.2.5")}}
		for match, err := range m.archive.Search(ctx, tt.who, q) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, match.StudyInstanceUID)
		}
		if !slices.Equal(got, tt.studies) || stats.Matched != tt.matched {
			t.Errorf("%+v: got %q, %d matched", tt, got, stats.Matched)
		}
	}
	var heard []string
	since := uint64(0)
	for range 20 { // two at a time
		changes, last, err := m.archive.Changes(ctx, south, since, 2, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, change := range changes {
			heard = append(heard, change.StudyInstanceUID)
		}
		if last == since {
			break
		}
		since = last
	}
	slices.Sort(heard)
	if got := slices.Compact(heard); !slices.Equal(got, []string{"1.2.1", "1.2.3", "1.2.5"}) {
		t.Errorf("the token hears of %q", got)
	}
	leaving := catalog.Principal{Kind: catalog.PrincipalToken, Name: "leaving"} // revoked once its request is let in
	if changes, _, err := m.archive.Changes(ctx, leaving, 0, 2, time.Minute); !errors.Is(err, status.ErrDenied) {
		t.Errorf("revoked while it waited, a token hears of %v, %v", changes, err)
	}
}

// TestViewsOfAEs: an AE finds and retrieves the studies of its view, at every level and however it names them; which view that is the title
// that it called decides.
func TestViewsOfAEs(t *testing.T) {
	t.Parallel()
	key := func(tag dicom.Tag, values ...string) catalog.Key { return catalog.Key{Tag: tag, Values: values} }
	c := newCluster(t, []string{"a"}, func(d *dicomsvc.Config, _ *erasure.Config) {
		d.Directory = knows(catalog.AE{Title: "VIEWER", Views: []catalog.View{
			{Alias: "OLDPACS", Keys: []catalog.Key{key(dicom.InstitutionName, "NORTH*")}},
			{Keys: []catalog.Key{key(dicom.Modality, "CT", "MR"), key(dicom.InstitutionName, "SOUTH")}},
		}})
	})
	m, ctx := c.nodes[0], context.Background()
	m.mustPut(instanceAt(t, "1.2.1", "P1", "NORTH WING", "US"))
	m.mustPut(instanceAt(t, "1.2.2", "P2", "SOUTH", "CT"))
	m.mustPut(instanceAt(t, "1.2.3", "P2", "SOUTH", "US"))
	for _, tt := range []struct {
		title, called string
		studies       []string
		patients      int
	}{
		{"VIEWER", "oldpacs", []string{"1.2.1"}, 1},
		{"VIEWER", "OSTEON", []string{"1.2.2"}, 1},
		{"OTHER", "OSTEON", []string{"1.2.1", "1.2.2", "1.2.3"}, 2},
	} {
		who := aePrincipal(tt.title, tt.called)
		found := map[catalog.Level][]string{}
		for level := catalog.LevelPatient; level <= catalog.LevelImage; level++ {
			for match, err := range m.archive.Search(ctx, who, &catalog.Query{Level: level, Relational: true}) {
				if err != nil {
					t.Fatal(err)
				}
				found[level] = append(found[level], match.StudyInstanceUID)
			}
			slices.Sort(found[level])
			if level > catalog.LevelPatient && !slices.Equal(found[level], tt.studies) {
				t.Errorf("%+v: at %v level %q", tt, level, found[level])
			}
		}
		if n := len(found[catalog.LevelPatient]); n != tt.patients {
			t.Errorf("%+v: %d patients", tt, n)
		}
		for _, sel := range []query.Selection{
			{StudyInstanceUIDs: []string{"1.2.1", "1.2.2", "1.2.3"}}, {PatientIDs: []string{"P1", "P2"}},
			{SeriesInstanceUIDs: []string{"1.2.1.1", "1.2.2.1", "1.2.3.1"}}, {SOPInstanceUIDs: []string{"1.2.1.1.1", "1.2.2.1.1", "1.2.3.1.1"}},
		} {
			var got []string
			for in, err := range m.archive.Instances(ctx, who, sel) {
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, in.StudyInstanceUID)
			}
			slices.Sort(got)
			if !slices.Equal(got, tt.studies) {
				t.Errorf("%+v: %+v gives %q", tt, sel, got)
			}
		}
	}
}

// TestCharacterSetOfTheSender: names in a data set without Specific Character Set are read by the one that its sender is registered with.
func TestCharacterSetOfTheSender(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a"}, func(d *dicomsvc.Config, _ *erasure.Config) {
		d.Directory = knows(catalog.AE{Title: "CYRILLIC", CharacterSet: "ISO_IR 144"})
	})
	m := c.nodes[0]
	for i, title := range []string{"CYRILLIC", "OTHER"} {
		uid := []string{"1.2.1", "1.2.2"}[i]
		d, err := dicom.Decode(object(t, uid, uid+".1", uid+".1.1", 100, "P1"), dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		for _, tag := range []dicom.Tag{dicom.StudyDescription, dicom.InstitutionName} {
			d.Set(dicom.Element{Tag: tag, VR: dicom.LO, Value: []byte("\xb8\xd2\xd0\xdd")}) // Иван
		}
		b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err != nil {
			t.Fatal(err)
		}
		who := aePrincipal(title, "OSTEON")
		if _, err := m.archive.Put(t.Context(), ingest.PutRequest{Principal: who, CallingAE: title, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(b)}); err != nil {
			t.Fatal(err)
		}
		q := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{{Tag: dicom.StudyInstanceUID, Values: []string{uid}}}}
		for match, err := range m.archive.Search(t.Context(), who, q) {
			if err != nil {
				t.Fatal(err)
			}
			if got := match.Attributes.String(dicom.StudyDescription); (got == "Иван") != (title == "CYRILLIC") {
				t.Errorf("%s sent %q", title, got)
			}
		}
		checkCharsetCorrected(t, m, uid, title == "CYRILLIC")
	}
}

// TestCharacterSetOfTheSenderInQualityControl: a study that is given to the patient of an object without Specific Character Set names him
// right.
func TestCharacterSetOfTheSenderInQualityControl(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a"}, func(d *dicomsvc.Config, _ *erasure.Config) {
		d.Directory = knows(catalog.AE{Title: "CYRILLIC", CharacterSet: "ISO_IR 144"})
	})
	m := c.nodes[0]
	m.mustPut(object(t, "1.2.1", "1.2.1.1", "1.2.1.1.1", 100, "P1"))
	c.settled()
	d := decoded(t, object(t, "1.2.1", "1.2.1.2", "1.2.1.2.1", 100, "P2"), dicom.ExplicitVRLittleEndian)
	d.Remove(dicom.PixelData)
	d.Set(dicom.Element{Tag: dicom.PatientName, VR: dicom.PN, Value: []byte("\xb8\xd2\xd0\xdd")}) // Иван
	_, err := m.archive.Put(t.Context(), ingest.PutRequest{
		Principal: aePrincipal("CYRILLIC", "OSTEON"), CallingAE: "CYRILLIC", TransferSyntaxUID: dicom.ExplicitVRLittleEndian,
		Body: bytes.NewReader(encoded(t, d, dicom.ExplicitVRLittleEndian)),
	})
	if err != nil {
		t.Fatal(err)
	}
	c.settled()
	questions, err := m.archive.Questions(t.Context(), administrator)
	if err != nil || len(questions) != 1 || questions[0].Kind != catalog.QCPatient {
		t.Fatalf("got %+v, %v", questions, err)
	}
	if _, err := m.archive.Settle(t.Context(), administrator, questions[0], curate.AnswerServe, "test"); err != nil {
		t.Fatal(err)
	}
	q := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{{Tag: dicom.StudyInstanceUID, Values: []string{"1.2.1"}}}}
	for match, err := range m.archive.Search(t.Context(), administrator, q) {
		if err != nil {
			t.Fatal(err)
		}
		if got := match.Attributes.String(dicom.PatientName); got != "Иван" {
			t.Errorf("the study is of %q", got)
		}
	}
}

// checkCharsetCorrected corrects a study with text of another alphabet: what else its object says is still read by its sender's character set.
func checkCharsetCorrected(t *testing.T, m *member, study string, known bool) {
	t.Helper()
	m.c.settled()
	_, err := m.archive.Correct(t.Context(), administrator, curate.Decision{
		Correction: catalog.Correction{Kind: catalog.CorrectStudy, Study: study, Why: "test"}, Values: map[string]string{"ReferringPhysicianName": "Žižka^Jan"},
	})
	if err != nil {
		t.Fatal(err)
	}
	for in, err := range m.archive.Instances(t.Context(), administrator, query.Selection{StudyInstanceUIDs: []string{study}}) {
		if err != nil {
			t.Fatal(err)
		}
		o, err := m.archive.Open(t.Context(), administrator, in)
		if err != nil {
			t.Fatal(err)
		}
		defer o.Close()
		header, err := m.archive.Header(t.Context(), administrator, in)
		if err != nil {
			t.Fatal(err)
		}
		implicit, err := transform.Rewrite(t.Context(), pixel.Codecs{}, o, in.TransferSyntaxUID, dicom.ImplicitVRLittleEndian)
		if err != nil {
			t.Fatal(err)
		}
		var stored, rewritten bytes.Buffer
		if _, err := o.WriteTo(&stored); err != nil {
			t.Fatal(err)
		}
		if _, err := implicit.WriteTo(&rewritten); err != nil {
			t.Fatal(err)
		}
		for what, d := range map[string]*dicom.Dataset{
			"header": header, "object": decoded(t, stored.Bytes(), in.TransferSyntaxUID), "rewritten": decoded(t, rewritten.Bytes(), dicom.ImplicitVRLittleEndian),
		} {
			if got := d.String(dicom.InstitutionName); (got == "Иван") != known || d.String(dicom.ReferringPhysicianName) != "Žižka^Jan" {
				t.Errorf("corrected %s of %s says %q", what, study, got)
			}
		}
	}
}

// TestAckPolicyOfTheSender: one AE is acknowledged once two nodes of a site have its object, another only with another site's copy, a third only
// when the catalog has it too.
func TestAckPolicyOfTheSender(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, []string{"a", "a", "b"}, func(d *dicomsvc.Config, e *erasure.Config) {
			d.Directory = knows(catalog.AE{Title: "STRICT", Degraded: catalog.DegradedRefuse}, catalog.AE{Title: "SURE", Ack: catalog.AckCatalogued})
			e.Ack.Wait = 20 * time.Second // bounds a failure only
		})
		m := c.nodes[0]
		put := func(ctx context.Context, title, uid string) (ingest.PutResult, error) {
			return m.archive.Put(ctx, ingest.PutRequest{
				Principal: aePrincipal(title, "OSTEON"), TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(object(t, uid, uid+".1", uid+".1.1", 100, "P1")),
			})
		}
		if _, err := put(t.Context(), "STRICT", "1.2.1"); err != nil {
			t.Errorf("with another site: %v", err)
		}
		c.separate(c.nodes[2], true)
		if r, err := put(t.Context(), "OTHER", "1.2.2"); err != nil || !r.Spooled {
			t.Errorf("local, without the other site: %+v, %v", r, err)
		}
		if _, err := put(t.Context(), "STRICT", "1.2.3"); !errors.Is(err, status.ErrResources) && !errors.Is(err, status.ErrUnavailable) {
			t.Errorf("refuse, without the other site: %v", err)
		}
		if _, err := put(t.Context(), "SURE", "1.2.4"); err != nil {
			t.Errorf("catalogued, with a quorum: %v", err)
		}
		if _, err := m.cat.Study(t.Context(), "1.2.4"); err != nil {
			t.Errorf("acknowledged as catalogued, and the catalog says %v", err)
		}
		c.setQuorum(false)
		if _, err := put(t.Context(), "OTHER", "1.2.5"); err != nil {
			t.Errorf("journalled, without a quorum: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := put(ctx, "SURE", "1.2.6"); !errors.Is(err, status.ErrResources) {
			t.Errorf("catalogued, without a quorum: %v", err)
		}
	})
}
