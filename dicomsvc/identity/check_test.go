package identity

import (
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func TestAnUpgradeAsksAboutWhatTheOldRuleRenamed(t *testing.T) {
	c, ctx := newClinic(t), t.Context()
	c.store(1, "Oak^Olive", "20090506")
	c.store(1, "Oak^Petra", "20090506")
	c.store(1, "Oak^Petra", "20090506")
	c.store(1, "OAK^O", "20090506")
	c.store(1, "TRAUMA^ONE", "")
	c.store(2, "TRAUMA^TWO", "")
	for patient, name := range map[int]string{1: "Oak^Olive", 2: "Elm^Edna"} {
		set, err := dicom.ItemWith(dicom.PatientName, name, dicom.PatientBirthDate, "20090506").Encode(nil, dicom.ExplicitVRLittleEndian)
		c.must(nil, err)
		c.must(nil, c.s.propose(ctx, catalog.Correct{Correction: catalog.Correction{
			ID: [16]byte{byte(patient)}, Kind: catalog.CorrectPatient, Ahead: true, Patient: numbered(patient), PatientAttributes: set,
		}}))
	}
	c.must(nil, c.s.propose(ctx, setting.Edition.Put(setting.IdentityRuleEdition)))
	for range 3 {
		c.must(nil, c.s.check(ctx, owning))
		var doubted []string
		for d, err := range c.cat.Doubts(ctx, "") {
			c.must(nil, err)
			doubted = append(doubted, d.Study)
		}
		if want := []string{"1.2.2", "1.2.3", "1.2.5"}; !slices.Equal(doubted, want) {
			t.Fatalf("the doubted studies are %v, want %v", doubted, want)
		}
	}
}
