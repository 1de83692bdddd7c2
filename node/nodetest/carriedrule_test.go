package nodetest

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// An earlier rule gave a man's study the name of the woman whose ID it had. The backup says that it is hers.
func TestANewRingAsksAboutWhatAnEarlierRuleRenamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 68, 1, 1, nil)
		ctx, key := t.Context(), catalog.PatientKey{ID: "100"}
		encoded := func(values ...any) []byte {
			return sure(dicom.ItemWith(values...).Encode(nil, dicom.ExplicitVRLittleEndian))
		}
		do := func(n *Node, commands ...catalog.Command) {
			if _, _, err := n.Node().Catalog().Do(ctx, catalog.Principal{}, commands...); err != nil {
				t.Fatal(err)
			}
		}
		do(s.node("a1"), catalog.Doubt{Study: "1.2"}, catalog.Correct{Correction: catalog.Correction{
			ID: [16]byte{1}, Kind: catalog.CorrectPatient, Patient: key, Ahead: true, Why: "HL7 ADT^A08",
			PatientAttributes: encoded(dicom.PatientName, "GINKGO^GRETA", dicom.PatientBirthDate, "19430506", dicom.PatientSex, "F"),
		}}, setting.IdentityRule.Remove())
		backup := s.backup()

		other := New(t, Config{Seed: 2})
		defer other.Close()
		n := other.FoundFrom(bytes.NewReader(backup), "n1", "n")
		other.AwaitReady()
		time.Sleep(10 * time.Second)
		in := catalog.Instance{
			SOPInstanceUID: "1.2.1.1", SeriesInstanceUID: "1.2.1", StudyInstanceUID: "1.2", Size: 100, ReceivedAt: time.Now(),
			SOPClassUID: "1.2.840.10008.5.1.4.1.1.2", TransferSyntaxUID: dicom.ExplicitVRLittleEndian,
			PatientKey: key, PatientAttributes: encoded(dicom.PatientName, "HAZEL^HUGO"),
		}
		in.Version = catalog.VersionOf(in.SOPInstanceUID, in.TransferSyntaxUID, in.Digest)
		do(n, catalog.Add{Items: []catalog.AddItem{{Instance: in, Holders: []place.NodeID{{1}, {2}}}}})
		time.Sleep(5 * time.Second)
		if c := sure(n.Node().Catalog().Claim(ctx, "1.2")); c.Doubt.Kind != catalog.QCIdentity {
			t.Errorf("the study of %v is filed as %v without a question", c.Own, c.Filed)
		}
	})
}
