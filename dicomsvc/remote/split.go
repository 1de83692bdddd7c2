package remote

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
)

// A split divides a query by the values of one attribute.
type split struct {
	field
	// start returns the parts of a query that has this value, or none if it cannot be divided.
	start func(value string, sample []*dicom.Dataset) []part
	// nothing is a value that matches no record.
	nothing string
}

// isUID reports whether the split is by a UID, which no record lacks.
func (s split) isUID() bool { return dicom.VROf(s.tag) == dicom.UI }

// A part is the value of one narrower query.
type part struct {
	value string
	// divide returns the parts of this part, or none. sample is from the part's answer.
	divide func(sample []*dicom.Dataset) []part
	// repeats, if not nil, reports whether the archive took the value for that of other parts.
	repeats func(sample []*dicom.Dataset) bool
	// blank is set if the value has only blanks beside its wildcard.
	blank bool
}

func indivisible([]*dicom.Dataset) []part { return nil }

// A scale numbers the days or seconds of an attribute, so that a range can be halved.
type scale struct {
	field
	number func(value string) (int, bool)
	text   func(lo, hi int) string
}

// pivotDepth is how often a range is divided at a value from the answer, which quickly isolates a
// busy day. After that it is halved, which bounds the depth.
const pivotDepth = 4

// halves divides the range from lo to hi, both included.
func (s scale) halves(lo, hi, depth int, sample []*dicom.Dataset) (parts []part) {
	if lo >= hi {
		return nil
	}
	var seen []int
	for _, match := range sample {
		if n, ok := s.number(s.of(match)); ok && lo <= n && n <= hi {
			seen = append(seen, n)
		}
	}
	mid := lo + (hi-lo)/2
	if len(seen) > 0 && depth < pivotDepth {
		slices.Sort(seen)
		mid = min(seen[(len(seen)-1)/2], hi-1)
	}
	for _, r := range [][2]int{{lo, mid}, {mid + 1, hi}} {
		parts = append(parts, part{value: s.text(r[0], r[1]), divide: func(sample []*dicom.Dataset) []part {
			return s.halves(r[0], r[1], depth+1, sample)
		}})
	}
	return parts
}

const (
	dayLayout  = "20060102"
	timeLayout = "150405"
	daySeconds = 24 * 60 * 60
	// firstDay and lastDay stand for the open ends of a range of dates: the years 1860 and 2189.
	firstDay, lastDay = -40_000, 80_000
)

func dayNumber(value string) (int, bool) {
	t, err := time.Parse(dayLayout, value)
	return int(t.Unix() / daySeconds), err == nil
}

func dayText(day int) string { return time.Unix(int64(day)*daySeconds, 0).UTC().Format(dayLayout) }

func byDate(f field) split {
	return split{field: f, nothing: "18000102", start: func(value string, sample []*dicom.Dataset) []part {
		from, to, isRange := strings.Cut(strings.Trim(value, "*"), "-")
		first, okFirst := dayNumber(cmp.Or(from, dayText(firstDay)))
		last, okLast := dayNumber(cmp.Or(to, dayText(lastDay)))
		if !isRange && from != "" || !okFirst || !okLast {
			return nil
		}
		return scale{f, dayNumber, func(lo, hi int) string {
			switch {
			case lo == first && from == "":
				return "-" + dayText(hi)
			case hi == last && to == "":
				return dayText(lo) + "-"
			case lo == hi:
				return dayText(lo)
			}
			return dayText(lo) + "-" + dayText(hi)
		}}.halves(first, last, 0, sample)
	}}
}

// byTime makes ranges that share their ends. So no time falls between two ranges, even if it has a
// fraction or no seconds and the archive compares times as text.
func byTime(f field) split {
	text := func(second int) string {
		if second == 0 || second == daySeconds {
			return ""
		}
		return time.Unix(int64(second), 0).UTC().Format(timeLayout)
	}
	seconds := scale{f, func(value string) (int, bool) {
		t, err := time.Parse(timeLayout, (value + "000000")[:len(timeLayout)])
		return t.Hour()*3600 + t.Minute()*60 + t.Second(), err == nil && value != ""
	}, func(lo, hi int) string { return text(lo) + "-" + text(hi+1) }}
	return split{field: f, nothing: "034117-034117", start: func(value string, sample []*dicom.Dataset) []part {
		if strings.Trim(value, "*") != "" {
			return nil
		}
		return seconds.halves(0, daySeconds-1, 0, sample)
	}}
}

