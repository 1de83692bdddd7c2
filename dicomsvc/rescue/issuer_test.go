package rescue

import (
	"context"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

func TestAnIssuerIsWrittenOnlyWhereThatIsSafe(t *testing.T) {
	t.Parallel()
	doubt := []catalog.Command{catalog.Doubt{Study: "1.2", Kind: catalog.QCMove}}
	for name, c := range map[string]struct {
		name, issuer string
		decisions    []catalog.Command
		isWritten    bool
	}{
		"ASCII":                      {name: "Doe^Jane", issuer: "NORTH", isWritten: true},
		"an issuer beyond ASCII":     {name: "Doe^Jane", issuer: "SÜD", isWritten: true},
		"a name in an unnamed set":   {name: "\xbf\xd5\xe2\xe0", issuer: "NORTH", isWritten: true},
		"both":                       {name: "\xbf\xd5\xe2\xe0", issuer: "SÜD"},
		"a question about the study": {name: "Doe^Jane", issuer: "NORTH", decisions: doubt},
	} {
		b, d := newBones(t), dicom.ItemWith(dicom.PatientID, "7")
		d.Set(dicom.Element{Tag: dicom.PatientName, VR: dicom.PN, Value: []byte(c.name)})
		b.seal("1.4", newVersion("1.4.1.1", 9, 100))
		in := inJournal(t, 1, d)
		in.Provenance.Issuer, b.decisions = c.issuer, c.decisions
		cfg := b.withJournal(in)
		cfg.WithIssuer = true
		r, err := Run(t.Context(), cfg)
		file := written(t, b.fs, "out")["1.2/1.2.1/1.2.1.1.dcm"]
		if err != nil || !strings.Contains(file, c.name) || strings.Contains(file, c.issuer) != c.isWritten {
			t.Errorf("%s: got %q, %v", name, file, err)
		}
		if isListed := len(r.CheckPatient) == 1 && r.WithoutIssuer == 1; isListed == c.isWritten {
			t.Errorf("%s: got %+v", name, r)
		}
	}
}

func TestAnOldBackupCannotTellAnIssuer(t *testing.T) {
	t.Parallel()
	data, err := dicom.ItemWith(dicom.PatientID, "7").Encode(nil, syntax)
	if err != nil {
		t.Fatal(err)
	}
	for isNew, want := range map[bool]int{false: 1, true: 0} {
		b := newBones(t)
		b.head.Strays = isNew
		b.seal("1.2", version{uid: "1.2.1.1", data: data, id: [32]byte{1}})
		if r := b.rescue(b.dirs...); r.IssuerUnrecorded != want {
			t.Errorf("got %+v, want %d without a recorded issuer", r, want)
		}
	}
}

// twoHospitals returns the Config of a rescue in which the studies 1.2 and 1.3 have the Patient ID 7.
func (b *bones) twoHospitals(withIssuer bool) Config {
	north, south := inJournal(b.t, 1, dicom.ItemWith(dicom.PatientID, "7")), inJournal(b.t, 2, dicom.ItemWith(dicom.PatientID, "7"))
	north.Provenance.Issuer, south.Provenance.Issuer, south.Study = "NORTH", "SOUTH", "1.3"
	cfg := b.withJournal(north, south)
	cfg.WithIssuer = withIssuer
	return cfg
}

func TestAnIDStaysSharedIfItsIssuerCannotBeWritten(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	b.seal("1.4", newVersion("1.4.1.1", 9, 100))
	b.decisions = []catalog.Command{catalog.Doubt{Study: "1.2", Kind: catalog.QCMove}}
	if r, err := Run(t.Context(), b.twoHospitals(true)); err != nil || strings.Join(r.SharedIDs, " ") != "1.2" {
		t.Errorf("got %+v, %v; want study 1.2 under shared_ids", r, err)
	}
}

func TestWithIssuerLeavesNoFileWithoutItBehind(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	b.seal("1.4", newVersion("1.4.1.1", 9, 100))
	var images []string
	for _, withIssuer := range []bool{true, false, true} {
		if _, err := Run(t.Context(), b.twoHospitals(withIssuer)); err != nil {
			t.Fatal(err)
		}
		images = append(images, strings.Split(b.images(), " versions/")[0])
	}
	if images[1] != images[0] || images[2] != images[0] {
		t.Errorf("got %q, want the same files three times", images)
	}
}

// An archive that is no restored ring gets the studies 1.4, 1.2 and 1.3, in this order.
func TestNoImageOfASharedIDIsSentWithoutAnIssuer(t *testing.T) {
	t.Parallel()
	const all, refused = "1.4.1.1 1.2.1.1 1.2.1.2", ""
	for name, c := range map[string]struct {
		issuer                         string // in study 1.2; study 1.3 has SOUTH
		isNamed, isDoubted, isRejected bool   // of study 1.2
		withIssuer, original           bool
		sent, files                    string
	}{
		"one patient":                 {issuer: "SOUTH", sent: all},
		"two patients":                {issuer: "NORTH", sent: refused},
		"originals":                   {issuer: "NORTH", original: true, sent: refused},
		"only one names its issuer":   {issuer: "NORTH", isNamed: true, sent: refused},
		"the other is rejected":       {issuer: "NORTH", isRejected: true, sent: "1.4.1.1 1.2.1.2", files: "safety/1"},
		"both get their issuer":       {issuer: "NORTH", withIssuer: true, sent: all},
		"an issuer cannot be written": {issuer: "NORTH", withIssuer: true, isDoubted: true, sent: "1.4.1.1 1.2.1.2", files: "1"},
		"a patient who had no issuer": {withIssuer: true, sent: "1.4.1.1 1.2.1.2", files: "1"},
	} {
		b, header := newBones(t), dicom.ItemWith(dicom.PatientID, "7")
		b.seal("1.4", newVersion("1.4.1.1", 9, 100))
		south := inJournal(t, 2, header)
		if c.isNamed {
			header.SetStrings(dicom.IssuerOfPatientID, c.issuer)
		}
		first := inJournal(t, 1, header)
		first.Provenance.Issuer, south.Provenance.Issuer, south.Study = c.issuer, "SOUTH", "1.3"
		if c.isDoubted {
			b.decisions = []catalog.Command{catalog.Doubt{Study: "1.2", Kind: catalog.QCMove}}
		} else if c.isRejected {
			b.decisions = []catalog.Command{catalog.Reject{Removal: catalog.Removal{Study: "1.2", Instances: []string{"1.2.1.1"}}, Reason: catalog.RejectedForSafety}}
		}
		var sent []string
		cfg := b.withJournal(first, south)
		cfg.WithIssuer, cfg.Original, cfg.Store = c.withIssuer, c.original, func(_ context.Context, in *Given) error {
			if in.MustWithhold() {
				return ErrWithheld
			}
			sent = append(sent, in.SOPInstanceUID)
			return nil
		}
		r, err := Run(t.Context(), cfg)
		if got := strings.Join(sent, " "); got != c.sent || b.images() != c.files || (err != nil) != (c.sent == refused) {
			t.Errorf("%s: sent %q, wrote %q, %v; want %q and %q", name, got, b.images(), err, c.sent, c.files)
		}
		if isListed := strings.Join(r.SharedIDs, " ") == "1.2"; isListed != (c.files == "1") {
			t.Errorf("%s: got %q under shared_ids", name, r.SharedIDs)
		}
	}
}
