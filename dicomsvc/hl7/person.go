package hl7

import (
	"strings"
	"unicode"
)

// An Identifier is one repeat of a CX field such as PID-3.
type Identifier struct {
	ID string
	// Namespace, UniversalID and UniversalIDType name the assigning authority (CX.4).
	Namespace, UniversalID, UniversalIDType string
	// Type is the kind of identifier, such as MR or SS (CX.5).
	Type string
}

// Identifiers returns the identifiers of a CX field. Repeats with an empty or null ID are skipped.
func (v Value) Identifiers() []Identifier {
	var found []Identifier
	for _, cx := range v.Repeats() {
		if id := cx.Component(1).Trimmed(); id != "" {
			authority := cx.Component(4)
			found = append(found, Identifier{
				ID: id, Type: cx.Component(5).Trimmed(),
				Namespace: authority.Sub(1).Trimmed(), UniversalID: authority.Sub(2).Trimmed(), UniversalIDType: authority.Sub(3).Trimmed(),
			})
		}
	}
	return found
}

// PersonName returns the legal name of an XPN field such as PID-5, as a DICOM PN. Without a name of
// type L, it takes the first without a type, and then the first that is not an alias, a nickname or
// a former name. Repeats of the same type that XPN.8 marks as ideographic or phonetic become the
// second and third component group.
func (v Value) PersonName() string {
	var groups [3]string
	best := -1
	for _, xpn := range v.Repeats() {
		name := dicomName(xpn.Component(1).Sub(1), xpn.Component(2), xpn.Component(3), xpn.Component(5), xpn.Component(4))
		rank := nameRank(xpn.Component(7).Trimmed())
		if name == "" || rank < best {
			continue
		}
		if rank > best {
			groups, best = [3]string{}, rank
		}
		group := 0
		switch xpn.Component(8).Trimmed() {
		case "I":
			group = 1
		case "P":
			group = 2
		}
		if groups[group] == "" {
			groups[group] = name
		}
	}
	return strings.TrimRight(strings.Join(groups[:], "="), "=")
}

// nameRank orders the name types of table 0200. The highest is the patient's name.
func nameRank(kind string) int {
	switch strings.ToUpper(kind) {
	case "L":
		return 3
	case "":
		return 2
	case "A", "B", "M", "N", "S", "BAD", "NOUSE":
		return 0
	}
	return 1
}

// StaffName returns the first name of an XCN field such as OBR-16, as a DICOM PN. It also reads an
// NDL field such as OBR-32, whose first component holds the same parts as subcomponents.
func (v Value) StaffName() string {
	if name := dicomName(v.Sub(2), v.Sub(3), v.Sub(4), v.Sub(6), v.Sub(5)); name != "" {
		return name
	}
	return dicomName(v.Component(2).Sub(1), v.Component(3), v.Component(4), v.Component(6), v.Component(5))
}

// dicomName joins name parts. DICOM cannot escape its delimiters, so they become spaces.
func dicomName(parts ...Value) string {
	texts := make([]string, len(parts))
	for i, part := range parts {
		texts[i] = strings.TrimSpace(strings.Map(func(r rune) rune {
			if r == '^' || r == '=' || r == '\\' || unicode.IsControl(r) {
				return ' '
			}
			return r
		}, part.Text()))
	}
	return strings.TrimRight(strings.Join(texts, "^"), "^")
}

// Sex returns an administrative sex (table 0001) as DICOM's M, F or O. It is empty for U and for a
// code that is not in the table.
func (v Value) Sex() string {
	switch code := strings.ToUpper(v.Component(1).Trimmed()); code {
	case "M", "F", "O", "MALE", "FEMALE", "OTHER":
		return code[:1]
	case "A", "N", "X":
		return "O"
	}
	return ""
}
