package parse

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	shortYear   = regexp.MustCompile(`^(\d\d?)[-/.] ?(\d\d?)[-/.] ?(\d\d)$`)
	compactLast = regexp.MustCompile(`^(\d\d)(\d\d)(\d{4})$`)
	eastAsian   = regexp.MustCompile(`^(\d{4}) ?[年년] ?(\d\d?) ?[月월] ?(\d\d?) ?[日일]?$`)
	namedMonth  = regexp.MustCompile(`^(\d\d?)(?:er)?\.? ?(?:de )?(\pL{3,10})\.? ?(?:de )?(\d{4})$`)
	// monthNames are the German, French and Spanish ones, in that order.
	monthNames = strings.Fields(`januar februar märz april mai juni juli august september oktober november dezember
		janvier février mars avril mai juin juillet août septembre octobre novembre décembre
		enero febrero marzo abril mayo junio julio agosto septiembre octubre noviembre diciembre`)
	unaccented = strings.NewReplacer("ä", "a", "ae", "a", "é", "e", "û", "u")
)

// Days returns the days that a word in a search may mean, as DICOM dates. Beyond the forms of Date, it reads
// those that leave the century or the order of day and month open, such as 02.02.90 and 02021990. It also
// reads 4. März 1950 and 1950年3月4日.
func Days(text string) (days []string) {
	if day, err := Date(text); err == nil {
		return []string{day.Format(DICOMDate)}
	}
	add := func(year, month, day any) {
		if d, err := time.Parse("2006-1-2", fmt.Sprint(year, "-", month, "-", day)); err == nil && !slices.Contains(days, d.Format(DICOMDate)) {
			days = append(days, d.Format(DICOMDate))
		}
	}
	text = strings.ToLower(plain(text))
	for _, pattern := range []*regexp.Regexp{shortYear, compactLast, yearLast} {
		parts := pattern.FindStringSubmatch(text)
		for _, century := range []string{"19", "20"} {
			if parts == nil || len(parts[3]) == 4 && !strings.HasPrefix(parts[3], century) {
				continue
			}
			year := century + parts[3][len(parts[3])-2:]
			if add(year, parts[2], parts[1]); !strings.Contains(text, ".") {
				add(year, parts[1], parts[2])
			}
		}
	}
	if parts := eastAsian.FindStringSubmatch(text); parts != nil {
		add(parts[1], parts[2], parts[3])
	}
	if parts := namedMonth.FindStringSubmatch(text); parts != nil {
		for i, name := range monthNames {
			if strings.HasPrefix(unaccented.Replace(name), unaccented.Replace(parts[2])) {
				add(parts[3], i%12+1, parts[1])
			}
		}
	}
	return days
}
