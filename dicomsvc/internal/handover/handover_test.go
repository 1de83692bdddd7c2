package handover

import (
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
)

var day = time.Date(2020, 2, 2, 3, 4, 5, 0, time.UTC)

var whole = Dossier{
	Version: 1, First: day, Last: day.Add(time.Hour), Holds: []Hold{{[16]byte{1}, day}}, Rejected: map[string][]string{"113001": {"1.2.3"}},
	Links: []Link{{"Ж𠮷", "WEST", day}}, Lacks: []string{"quality"}, Hidden: 2,
	Former: []Link{{ID: "7"}}, HiddenStudies: []string{"1.2", "1.3"},
}

func answerWith(text []byte) *dicom.Dataset {
	answer := dicom.ItemWith()
	answer.Set(dicom.Element{Tag: 0x00090010, VR: dicom.LO, Value: []byte("OSTEON HANDOVER")})
	answer.Set(dicom.Element{Tag: dossierTag, VR: dicom.UT, Value: text})
	return answer
}

func TestGoldenDossier(t *testing.T) {
	golden, err := os.ReadFile("testdata/dossier-1.golden")
	answer := dicom.ItemWith()
	if err = errors.Join(err, whole.Into(answer)); err != nil {
		t.Fatal(err)
	}
	if got := answer.Get(dossierTag).Value; strings.TrimSpace(string(got)) != strings.TrimSpace(string(golden)) {
		t.Errorf("the format differs; a new layout needs a new version: %s", got)
	}
	if got, err := read(answerWith(golden)); err != nil || !reflect.DeepEqual(*got, whole) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestAnUnknownDossierIsRefused(t *testing.T) {
	for _, text := range []string{`{"version":2}`, `{"version":1,"rejected":{"999":["1.2"]}}`, `{"version":1`} {
		if _, err := read(answerWith([]byte(text))); !errors.Is(err, status.ErrUnsupported) {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func FuzzDossier(f *testing.F) {
	f.Add([]byte(`{"version":1,"links":[{"id":"\u0416"}],"rejected":{"113001":["1.2"]}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		d, err := read(answerWith(text))
		answer := dicom.ItemWith()
		if d == nil || err != nil || d.Into(answer) != nil {
			return
		}
		if again, err := read(answer); err != nil || len(again.Links) != len(d.Links) || len(again.Holds) != len(d.Holds) {
			t.Errorf("%+v is read back as %+v, %v", d, again, err)
		}
	})
}
