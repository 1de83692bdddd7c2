package admin

import (
	"errors"
	"testing"

	"osteon/node/config"
)

func TestParseDateRange(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "20240131": "20240131", "2024-01-31": "20240131", "20240101-20240131": "20240101-20240131",
		"2024-01-01..2024-01-31": "20240101-20240131", "2024-01-01-2024-01-31": "20240101-20240131",
		"2024-01-01..": "20240101-", "..20240131": "-20240131", "-2024-01-31": "-20240131", "31.01.2024": "20240131",
	} {
		if got, err := parseDateRange(text); got != want || err != nil {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"..", "-", "2024", "01/02/2024", "2023-02-29", "20241301", "20240201..20240101", "2024010120240131", "2024*"} {
		if got, err := parseDateRange(text); !errors.Is(err, config.ErrUsage) {
			t.Errorf("%q: got %q, %v; want ErrUsage", text, got, err)
		}
	}
}

// An accepted range is in DICOM's form, which parses to itself.
func FuzzParseDateRange(f *testing.F) {
	f.Add("2024-01-01..20240131")
	f.Add("-2024-01-31")
	f.Fuzz(func(t *testing.T, text string) {
		first, err := parseDateRange(text)
		if err != nil {
			return
		}
		if again, err := parseDateRange(first); again != first || err != nil {
			t.Errorf("%q gives %q, which gives %q, %v", text, first, again, err)
		}
	})
}
