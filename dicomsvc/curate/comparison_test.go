package curate

import (
	"testing"

	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

func TestAMoveQuestionListsEachMaskedPerson(t *testing.T) {
	anna := person{catalog.PatientKey{ID: "A"}, catalog.Traits{Name: "ALPHA^ANNA", BirthDate: "19700607"}}
	boris := person{catalog.PatientKey{ID: "B"}, catalog.Traits{Name: "BETA^BORIS", BirthDate: "19800809"}}
	mask := func(person) (person, error) { return person{Traits: catalog.Traits{Name: "masked"}}, nil }
	for want, v := range map[string]identity.Verdict{
		"":                          {Patient: anna.PatientKey, Traits: anna.Traits},
		"masked (in other records)": {Patient: boris.PatientKey, Traits: boris.Traits},
		"BETA^BORIS (in the study)": {Claim: catalog.Claim{Named: boris.PatientKey, Own: boris.Traits}},
	} {
		got, err := moveDifferences(catalog.Rule{}, v, anna, nil, mask)
		if err != nil || got[0] != (Difference{"PatientName", "masked", want}) {
			t.Errorf("got %+v, %v; want %q", got, err, want)
		}
	}
}
