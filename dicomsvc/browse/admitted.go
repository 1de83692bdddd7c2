package browse

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/width"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/adt"
	"osteon/dicomsvc/internal/birthterm"
	"osteon/raft/catalog"
)

// Admissions are patients whom ADT has named. They need not have a study.
type Admissions struct {
	Patients []adt.Record
	// Similar and Partial are as in a Page, but no name is found by its sound.
	Similar, Partial bool
}

// Admitted returns up to most patients whose studies Request.Text would find. A caller with limits
// gets none, because limits are tested on studies. The caller must audit those that it shows.
func (l *Lister) Admitted(ctx context.Context, p catalog.Principal, text string, most int) (a Admissions, _ error) {
	exact, err := parseFilter(&Request{Text: text})
	if err != nil || l.cfg.Ring == nil || !l.cfg.Guard.PermitsAll(p, access.Query) {
		return a, err
	}
	loose, seen := exact, map[catalog.PatientKey]bool{}
	loose.loose = true
	var similar []adt.Record
	a.Partial, err = adt.Candidates(ctx, l.cfg.Ring, exact.starts(), admittedMax, func(r adt.Record) bool {
		patient := newRow(&Study{
			PatientID: r.Key.ID, Issuer: r.Key.Issuer, PatientName: r.Values[dicom.PatientName],
			BirthDate: r.Values[dicom.PatientBirthDate], Sex: r.Values[dicom.PatientSex],
		})
		switch {
		case seen[r.Key] || patient.get(fieldName) == "":
		case exact.matches(patient):
			a.Patients = append(a.Patients, r)
		case len(similar) < most && loose.matches(patient):
			similar = append(similar, r)
		}
		seen[r.Key] = true
		return len(a.Patients) < most
	})
	if a.Similar = len(a.Patients) == 0 && len(similar) > 0; a.Similar {
		a.Patients = similar
	}
	return a, err
}

// starts is clauses for the index of ADT, which has only whole names, birth dates and IDs.
func (f *filter) starts() (at adt.Starts) {
	terms := f.text
	if f.patient != nil {
		terms = []term{*f.patient}
	} else if i := slices.IndexFunc(terms, func(t term) bool { return t.days != nil }); i >= 0 {
		terms = terms[i : i+1] // few patients share a birthday
	}
	for _, t := range terms {
		for zeros := 0; zeros == 0 || t.hasDigit && zeros <= zerosMax; zeros++ {
			id := strings.Repeat("0", zeros) + t.raw
			at.IDs = append(at.IDs, slices.Compact([]string{strings.ToUpper(id), id, strings.ToLower(id)})...)
		}
		for _, day := range t.days {
			at.Names = append(at.Names, birthterm.Of(day)...)
		}
		for _, word := range t.spellings() {
			at.Names = append(at.Names, word)
			for _, given := range terms { // which narrows a frequent family name
				at.Names = append(at.Names, word+"^"+given.folded)
			}
			for runes, i := []rune(word), 1; i < min(len(runes), joinedRunesMax); i++ {
				for _, gap := range " -'^" { // which people leave out: vandermeer, obrien, 山田太郎
					at.Names = append(at.Names, string(runes[:i])+string(gap)+string(runes[i:min(i+2, len(runes))]))
				}
			}
		}
	}
	slices.SortFunc(at.Names, func(a, b string) int { return cmp.Or(len(b)-len(a), cmp.Compare(a, b)) })
	at.Names = slices.Compact(at.Names)
	return at
}

// spellings returns how a folded name may have the term.
func (t *term) spellings() []string {
	if !t.word.IsUnspaced() {
		words, _ := t.word.Beginnings()
		return words
	}
	shift := func(first, last, to rune) string {
		return strings.Map(func(r rune) rune {
			if r >= first && r <= last {
				return r - first + to
			}
			return r
		}, t.folded)
	}
	katakana := shift('ぁ', 'ゖ', 'ァ')
	return []string{t.folded, shift('ァ', 'ヶ', 'ぁ'), katakana, width.Narrow.String(norm.NFD.String(katakana))}
}
