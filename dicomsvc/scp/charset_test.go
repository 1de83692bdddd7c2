package scp

import (
	"net/netip"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

func startWithCharset(t *testing.T, charset string) *service {
	return start(t, func(c *Config) {
		c.Peer = func(string, netip.Addr) Peer { return Peer{Known: true, CharacterSet: charset} }
	})
}

func TestAnswersUseTheRegisteredCharacterSet(t *testing.T) {
	const latin, cyrillic, utf8, absent = "ISO_IR 100", "ISO_IR 144", "ISO_IR 192", "absent"
	for _, tt := range []struct{ registered, asked, id, name, wantSet, wantName string }{
		{latin, absent, "P1", "Müller^Jörg", latin, "Müller^Jörg"},
		{cyrillic, "", "P1", "Иванов^Иван", cyrillic, "Иванов^Иван"},
		{latin, latin, "P1", "Łoś^Jörg", latin, "Los^Jörg"},
		{latin, absent, "P1", "Łoś^Ewa", "", "Los^Ewa"},
		{latin, absent, "P1", "Иванов^Иван", "", "Ivanov^Ivan"},
		{latin, absent, "P1", "Yamada^Tarou=山田^太郎", "", "Yamada^Tarou"},
		{latin, absent, "P1", "=山田^太郎", utf8, "=山田^太郎"},   // its reading is not known
		{latin, absent, "Ł1", "Łoś^Ewa", utf8, "Łoś^Ewa"}, // L1 may be another patient
		{latin, utf8, "P1", "Łoś^Ewa", utf8, "Łoś^Ewa"},
		{"", latin, "P1", "Łoś^Ewa", utf8, "Łoś^Ewa"},
	} {
		s := startWithCharset(t, tt.registered)
		describe := func(d *dicom.Dataset) {
			d.SetStrings(dicom.PatientID, tt.id)
			d.SetStrings(dicom.PatientName, tt.name)
		}
		entry := workItem(1, "", "CT", "CT1", "20260301", "08")
		describe(entry)
		if _, _, err := s.archive.PutWorklistItem(t.Context(), dicomsvc.Principal{Name: "RIS"}, entry); err != nil {
			t.Fatal(err)
		}
		s.put(image("1.2.3", "1.2.3.1", "1.2.3.1.1", 10, describe), explicit)
		for model, id := range map[string]*dicom.Dataset{
			dimse.ModalityWorklistFind: workQuery(), dimse.StudyRootFind: identifier("STUDY", dicom.PatientName, "", dicom.PatientID, ""),
		} {
			if tt.asked != absent {
				id.SetStrings(dicom.SpecificCharacterSet, tt.asked)
			}
			list, refused := s.find(model, id)
			if refused != nil || len(list) != 1 {
				t.Fatalf("%+v, %s: %d answers, %v", tt, model, len(list), refused)
			}
			if got := list[0]; got.Charset() != tt.wantSet || got.String(dicom.PatientName) != tt.wantName || got.String(dicom.PatientID) != tt.id {
				t.Errorf("%+v, %s: got %q in %q", tt, model, got.String(dicom.PatientName), got.Charset())
			}
		}
	}
}

func TestPerformedStepsUseTheRegisteredCharacterSet(t *testing.T) {
	s := startWithCharset(t, "ISO_IR 144")
	c := s.client([]string{dimse.ModalityPerformedStep, explicit}, []string{dimse.ModalityPerformedStepRetrieve, explicit})
	ask := func(field uint16, class string, set *dicom.Dataset) *dicom.Dataset {
		t.Helper()
		r, err := c.Notify(t.Context(), dimse.NRequest{Field: field, SOPClass: class, SOPInstance: "1.2.9", Dataset: set, Context: dul.Context{AbstractSyntax: class}})
		if err != nil || r.Status != dimse.StatusSuccess {
			t.Fatalf("%04X %s, %v", r.Status, r.ErrorComment, err)
		}
		return r.Dataset
	}
	step := dicom.ItemWith(dicom.PerformedProcedureStepStatus, "IN PROGRESS")
	step.Set(dicom.Element{Tag: dicom.PatientName, VR: dicom.PN, Value: []byte("\xb8\xd2\xd0\xdd")})
	dicom.SetItems(step, dicom.ScheduledStepAttributesSequence, dicom.ItemWith(dicom.StudyInstanceUID, "1.2.3"))
	ask(dimse.NCreateRQ, dimse.ModalityPerformedStep, step)
	if got := ask(dimse.NGetRQ, dimse.ModalityPerformedStepRetrieve, nil); got.String(dicom.PatientName) != "Иван" || got.Charset() != "ISO_IR 144" {
		t.Errorf("got %q in %q", got.String(dicom.PatientName), got.Charset())
	}
}

func TestNearestLettersKeepTheMeaning(t *testing.T) {
	for _, tt := range [][3]string{
		{"50 \u03bcg", "ISO_IR 100", "50 \u00b5g"}, {"50 \u03bcg, 5 \u00b5g", "ISO_IR 144", "50 ug, 5 ug"},
		{"GFR ≤ 30 – “low”", "ISO_IR 100", `GFR ? 30 - "low"`}, {"Щщщщщ", "ISO_IR 100", "Shchshchshchshch"},
	} {
		vr := dicom.LO
		if tt[0] == "Щщщщщ" {
			vr = dicom.SH
		}
		if got := nearest(tt[0], vr, tt[1]); got != tt[2] {
			t.Errorf("%q in %s: got %q, want %q", tt[0], tt[1], got, tt[2])
		}
	}
}
