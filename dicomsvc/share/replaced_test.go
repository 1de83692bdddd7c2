package share_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/share"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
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

func TestStaffGetADevicesReplacedReportWithTheMark(t *testing.T) {
	const study, follows = "2.25.74", dicom.PredecessorDocumentsSequence
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		a := d.machine.Node().Archive()
		d.storeCT(study, "ELM")
		oldest := d.storeReport(study, "2", "ELM", dicom.CurrentRequestedProcedureEvidenceSequence, study+".1.1")
		d.storeReport(study, "3", "ELM", follows, study+".2.1", dicom.SpecificCharacterSet, "ISO_IR 192", dicom.SeriesDescription, "Befund für Knie")
		current := d.storeReport(study, "4", "ELM", follows, study+".3.1", dicom.SeriesDescription, "Current")
		want := []string{"Replaced: report", "Replaced: Befund für Knie", "Current"}

		var got []string
		marker := reports.Marker{Source: a, Who: sender}
		for _, level := range []catalog.Level{catalog.LevelSeries, catalog.LevelImage} {
			got = nil
			keys := []catalog.Key{{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{study}}, {Tag: dicom.Modality, VR: dicom.CS, Values: []string{"SR"}}}
			for m, err := range a.Search(d.Context(), sender, &catalog.Query{Level: level, Keys: keys, Relational: true}) {
				d.must(err)
				set, err := marker.Mark(d.Context(), m.Attributes, m.Attributes)
				d.must(err)
				got = append(got, set.String(dicom.SeriesDescription))
				for _, related := range dicom.ItemsOf(set, dicom.RelatedSeriesSequence) {
					if uid := related.String(dicom.SeriesInstanceUID); uid != study+".4" {
						d.Errorf("%s names %s as the current version", m.SeriesInstanceUID, uid)
					}
				}
			}
			if !slices.Equal(got, want) {
				d.Errorf("a search at the level %v finds %q, want %q", level, got, want)
			}
		}

		got = nil
		for in, err := range a.Instances(d.Context(), sender, query.Selection{StudyInstanceUIDs: []string{study}}) {
			d.must(err)
			o, err := a.Open(d.Context(), sender, in)
			d.must(err)
			var file bytes.Buffer
			_, err = o.WriteTo(&file)
			d.must(errors.Join(err, o.Close()))
			set, err := dicom.Decode(file.Bytes(), in.TransferSyntaxUID, dicom.Limits{})
			if d.must(err); set.String(dicom.Modality) == "SR" {
				got = append(got, set.String(dicom.SeriesDescription))
			}
			back, err := a.Put(d.Context(), ingest.PutRequest{Principal: sender, TransferSyntaxUID: in.TransferSyntaxUID, Body: &file})
			if back.Outcome != ingest.OutcomeIdentical || err != nil {
				d.Errorf("%s comes back as %v, %v", in.SOPInstanceUID, back.Outcome, err)
			}
		}
		if !slices.Equal(got, want) {
			d.Errorf("the files say %q, want %q", got, want)
		}

		b := d.create(share.Request{Studies: []string{study}, Content: "all"})
		d.open(b, "")
		b.accept = "text/plain"
		for path, isReplaced := range map[string]bool{oldest: true, current: false} {
			if text := d.get(b, path+"/rendered", 200); strings.Contains(text, "Replaced") != isReplaced {
				d.Errorf("%s reads:\n%s", path, text)
			}
		}
	})
}

func TestALinkHasOnlyWhatWasAcquiredSignedOrImported(t *testing.T) {
	const exam, capture, pdf = "2.25.75", "1.2.840.10008.5.1.4.1.1.7", "1.2.840.10008.5.1.4.1.1.104.1"
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		d.device = "CT"
		d.storeCT(exam, "ELM")
		b := d.create(share.Request{Studies: []string{exam}})
		d.open(b, "")
		derived := []any{dicom.ImageType, `DERIVED\SECONDARY`}
		for i, row := range []struct {
			sender  string
			values  []any
			isShown bool
		}{
			{"CT", derived, true}, {"AI", derived, false}, {"program", derived, false}, {"CT2", nil, true},
			{"AI", []any{dicom.SOPClassUID, capture}, false}, {"CT", []any{dicom.SOPClassUID, capture}, false},
			{"program", []any{dicom.SOPClassUID, capture}, false}, {"", []any{dicom.SOPClassUID, capture}, true},
			{"SCOPE", []any{dicom.SOPClassUID, capture, dicom.Modality, "ES"}, true},
			{"AI", []any{dicom.SOPClassUID, capture, dicom.Modality, "ES"}, false}, {"program", []any{dicom.SOPClassUID, capture, dicom.Modality, "ES"}, false},
			{"AI", []any{dicom.ImageType, `DERIVED\PRIMARY`}, false}, {"program", []any{dicom.ImageType, `DERIVED\PRIMARY`}, false},
			{"CT2", []any{dicom.ImageType, ""}, true}, {"MAMMO", []any{dicom.ImageType, `DERIVED\PRIMARY`, dicom.Modality, "MG"}, true},
			{"FILMS", []any{dicom.SOPClassUID, capture, dicom.ConversionType, "DF"}, true},
			{"AI", []any{dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.66.4", dicom.Modality, "SEG"}, false},
			{"AI", []any{dicom.SOPClassUID, pdf, dicom.Modality, "DOC"}, false}, {"program", []any{dicom.SOPClassUID, pdf, dicom.Modality, "DOC"}, false},
			{"RIS", []any{dicom.SOPClassUID, pdf, dicom.Modality, "DOC", dicom.VerificationFlag, "VERIFIED"}, true},
			{"", []any{dicom.SOPClassUID, pdf, dicom.Modality, "DOC"}, true},
		} {
			if d.by, d.device = sender, row.sender; row.sender == "program" {
				d.by, d.device = catalog.Principal{Kind: catalog.PrincipalAnonymous, Door: access.DoorDICOMweb}, ""
			}
			n := fmt.Sprint(i + 10)
			time.Sleep(time.Second)
			d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, exam, n, "ELM", func(set *dicom.Dataset) {
				for _, el := range dicom.ItemWith(row.values...).Elements {
					set.Set(el)
				}
			})
			for _, listing := range []string{"series", "instances"} {
				if strings.Contains(d.get(b, "dicom-web/studies/"+exam+"/"+listing, 200), exam+"."+n+`"`) != row.isShown {
					d.Errorf("%v from %q is among the %s: %v", row.values, row.sender, listing, !row.isShown)
				}
			}
		}
		d.must(d.machine.Node().Archive().Reject(d.Context(), sender, curate.Removal{Study: exam, Series: exam + ".18"}, "113001"))
		if list := d.get(b, "dicom-web/studies/"+exam+"/series", 200); strings.Contains(list, `"ES"`) {
			d.Errorf("a service's picture has taken the place of a rejected one: %s", list)
		}
		d.by, d.device = sender, "AI"
		d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, exam, "99", "ELM", func(set *dicom.Dataset) {
			set.SetStrings(dicom.SeriesInstanceUID, exam+".10")
			set.SetStrings(dicom.InstanceNumber, "99")
			set.SetStrings(dicom.ImageType, "DERIVED", "SECONDARY")
		})
		if got := strings.Count(d.get(b, "dicom-web/studies/"+exam+"/series/"+exam+".10/instances", 200), `"00080018"`); got != 1 {
			d.Errorf("a series lists %d images after a service has added a picture to it", got)
		}
	})
}
