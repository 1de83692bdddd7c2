package route

import (
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

var typedDates = map[string]string{
	`date >= "2024-06-01"`:                    `date >= "20240601"`,
	`date > 20240101`:                         `date > "20240101"`,
	`date in ['1.6.2024', "2024/06/02"]`:      `date in ["20240601", "20240602"]`,
	`date.startsWith("2024-06")`:              `date.startsWith("202406")`,
	"issuer == '山ü' &&\n'2024-06-01' < date":  "issuer == '山ü' &&\n\"20240601\" < date",
	`accession == "2024-06-01" || date == ""`: `accession == "2024-06-01" || date == ""`,
}

func TestDatesAreRewritten(t *testing.T) {
	for text, want := range typedDates {
		if got := withDICOMDates(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// A condition that an earlier release has stored must still compile.
func FuzzLiterals(f *testing.F) {
	for text := range typedDates {
		f.Add(text)
	}
	env, err := environment()
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, l := range literalsIn(text) {
			l.mistake(nil, nil)
		}
		_, before := env.Compile(text)
		if _, after := env.Compile(withDICOMDates(text)); before.Err() == nil && after.Err() != nil {
			t.Errorf("%q: %v", text, after.Err())
		}
	})
}

func TestMistakesAreRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		w.do(catalog.PutNode{Node: catalog.Node{
			ID: self, Name: "n1", Site: "a", Address: "n1:1", Role: catalog.RoleData, State: catalog.NodeActive,
		}})
		w.add("r", `"a" in sites && date >= "2024" && description.matches(r"\bCT\b") && "T2*" in protocols &&
			date.matches("^202[0-4]") && description.contains("***") && description.matches("CT.*") &&
			modalities.exists(m, m in ["PT", "PET", "OWN"])`)
		for text, want := range map[string]string{
			`"MRI" in modalities`:                `write "MR"`,
			`modalities.exists(m, m in ["ct"])`:  `write "CT"`,
			`modalities[0] != "CT,MR"`:           `"CT" or "MR"`,
			`"X-ray" in modalities`:              `"CR" or "DX"`,
			`date.matches("^2024-06")`:           "no separators",
			`description.contains("*Head*")`:     "no wildcard",
			`description == "%Head%"`:            "no wildcard",
			`body_parts[0].startsWith("abd")`:    `write "ABD"`,
			`"A" in sites`:                       `its sites are ["a"]`,
			`description.matches("\bAbdomen\b")`: "backspace",
			`description == "CT*"`:               "no wildcard",
			`patient_sex == "female"`:            `write "F"`,
			`"Chest" in body_parts`:              `write "CHEST"`,
			`"CTImageStorage" in sop_classes`:    "not a SOP Class UID",
			`patient_id == "1^^^A"`:              "no issuer",
			`"CT1 " in senders`:                  "spaces",
			`date >= "01/06/2024"`:               "ambiguous",
			`date >= "20062024"`:                 "no day",
			`"2024" >= date`:                     "want a day",
			`date > 2024-06-10`:                  "dates in quotes",
		} {
			_, saving := w.routes.Set(w.Context(), admin, "r", Request{When: &text})
			_, trying := w.routes.Test(w.Context(), admin, Trial{When: text})
			if saving == nil || trying == nil || !strings.Contains(saving.Error(), want) {
				w.Errorf("%s: got %v and %v, want errors with %q", text, saving, trying, want)
			}
		}
	})
}

func TestStoredMistakeRunsAndIsReported(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add("old", "false")
		w.do(storedRule{Rule: Rule{Name: "old", To: "AI", When: `"MRI" in modalities || date >= "1999-12-03"`}}.put())
		w.expect()
		w.store(1, "MR", "MR1")
		w.store(3, "CT", "CT1")
		w.expect("old 3")
		_, err := w.routes.Test(w.Context(), admin, Trial{Name: "old"})
		w.check(err)
		mistakes, err := w.routes.Mistakes(w.Context())
		w.check(err)
		if st := w.set("old", Request{On: new(false)}); !strings.Contains(st.Mistake, "MRI") || mistakes["old"] != st.Mistake {
			w.Errorf("got %+v and %q, want the mistake in both", st, mistakes)
		}
	})
}

func TestDatesOfOldDevicesCompareByDay(t *testing.T) {
	d := &dicom.Dataset{}
	d.SetStrings(dicom.StudyDate, "2024.07.05")
	d.SetStrings(dicom.PatientBirthDate, "2014-07-06")
	got := studyFields(&catalog.Match{Attributes: d}, time.Date(2024, 7, 7, 0, 0, 0, 0, time.UTC))
	if got["date"] != "20240705" || got["age_days"] != int64(2) || got["patient_age"] != int64(9) {
		t.Errorf("got %v", got)
	}
}
