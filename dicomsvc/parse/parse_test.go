package parse

import (
	"fmt"
	"strings"
	"testing"
)

func printed[T any](parse func(string) (T, error)) func(string) (string, error) {
	return func(text string) (string, error) {
		value, err := parse(text)
		return fmt.Sprint(value), err
	}
}

// kinds has, for each parser, texts with their clean form, and texts with a part of their error.
var kinds = map[string]struct {
	parse     func(string) (string, error)
	good, bad map[string]string
}{
	"ID": {ID,
		map[string]string{"123": "123", " 123\u00a0": "123", "\ufeffab 1\r\n": "ab 1", "\u200e007\u200b": "007"},
		map[string]string{"": "empty", " \u00a0": "empty", "M\xfcller": "UTF-8"}},
	"Patient": {Patient,
		map[string]string{" 1 ": "1", "1 ^^^ A ": "1^^^A", "1^^^": "1^^^"},
		map[string]string{" ^^^A": "empty"}},
	"UID": {UID,
		map[string]string{" 2.25.3 ": "2.25.3", "[1.02.]": "1.02.", "urn:oid:1.2": "1.2", strings.Repeat("1.", 40): strings.Repeat("1.", 40)},
		map[string]string{" ": "empty", "1.2,1.3": "','", "1. 2": "' '", "1.*": "'*'"}},
	"Date": {dicomDay,
		map[string]string{"2024-01-31": "20240131", " 27.12.2026": "20261227", "1. 2. 2024": "20240201", "2024/1/2": "20240102",
			"31/01/2024": "20240131", "01/31/2024": "20240131", "2024\u201101\u201131": "20240131", "02/02/2024": "20240202"},
		map[string]string{"01/02/2024": "2024-02-01 or 2024-01-02", "31.01.24": "four digits", "2023-02-29": "no day", "31012024": "no day"}},
	"DateRange": {DateRange,
		map[string]string{"2024-01-31": "20240131", "2024-01-01..2024-01-31": "20240101-20240131", "2024-01-01-": "20240101-",
			"..20240131": "-20240131", "1.1.2024 – 31.1.2024": "20240101-20240131", "2024-01-01 to 2024-01-02": "20240101-20240102"},
		map[string]string{"": "a range such as", "-": "a range such as", "2024": "a range such as", "20240201-20240101": "ends before", "01/02/2024-": "ambiguous"}},
	"Number": {printed(Number),
		map[string]string{"030": "30", " 08 ": "8", "-1": "-1", "1 000": "1000", "1,000,000": "1000000", "0x10": "16"},
		map[string]string{"1.000": "ambiguous", "1,000": "ambiguous", "1.5": "whole number", "": "whole number", "1e3": "whole number", "99999999999999999999": "too large"}},
	"Decimal": {printed(Decimal),
		map[string]string{"0,02": "0.02", "0,025": "0.025", " 1.5": "1.5", "1e-3": "0.001"},
		map[string]string{"1,000": "ambiguous", "NaN": "want a number", "inf": "want a number"}},
	"Size": {printed(Size),
		map[string]string{"10 GB": "10000000000", "10gb": "10000000000", "1,5\u00a0KiB": "1536", "010": "10", "010 kB": "10000", "2Gi": "2147483648"},
		map[string]string{"10G": "10 GB for", "10 Mb": "bits", "1.000 MB": "ambiguous", "100.000": "ambiguous", "1.5": "whole number", "-1": "not a size", "GB": "not a size", "99999 PB": "too large"}},
	"Duration": {printed(Duration),
		map[string]string{"90s": "1m30s", "30d": "720h0m0s", "2 Weeks": "336h0m0s", "1d 12H": "36h0m0s", "1,5h": "1h30m0s", "0": "0s", "-1d": "-24h0m0s", "010d": "240h0m0s"},
		map[string]string{"30": "a unit", "": "a unit", "1M": "ambiguous", "1y": "largest unit", "1.000d": "ambiguous", "99999w": "too long"}},
	"Modality": {Modality,
		map[string]string{" mg\u00a0": "MG", "bone scan": "BONE SCAN", "CT,ct": "CT"},
		map[string]string{"MG,CT": "want one", " ": "empty", "C*": "not a modality"}},
	"Modalities": {func(text string) (string, error) {
		codes, err := Modalities(text)
		return strings.Join(codes, ","), err
	},
		map[string]string{"MG, ct": "MG,CT", `MG\CT/MR`: "MG,CT,MR", "mg ct;": "MG,CT"},
		map[string]string{",": "empty", "MG,Röntgen": "not a modality"}},
	"List": {func(text string) (string, error) { return strings.Join(List(text), ","), nil },
		map[string]string{" a, b;;a ,": "a,b", "": ""}, nil},
	"Site": {func(text string) (string, error) { return Site(text, "a", "north", "North") },
		map[string]string{"A": "a", " a ": "a", "North": "North", "B": "B"},
		map[string]string{"NORTH": "could be", " ": "empty"}},
}

func TestParsers(t *testing.T) {
	for name, kind := range kinds {
		for text, want := range kind.good {
			if got, err := kind.parse(text); err != nil || got != want {
				t.Errorf("%s(%q) = %q, %v; want %q", name, text, got, err, want)
			}
		}
		for text, want := range kind.bad {
			if got, err := kind.parse(text); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s(%q) = %q, %v; want an error with %q", name, text, got, err, want)
			}
		}
	}
}

func TestCheckModality(t *testing.T) {
	for code, want := range map[string]string{"MG": "<nil>", "RTPLAN": "<nil>", "MAMMO": "write MG", "ZZ": "such as CT"} {
		if got := fmt.Sprint(CheckModality(code)); !strings.Contains(got, want) {
			t.Errorf("CheckModality(%q) = %s, want %s", code, got, want)
		}
	}
}

func TestMeantModalities(t *testing.T) {
	for text, want := range map[string]string{"MG,CT": "MG CT", " mg": "MG", "Mammo": "MG", "xray or us": "CR DX US", "ZZ": ""} {
		if got := strings.Join(MeantModalities(text), " "); got != want {
			t.Errorf("MeantModalities(%q) = %q, want %q", text, got, want)
		}
	}
}

// FuzzParsers checks that a clean form parses to itself, since client and node both parse a value.
func FuzzParsers(f *testing.F) {
	for _, kind := range kinds {
		for text := range kind.good {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		for name, kind := range kinds {
			clean, err := kind.parse(text)
			if err != nil {
				continue
			}
			if again, err := kind.parse(clean); err != nil || again != clean {
				t.Errorf("%s(%q) = %q, which gives %q, %v", name, text, clean, again, err)
			}
		}
	})
}