const (
	uidCharacters = "0123456789."
	// aliased are characters that some archives take for others: they ignore case, or pass the
	// wildcards of SQL on.
	aliased      = "abcdefghijklmnopqrstuvwxyz_%"
	idCharacters = uidCharacters + "ABCDEFGHIJKLMNOPQRSTUVWXYZ !\"#$&'()+,-/:;<=>@[]^`{|}~" + aliased
	// blanks are characters that Orthanc drops at the ends of a value when it chooses candidates. It
	// applies its limit to the candidates, and only then compares them with the real value.
	blanks = " _%"
	// patternMax is the length of the longest UID or ID.
	patternMax = 64
)

// bySuffix divides by the last characters, in which serial numbers differ most.
func bySuffix(f field) split { return pattern{f, true}.split("*9090909090909") }

// byPrefix serves archives that take a wildcard only at the end of a value.
func byPrefix(f field) split { return pattern{f, false}.split("9090909090909*") }

// A pattern divides a value with a wildcard by the character next to the wildcard.
type pattern struct {
	field
	fromEnd bool
}

func (p pattern) split(nothing string) split {
	return split{field: p.field, nothing: nothing, start: func(value string, _ []*dicom.Dataset) []part {
		head, tail, ok := strings.Cut(cmp.Or(value, "*"), "*")
		if !ok || strings.Contains(value, `\`) {
			return nil
		}
		return p.parts(head, tail)
	}}
}

// parts divides head*tail: the wildcard stands for nothing, or for one more character and a wildcard.
func (p pattern) parts(head, tail string) (parts []part) {
	exact, characters := head+tail, idCharacters
	if len(exact) > patternMax {
		return nil
	}
	isUID := dicom.VROf(p.tag) == dicom.UI
	if isUID {
		characters = uidCharacters
	}
	if exact != "" && exact == strings.TrimSpace(exact) && (!isUID || exact == strings.Trim(exact, ".")) {
		parts = append(parts, part{value: exact, divide: indivisible})
	}
	for _, c := range strings.Split(characters, "") {
		h, t, added := head+c, tail, head+c
		if p.fromEnd {
			h, t, added = head, c+tail, c+tail
		}
		if added == " " { // an archive drops a space at either end of a value
			continue
		}
		next := part{value: h + "*" + t, divide: func([]*dicom.Dataset) []part { return p.parts(h, t) }}
		next.blank = strings.Trim(added, blanks) == ""
		if strings.Contains(aliased, c) && !strings.ContainsAny(added, "*?") {
			next.repeats = func(sample []*dicom.Dataset) bool {
				return slices.ContainsFunc(sample, func(match *dicom.Dataset) bool { return p.differsAt(p.of(match), added, c) })
			}
		}
		parts = append(parts, next)
	}
	return parts
}

// differsAt reports whether value has another character where the pattern's prefix or suffix has c.
func (p pattern) differsAt(value, added, c string) bool {
	at := len(added) - 1
	if p.fromEnd {
		at = len(value) - len(added)
	}
	return len(value) >= len(added) && value[at] != c[0]
}

// modalities are the Defined Terms of Modality (PS3.3 C.7.3.1.1.1), with common retired ones.
var modalities = strings.Fields(`ANN AR ASMT AU BDUS BI BMD CFM CR CT CTPROTOCOL DG DMS DOC DR DS DX ECG EEG EMG EOG
	EPS ES FID GM HC HD IO IOL IVOCT IVUS KER KO LEN LS M3D MG MR NM OAM OCT OP OPM OPT OPTBSV OPTENF OPV OSS OT PA PLAN
	POS PR PT PX REG RESP RF RG RTDOSE RTIMAGE RTINTENT RTPLAN RTRAD RTRECORD RTSEGANN RTSTRUCT RWV SC SEG SM SMR SR SRF
	STAIN TEXTUREMAP TG US VA XA XAPROTOCOL XC`)

func byModality(f field) split {
	return split{field: f, nothing: "NOSUCHMODALITY", start: func(value string, sample []*dicom.Dataset) (parts []part) {
		if strings.Trim(value, "*") != "" {
			return nil
		}
		all := slices.Clone(modalities)
		for _, match := range sample {
			all = append(all, f.holder(match).Strings(f.tag)...)
		}
		slices.Sort(all)
		for _, modality := range slices.Compact(all) {
			if modality != "" {
				parts = append(parts, part{value: modality, divide: indivisible})
			}
		}
		return parts
	}}
}
