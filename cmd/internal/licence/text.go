package licence

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

// A Text is one licence or notice of a component.
type Text struct {
	Component string // the name, then a space and the version
	File      string
	Body      string
}

var (
	licenceFile = regexp.MustCompile(`(?i)^((mit-|un)?licen[cs]e|copying)([-._].*)?$`)
	noticeFile  = regexp.MustCompile(`(?i)^(notice|patents|copyright(notice)?)(\.txt|\.md)?$`)
	sourceFile  = regexp.MustCompile(`\.(go|[cm]?js|ts|json)$`)
)

// IsLicence reports whether the text is a licence, and not a notice that accompanies one.
func (t Text) IsLicence() bool { return licenceFile.MatchString(t.File) }

// Read returns the licences and notices at the top of dir.
func Read(dir fs.FS, component string) ([]Text, error) {
	entries, err := fs.ReadDir(dir, ".")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", component, err)
	}
	var texts []Text
	for _, entry := range entries {
		name := entry.Name()
		isLegal := licenceFile.MatchString(name) || noticeFile.MatchString(name)
		if !isLegal || entry.IsDir() || sourceFile.MatchString(name) {
			continue
		}
		body, err := fs.ReadFile(dir, name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", component, err)
		}
		texts = append(texts, Text{component, name, string(body)})
	}
	return texts, nil
}

var (
	// termsStart finds the end of the copyright lines in the MIT, ISC and BSD licences.
	termsStart = regexp.MustCompile(
		`(?m)^(Permission is hereby granted|Permission to use,|Redistribution and use in)`)
	lineEnd = regexp.MustCompile(`[ \t\r\f]+\n`)
)

// Heading starts the line that names a component.
const Heading = "\n== "

// Rule separates the groups of components that have the same terms.
var Rule = "\n" + strings.Repeat("-", 80) + "\n"

// Format prints each component with its own copyright lines. Components whose terms have the same
// words form a group, and the terms follow once.
func Format(texts []Text) string {
	type group struct{ holders, terms string }
	var groups []*group
	byTerms := map[string]*group{}
	for _, t := range texts {
		copyright, terms := "", strings.Trim(lineEnd.ReplaceAllString(t.Body+"\n", "\n"), "\ufeff\n")
		if at := termsStart.FindStringIndex(terms); at != nil {
			copyright, terms = terms[:at[0]], terms[at[0]:]
		}
		key := words(terms)
		if byTerms[key] == nil {
			byTerms[key] = &group{terms: terms}
			groups = append(groups, byTerms[key])
		}
		entry := fmt.Sprintf("%s%s (%s)\n%s", Heading, t.Component, t.File, copyright)
		byTerms[key].holders += strings.TrimRight(strings.ReplaceAll(entry, "\n\n", "\n"), "\n")
	}
	var out strings.Builder
	for _, g := range groups {
		fmt.Fprintf(&out, "%s%s\n\n%s\n", Rule, g.holders, g.terms)
	}
	return out.String()
}
