package browse

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/width"

	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/raft/studyindex"
)

// A term is one typed word, in the forms that the fields of a row need.
type term struct {
	raw      string
	folded   string
	word     studyindex.Word
	code     string   // the term as a modality
	days     []string // that the term may mean
	sex      byte     // set for one of sexes that follows a date
	hasDigit bool
	// isYear is set for four digits beside other words. Alone, they are taken for a part of an ID.
	isYear bool
	// isPatient is set for ID^^^ISSUER. Then raw and folded are the ID, and issuers is empty for any.
	isPatient bool
	issuers   []string
}

// splitTerms returns the words of a text. A patient ID with its issuer is one word.
func splitTerms(text string) (fields []string) {
	text = width.Fold.String(parse.Trim(text))
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(",;*", r) }
	for field := range strings.FieldsFuncSeq(text, isSeparator) {
		if _, _, ok := parse.Identifier(field); ok {
			fields = append(fields, field)
		} else {
			fields = append(fields, strings.Fields(strings.ReplaceAll(field, "^", " "))...)
		}
	}
	return joinDates(fields)
}

// joinDates makes one word of a date that has spaces, such as 2 Feb 1990.
func joinDates(fields []string) (joined []string) {
	for len(fields) > 0 {
		n := min(len(fields), 5)
		for ; n > 1; n-- {
			if parse.Days(strings.Join(fields[:n], " ")) != nil {
				break
			}
		}
		joined, fields = append(joined, strings.Join(fields[:n], " ")), fields[n:]
	}
	return joined
}

// sexes holds the words that the console prints after a date of birth.
var sexes = map[string]byte{"female": 'F', "male": 'M'}

func parseTerms(text string) ([]term, error) {
	fields := splitTerms(text)
	if len(text) > textBytesMax || len(fields) > termsMax {
		return nil, fmt.Errorf("%w: a search may have at most %d words and %d bytes; shorten it", status.ErrMalformed, termsMax, textBytesMax)
	}
	var terms []term
	for _, raw := range fields {
		t := term{raw: raw, folded: studyindex.Fold(raw), word: studyindex.Typed(raw), hasDigit: strings.ContainsAny(raw, "0123456789")}
		if t.word.IsEmpty() && len(fields) > 1 {
			continue // punctuation between words
		}
		if id, issuers, ok := parse.Identifier(raw); ok {
			t.raw, t.folded, t.isPatient, t.issuers = id, studyindex.Fold(id), true, issuers
		}
		t.isYear = len(fields) > 1 && len(raw) == len("2006") && digits(raw) == raw
		t.code = " " + t.folded + " "
		t.days = parse.Days(raw)
		if len(terms) > 0 && terms[len(terms)-1].days != nil {
			t.sex = sexes[t.folded]
		}
		terms = append(terms, t)
	}
	return terms, nil
}

func (t *term) inWords(text string, loose bool) bool { return t.word.InWords(text, loose) }

func (t *term) inName(r *row, loose bool) bool { return t.word.InName(r.get(fieldName), loose) }

// inPatientID is inID for the patient. With an issuer, the whole ID must match.
func (t *term) inPatientID(r *row, loose bool) bool {
	if !t.isPatient {
		return t.inID(r.get(fieldID), loose)
	}
	isIssuer := func(issuer string) bool { return strings.EqualFold(issuer, r.get(studyindex.Issuer)) }
	return t.folded == r.get(fieldID) && (len(t.issuers) == 0 || slices.ContainsFunc(t.issuers, isIssuer))
}

// inID reports whether the term begins an ID. A term with a digit may stand anywhere in the ID,
// because people leave out prefixes and leading zeros.
func (t *term) inID(id string, loose bool) bool {
	if loose || t.hasDigit {
		return t.folded != "" && strings.Contains(id, t.folded)
	}
	return t.folded != "" && strings.HasPrefix(id, t.folded)
}

func (t *term) inAccession(r *row, loose bool) bool {
	numbers := (*studyindex.Card)(r).Values(fieldAccession)
	return slices.ContainsFunc(numbers, func(number string) bool { return t.inID(number, loose) })
}

