package catalog

import "testing"

// Apply uses this rule in edition 6.
func TestTraitsTellOrdinaryChangesFromOtherPeople(t *testing.T) {
	nina := Traits{"Müller^Nina", "19400302", "F"}
	for other, want := range map[Traits]string{
		{"MUELLER^NINA", "19400302", "F"}:         "alike",
		{"Nina^Muller", "", ""}:                   "alike",
		{"Müller^Nina Maria^^Dr", "19400302", ""}: "alike",
		{"Berg^Nina", "19400302", "F"}:            "alike",
		{"=山田^花子=Muller^Nina", "19400302", "F"}:   "alike",
		{"Müller^Nina", "19400203", "F"}:          "",
		{"Müller^Nina", "19400302", "M"}:          "",
		{"Müller^Baby Girl", "19400302", "F"}:     "",
		{"TRAUMA12^ALPHA", "19700505", "M"}:       "",
		{"DOE^JOHN", "19700101", "M"}:             "",
		{"Sued^Sam", "19000101", ""}:              "",
		{"", "19600606", "M"}:                     "",
		{"Doe^John", "19700506", "M"}:             "contradicts",
		{"Sued^Sam", "19600101", ""}:              "contradicts",
		{"Müller^Nino", "19850102", "M"}:          "contradicts",
		{"Müller^Bert", "19400302", "M"}:          "contradicts",
		{"Sued^Sam", "", "M"}:                     "contradicts",
		{"Müller^Greta", "1971.08.09", "F"}:       "contradicts",
	} {
		for _, pair := range [][2]Traits{{nina, other}, {other, nina}} {
			if a, c := pair[0].Alike(pair[1]), pair[0].Contradicts(pair[1]); a != (want == "alike") || c != (want == "contradicts") {
				t.Errorf("%v: alike %t, contradicts %t; want %q", pair, a, c, want)
			}
		}
	}
}
