package parse

import (
	"strings"
	"testing"
	"time"
)

func TestDays(t *testing.T) {
	for text, want := range map[string]string{
		"1990-02-03": "19900203", "03.02.90": "19900203 20900203", "3/2/1990": "19900203 19900302", "02021990": "19900202",
		"4. März 1950": "19500304", "1er août 1950": "19500801", "4 de marzo de 1950": "19500304", "1950年3月4日": "19500304",
		"31.02.90": "", "mueller": "", "12345": "",
	} {
		if got := strings.Join(Days(text), " "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func FuzzDays(f *testing.F) {
	f.Add("4. März 1950")
	f.Add("02/03/90")
	f.Fuzz(func(t *testing.T, text string) {
		for _, day := range Days(text) {
			if _, err := time.Parse(DICOMDate, day); err != nil {
				t.Errorf("%q gives %q", text, day)
			}
		}
	})
}
