package parse

import (
	"fmt"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func printed[T any](parse func(string) (T, error)) func(string) (string, error) {
	return func(text string) (string, error) {
		value, err := parse(text)
		return fmt.Sprint(value), err
	}
}

func timeInBerlin(text string) (string, error) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		return "", err
	}
	at, err := Time(text, time.Date(2026, 3, 31, 12, 0, 0, 0, zone))
	if at = at.UTC(); err == nil && (at.Year() < 2 || at.Year() > 9999) {
		err = fmt.Errorf("the year %d cannot be typed in UTC", at.Year())
	}
	return at.Format(time.RFC3339Nano), err
}

func TestIdentifier(t *testing.T) {
	for text, want := range map[string]string{
		"1^^^A^MR": "1[A]", "1^7^M10^A": "1[A]", "1^^^^MR": "1[]", "1^^^A&E": "1[A&E]",
		"1^^^A&1.2&ISO^MR^X": "1[A 1.2 A&1.2&ISO]", "1^^^&1.2&ISO": "1[1.2 &1.2&ISO]",
		"1": "[]", "Doe^Jane^Q^Dr": "[]", " ^^^A": "[]",
	} {
		if id, issuers, ok := Identifier(text); fmt.Sprint(id, issuers) != want || ok != (id != "") {
			t.Errorf("%q: got %q, %q, %v; want %s", text, id, issuers, ok, want)
		}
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
		map[string]string{" ^^^A": "empty", "1^^^A^MR~2^^^B": "several IDs"}},
	"Time": {timeInBerlin,
		map[string]string{
			"2026-12-28 11:00:00": "2026-12-28T10:00:00Z", "28.12.2026, 9:05": "2026-12-28T08:05:00Z",
			"2026-12-28T11:00:00.5-05:30": "2026-12-28T16:30:00.5Z", "2026-12-28 11:00 UTC": "2026-12-28T11:00:00Z",
			"20261228110000+0200": "2026-12-28T09:00:00Z", "2026-10-25 02:30+01": "2026-10-25T01:30:00Z",
			"Today": "2026-03-30T22:00:00Z", "yesterday 8:00": "2026-03-30T06:00:00Z", "11:30": "2026-03-31T09:30:00Z",
			"1y": "2025-03-31T10:00:00Z", "1 month ago": "2026-02-28T11:00:00Z", "2h": "2026-03-31T08:00:00Z",
		},
		map[string]string{
			"7": "not a time", "1M": "not a time", "-1d": "not a time", "25:00": "not a time", "01/02/2026 8:00": "ambiguous",
			"2026-10-25 02:30": "clocks changed", "2026-03-29 02:30": "clocks changed",
		}},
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
		map[string]string{"90s": "1m30s", "30d": "720h0m0s", "2 Weeks": "336h0m0s", "1d 12H": "36h0m0s", "1,5h": "1h30m0s", "0": "0s", "-1d": "-24h0m0s", "010d": "240h0m0s", "1y": "8760h0m0s"},
		map[string]string{"30": "a unit", "": "a unit", "1M": "ambiguous", "6 months": "months as days", "1.000d": "ambiguous", "99999w": "too long"}},
	"Modality": {Modality,
		map[string]string{" mg\u00a0": "MG", "bone scan": "BONE SCAN", "CT,ct": "CT"},
		map[string]string{"MG,CT": "want one", " ": "empty", "C*": "not a modality"}},
	"Modalities": {func(text string) (string, error) {
		codes, err := Modalities(text)
		return strings.Join(codes, ","), err
	},
		map[string]string{"MG, ct": "MG,CT", `MG\CT/MR`: "MG,CT,MR", "mg ct;": "MG,CT"},
		map[string]string{",": "empty", "MG,Röntgen": "not a modality"}},
	"Hours": {printed(Hours),
		map[string]string{"7-19": "07:00-19:00", " 19.30 – 6:00": "19:30-06:00", "22 to 24": "22:00-00:00", "Always": "", "0-24": ""},
		map[string]string{"7": "two different", "7-7": "two different", "7-25": "two different"}},
	"Rate": {func(text string) (string, error) { n, err := Rate(text); return fmt.Sprint(n, " B/s"), err },
		map[string]string{"20Mbit": "2500000 B/s", " 20 mbit/s": "2500000 B/s", "1 Gbps": "125000000 B/s", "2,5 Mbit": "312500 B/s", "2.5MB/s": "2500000 B/s"},
		map[string]string{"20": "with its unit", "20M": "with its unit", "-1Mbit": "not a rate", "1,000 Mbit": "1,000"}},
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
		if id, _, ok := Identifier(text); ok == (id == "") || text != "" && Application(text) == "" {
			t.Errorf("%q gives an empty value, which would match everything", text)
		}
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
