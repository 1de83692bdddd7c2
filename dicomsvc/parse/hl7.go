package parse

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

var (
	// cxValue matches an ID, a check digit, its scheme, an authority and any further components.
	cxValue = regexp.MustCompile(`^([^^]+)\^[0-9X]{0,2}\^(?:[A-Z0-9]{3})?\^([^^~]*)(?:[~^].*)?$`)
	// cxRepeats matches a field with several values.
	cxRepeats = regexp.MustCompile(`\^\^\^.*~.*\^\^\^`)
	// hdValue matches a name, a universal ID and its type. It does not match a name such as A&E.
	hdValue = regexp.MustCompile(`^([^&]*)&(?:([^&]*)&[\w,]*|([\d.]*))$`)
)

// Identifier reads a patient ID as PID-3 of an HL7 message has it, such as
// 4711^^^NORTH&1.2.3&ISO^MR. It returns the issuers under which the patient may be filed: the
// authority's name, its universal ID, and both as they were written. There are none if the value
// names no authority. ok is false for any other text, such as a bare ID.
func Identifier(text string) (id string, issuers []string, ok bool) {
	cx := cxValue.FindStringSubmatch(Trim(text))
	if cx == nil || Trim(cx[1]) == "" {
		return "", nil, false
	}
	authority := Trim(cx[2])
	if hd := hdValue.FindStringSubmatch(authority); hd != nil {
		issuers = []string{Trim(hd[1]), Trim(hd[2] + hd[3])}
	}
	isEmpty := func(issuer string) bool { return strings.Trim(issuer, "&") == "" }
	return Trim(cx[1]), slices.DeleteFunc(append(issuers, authority), isEmpty), true
}

// Application reads an application or a facility as MSH-3 and MSH-4 have it, such as EHR^1.2.3^ISO.
// It returns the name, or the universal ID if there is no name.
func Application(text string) string {
	name, rest, _ := strings.Cut(text, "^")
	universal, _, _ := strings.Cut(rest, "^")
	return cmp.Or(Trim(name), Trim(universal), text)
}