func (t *term) inAny(r *row, loose bool) bool {
	if slices.Contains(t.days, r.get(fieldDate)) || slices.Contains(t.days, r.get(fieldBirth)) || t.raw == r.uid() {
		return true
	}
	if t.isYear && (strings.HasPrefix(r.get(fieldBirth), t.raw) || strings.HasPrefix(r.get(fieldDate), t.raw)) {
		return true
	}
	if t.sex != 0 && strings.IndexByte(r.get(studyindex.Sex), t.sex) == 0 {
		return true
	}
	if t.isPatient { // or a name with empty components, such as Doe^^^Dr
		return t.inPatientID(r, loose) || t.inName(r, loose)
	}
	return t.inName(r, loose) || t.inID(r.get(fieldID), loose) ||
		t.inAccession(r, loose) || t.inWords(r.get(fieldDescription), loose) ||
		strings.Contains(r.get(fieldModalities), t.code)
}

// A filter is the parsed conditions of a Request.
type filter struct {
	text, name, id, accession, description []term
	referrer, institution                  []term
	device                                 []term // which only the clauses test

	labelled map[string]bool // if not nil, only the studies with these UIDs match

	from, to   string   // dates; empty for no bound
	modalities []string // as term.code
	loose      bool
	// patient is the whole text as ID^^^ISSUER, since both can have spaces. It is nil for other texts.
	patient *term
}

func parseFilter(q *Request) (f filter, err error) {
	for into, text := range map[*[]term]string{
		&f.text: q.Text, &f.name: q.Name, &f.id: q.ID, &f.accession: q.Accession, &f.description: q.Description,
		&f.referrer: q.Referrer, &f.institution: q.Institution, &f.device: q.Device,
	} {
		if *into, err = parseTerms(text); err != nil {
			return f, err
		}
	}
	if id, issuers, ok := parse.Identifier(q.Text); ok && len(issuers) > 0 && strings.Contains(id+issuers[0], " ") {
		f.patient = &term{raw: id, folded: studyindex.Fold(id), isPatient: true, issuers: issuers}
	}
	if q.Date != "" {
		dates, err := parse.DateRange(q.Date)
		if err != nil {
			return f, fmt.Errorf("%w: date: %w", status.ErrMalformed, err)
		}
		var isRange bool
		if f.from, f.to, isRange = strings.Cut(dates, "-"); !isRange {
			f.to = f.from
		}
	}
	codes, err := parseTerms(strings.ReplaceAll(q.Modality, "/", ","))
	for _, t := range codes {
		f.modalities = append(f.modalities, t.code)
	}
	return f, err
}

func (f *filter) hasTerms() bool {
	return len(f.text)+len(f.name)+len(f.id)+len(f.accession)+len(f.description)+len(f.referrer)+len(f.institution) > 0
}

func (f *filter) matches(r *row) bool {
	if date := r.get(fieldDate); f.from != "" && date < f.from || f.to != "" && (date > f.to || date == "") {
		return false
	}
	has := func(code string) bool { return strings.Contains(r.get(fieldModalities), code) }
	if len(f.modalities) > 0 && !slices.ContainsFunc(f.modalities, has) {
		return false
	}
	if f.labelled != nil && !f.labelled[r.uid()] {
		return false
	}
	isPatient := f.patient != nil && f.patient.inPatientID(r, f.loose)
	return (isPatient || all(f.text, func(t *term) bool { return t.inAny(r, f.loose) })) &&
		all(f.name, func(t *term) bool { return t.inName(r, f.loose) }) &&
		all(f.id, func(t *term) bool { return t.inPatientID(r, f.loose) }) &&
		all(f.accession, func(t *term) bool { return t.inAccession(r, f.loose) }) &&
		inAll(f.description, r.get(fieldDescription), f.loose) &&
		inAll(f.referrer, r.get(studyindex.Referrer), f.loose) && inAll(f.institution, r.get(studyindex.Institution), f.loose)
}

// inAll is inWords for each of the terms.
func inAll(terms []term, text string, loose bool) bool {
	return all(terms, func(t *term) bool { return t.inWords(text, loose) })
}

func all(terms []term, ok func(*term) bool) bool {
	for i := range terms {
		if !ok(&terms[i]) {
			return false
		}
	}
	return true
}

// typed returns terms as they were typed, joined by spaces.
func typed(terms []term) string {
	list := make([]string, len(terms))
	for i, t := range terms {
		list[i] = t.raw
	}
	return strings.Join(list, " ")
}
