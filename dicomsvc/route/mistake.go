package route

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"cel.dev/cel-go/common/operators"

	"osteon/dicomsvc/parse"
)

// This file finds the literals that make a valid condition miss the studies that its author meant.
// A new condition with such a mistake is refused. A stored one keeps running and is reported,
// because a correction would start to send studies that have never been sent.

// Mistakes returns the mistake in the condition of each rule that has one. It serves health checks.
func (s *Service) Mistakes(ctx context.Context) (map[string]string, error) {
	rules, err := s.rules(ctx)
	mistakes := map[string]string{}
	for _, r := range rules {
		mistake, failed := s.mistakeIn(ctx, r.When)
		if err = cmp.Or(err, failed); mistake != "" {
			mistakes[r.Name] = mistake
		}
	}
	return mistakes, err
}

// refuseMistake returns a status.ErrMalformed if a condition has a mistake.
func (s *Service) refuseMistake(ctx context.Context, text string) error {
	mistake, err := s.mistakeIn(ctx, text)
	if mistake != "" {
		return invalid("the condition is wrong: %s", mistake)
	}
	return err
}

// mistakeIn describes the first mistake of a condition, or returns "".
func (s *Service) mistakeIn(ctx context.Context, text string) (string, error) {
	byNode, err := s.sites(ctx)
	if err != nil {
		return "", err
	}
	var sites []string
	for _, site := range slices.Compact(slices.Sorted(maps.Values(byNode))) {
		sites = append(sites, string(site))
	}
	all := literalsIn(withDICOMDates(text))
	for _, l := range all {
		if mistake := l.mistake(all, sites); mistake != "" {
			return mistake, nil
		}
	}
	return "", nil
}

func (l literal) mistake(all []literal, sites []string) string {
	switch {
	case strings.Contains(l.value, "\b"):
		return `\b in quotes is a backspace; for a word boundary put r before the quotes, as in r"\bAbdomen\b"`
	case l.field == "" || l.value == "":
		return ""
	case l.operator == "matches" && l.field == "date" && separatedYear.MatchString(l.value):
		return `date has no separators; write a pattern for YYYYMMDD, such as "^202406"`
	case l.operator == "matches":
		return ""
	case l.field == "date":
		return l.dateMistake()
	case l.hasWildcard():
		return fmt.Sprintf(`a value of %s takes no wildcard; use contains or startsWith without * and %%`, l.field)
	case l.operator != operators.Equals:
		return l.codeMistake(all)
	case l.value != parse.Trim(l.value):
		return fmt.Sprintf("a value of %s has spaces around it; remove them", l.field)
	case l.field == "sites" && !slices.Contains(sites, l.value):
		return fmt.Sprintf("the ring has no site %.70q; its sites are %q", l.value, sites)
	case l.field == "sop_classes" && strings.Trim(l.value, "0123456789.") != "":
		return fmt.Sprintf("%.70q is not a SOP Class UID; write one such as 1.2.840.10008.5.1.4.1.1.2", l.value)
	case l.field == "patient_id" && strings.Contains(l.value, "^^^"):
		return `patient_id holds no issuer; write patient_id == "ID" && issuer == "ISSUER"`
	}
	return l.codeMistake(all)
}

func (l literal) codeMistake(all []literal) string {
	// Some devices do send wrong codes, so a condition may name one beside the right code.
	codes := l.meantCodes()
	isRight := func(other literal) bool { return other.field == l.field && slices.Contains(codes, other.value) }
	if len(codes) == 0 || slices.ContainsFunc(all, isRight) {
		return ""
	}
	return fmt.Sprintf(`%.40q is no DICOM code for %s; write "%s", or test for both if a device sends that text`,
		l.value, l.field, strings.Join(codes, `" or "`))
}

var (
	// separatedYear matches a regular expression in which a separator follows the year.
	separatedYear = regexp.MustCompile(`(\d{4}|\{4\})([-/]|\\\.)`)
	// wildWord matches *Head*, Head* and %Head%. It does not match marks such as **STAT**.
	wildWord = regexp.MustCompile(`^[*%]?\pL[\pL ]*[*%]$`)
)

// hasWildcard spares the stars of MR sequences, such as T2* and *tse2d1.
func (l literal) hasWildcard() bool {
	starts := strings.HasPrefix(l.value, "*")
	ends := strings.HasSuffix(l.value, "*") && !strings.HasSuffix(l.value, "2*")
	if l.field == "series_descriptions" || l.field == "protocols" {
		starts = starts && ends
	}
	return (starts || ends) && l.operator == operators.Equals || wildWord.MatchString(l.value)
}

// meantCodes returns the codes that a value probably stands for, or none if its field is free text.
func (l literal) meantCodes() []string {
	upper := strings.ToUpper(l.value)
	modalities := parse.MeantModalities(upper)
	if modalities == nil {
		modalities = parse.MeantModalities(strings.NewReplacer("-", "", " ", "").Replace(upper)) // X-ray
	}
	switch {
	case l.field == "modalities" && l.operator == operators.Equals && modalities != nil:
		return modalities
	case l.field == "modalities", l.field == "body_parts":
		return []string{upper}
	case l.field == "patient_sex" && strings.Contains("FMOU", upper[:1]):
		return []string{upper[:1]}
	case l.field == "patient_sex":
		return []string{"F", "M", "O"}
	}
	return nil
}

// datePrefix matches the start of a date, or a bound such as 20240100 or 99999999.
var datePrefix = regexp.MustCompile(`^(0+|9+|(1[89]|2\d|99)(\d?|\d\d([01]?|(0\d|1[0-2]|99)\d{0,2})))$`)

func (l literal) dateMistake() string {
	fits := datePrefix.MatchString(l.value)
	switch l.operator {
	case "contains", "endsWith":
		fits = strings.Trim(l.value, "0123456789") == ""
	case operators.Equals, operators.LessEquals, operators.Greater: // every day of 2024 is > "2024"
		fits = fits && len(l.value) == len(dateLayout)
	}
	if fits {
		return ""
	}
	if _, err := parse.Date(l.value); err != nil {
		return "date: " + err.Error()
	}
	return fmt.Sprintf(`date: write %.40q as "YYYYMMDD"`, l.value)
}
