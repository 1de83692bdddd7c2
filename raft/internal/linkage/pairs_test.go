package linkage_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"
)

// This file generates pairs of descriptions whose truth is known, to measure a rule that compares
// patients. It shares no code with such a rule. Its weights are a model's estimates, not counts
// from a hospital.

// A description is a patient in DICOM notation: FAMILY^GIVEN^MIDDLE^PREFIX^SUFFIX with groups
// joined by =, YYYYMMDD or empty, and F, M, O or empty.
type description struct{ Name, BirthDate, Sex string }

type pairClass int

const (
	variant   pairClass = iota // one person under one Patient ID, with an ordinary difference
	stranger                   // two people under one Patient ID, whom their data tell apart
	duplicate                  // one person at two hospitals, under two IDs
)

// A pair has its descriptions in random order. Two kinds at once are joined by " + ". For
// strangers, the second of these is the carelessness on one side.
type pair struct {
	a, b  description
	class pairClass
	kind  string
}

// generatePairs returns n pairs: about 40 % variants, 40 % strangers and 20 % duplicates.
func generatePairs(seed uint64, n int) []pair {
	g := pairSource{rand.New(rand.NewPCG(seed, 0x6f7374656f6e))}
	pairs := make([]pair, n)
	for i := range pairs {
		var p pair
		switch g.IntN(5) {
		case 0, 1:
			p = g.onePerson(variant)
		case 2, 3:
			p = g.twoPeople()
		default:
			p = g.onePerson(duplicate)
		}
		if g.percent(50) {
			p.a, p.b = p.b, p.a
		}
		pairs[i] = p
	}
	return pairs
}

// A fieldSet names parts of a description.
type fieldSet uint8

const (
	inFamily fieldSet = 1 << iota
	inGiven
	inMiddle
	inDate
	inSex
	inLayout // which component holds what
)

// A variantKind is one way to describe a person differently.
type variantKind struct {
	label                  string
	asVariant, asDuplicate int      // its weights in the two classes
	doubt                  int      // how much it weakens the evidence, up to maxPairDoubt
	blurs                  fieldSet // what it makes unreliable
	// apply changes the record. If the kind does not suit the person, it leaves the record alone.
	apply func(pairSource, *patientRecord)
}

// Two kinds meet in a pair only if they blur different fields, and their doubts add up to no more
// than this. So an initial may come with a slip in the date, but a married name may not.
const maxPairDoubt = 3

// variantKinds are applied in the order of this table: words, then letters, then the layout.
var variantKinds = []variantKind{
	{"identical", 0, 300, maxPairDoubt + 1, 0, nil},
	{"another script", 12, 20, 3, inLayout, pairSource.otherScript},
	{"kana for kanji or romaji", 3, 3, 3, inLayout, pairSource.kanaOnly},
	{"married name", 30, 50, 3, inFamily, pairSource.marriedName},
	{"double-barrelled name", 15, 20, 1, inFamily, pairSource.doubleBarrelled},
	{"birth name added", 4, 4, 1, inFamily, pairSource.birthNameAdded},
	{"second surname omitted", 20, 20, 1, inFamily, pairSource.firstSurname},
	{"particle moved or dropped", 8, 8, 1, inFamily | inLayout, pairSource.movedParticle},
	{"family name in the male form", 3, 4, 1, inFamily, pairSource.maleFamily},
	{"family name spelled otherwise", 15, 25, 2, inFamily, pairSource.otherFamilySpelling},
	{"given name spelled otherwise", 15, 25, 2, inGiven, pairSource.otherGivenSpelling},
	{"short form of the given name", 12, 15, 2, inGiven, pairSource.shortGiven},
	{"given name as an initial", 30, 5, 1, inGiven | inMiddle, pairSource.givenInitial},
	{"given name missing", 6, 1, 3, inGiven | inMiddle, pairSource.noGiven},
	{"middle name omitted", 130, 100, 0, inMiddle, pairSource.noMiddle},
	{"middle name as an initial", 55, 40, 0, inMiddle, pairSource.middleInitial},
	{"typing error in the family name", 35, 30, 2, inFamily, pairSource.familyTypo},
	{"typing error in the given name", 25, 22, 2, inGiven, pairSource.givenTypo},
	{"umlauts expanded", 45, 35, 0, 0, pairSource.expandAccents},
	{"accents dropped", 70, 50, 0, 0, pairSource.dropAccents},
	{"hyphens, spaces and apostrophes", 35, 30, 0, 0, pairSource.otherSeparators},
	{"middle name in the given name", 35, 30, 0, inLayout, pairSource.middleInGiven},
	{"title", 25, 15, 0, inLayout, pairSource.addTitle},
	{"suffix", 5, 4, 0, inLayout, pairSource.addSuffix},
	{"family and given name swapped", 20, 15, 1, inLayout, pairSource.swapNames},
	{"everything in one component", 35, 8, 0, inLayout, pairSource.oneComponent},
	{"script group added", 12, 8, 0, inLayout, pairSource.addGroups},
	{"case", 140, 80, 0, 0, pairSource.otherCase},
	{"truncated by a device", 20, 5, 2, inGiven | inMiddle | inLayout, pairSource.truncate},
	{"wrong character set", 12, 5, 2, inGiven | inMiddle, pairSource.wrongCharset},
	{"empty components and padding", 45, 15, 0, 0, pairSource.pad},
	{"sex missing", 45, 25, 0, inSex, pairSource.noSex},
	{"sex O", 20, 6, 0, inSex, pairSource.sexOther},
	{"birth date missing", 35, 12, 3, inDate, pairSource.noDate},
	{"placeholder birth date", 5, 2, 3, inDate, pairSource.placeholderDate},
	{"only the year of birth known", 4, 4, 3, inDate, pairSource.yearOnly},
	{"day and month swapped", 8, 7, 2, inDate, pairSource.swapDayAndMonth},
	{"one digit of the date wrong", 14, 10, 2, inDate, pairSource.wrongDigit},
}

// A strangerKind is one way for two people to get one Patient ID.
type strangerKind struct {
	label  string
	weight int
	// Each proof tells the two apart if all its fields are intact. Carelessness must spare one.
	proofs []fieldSet
	// draw gets two records of one person. It makes them two people's, or reports that it cannot.
	draw func(g pairSource, a, b *patientRecord) bool
}

var (
	byGiven       = []fieldSet{inGiven}
	byBothGiven   = []fieldSet{inGiven | inMiddle}
	byDate        = []fieldSet{inDate}
	byGivenOrDate = []fieldSet{inGiven, inDate}
)

// strangerKinds has far more hard cases than a hospital does, so that each can be measured.
var strangerKinds = []strangerKind{
	{"unrelated", 200, byGivenOrDate, pairSource.unrelated},
	{"twins of one sex", 60, byGiven, pairSource.twinsOfOneSex},
	{"twins of different sex", 40, byGiven, pairSource.twinsOfTwoSexes},
	{"twins with similar names", 30, byGiven, pairSource.alikeTwins},
	{"twins with rhyming names", 20, byGiven, pairSource.rhymingTwins},
	{"twins with two forms of a name", 20, []fieldSet{inGiven | inSex}, pairSource.mixedTwins},
	{"twins with one first name", 20, byBothGiven, pairSource.twinsByMiddle},
	{"siblings", 70, byGivenOrDate, pairSource.siblings},
	{"spouses", 60, byGivenOrDate, pairSource.spouses},
	{"parent and child of one name", 35, byDate, pairSource.parentAndChild},
	{"senior and junior", 20, byDate, pairSource.seniorAndJunior},
	{"mother and newborn", 45, byDate, pairSource.motherAndNewborn},
	{"newborn twins", 30, byBothGiven, pairSource.newbornTwins},
	{"frequent short names", 45, byDate, pairSource.shortNames},
	{"namesakes", 70, byDate, pairSource.namesakes},
	{"one birth date, another name", 60, byGiven, pairSource.sameBirthday},
	{"no birth date or sex, another name", 70, byGiven, pairSource.bareStranger},
	{"relative without a birth date", 25, byGiven, pairSource.bareRelative},
	{"alias of the other sex", 30, []fieldSet{inSex}, pairSource.aliasOfOtherSex},
	{"alias of another age", 20, byDate, pairSource.aliasOfOtherAge},
	{"aliases of different sex", 15, []fieldSet{inSex}, pairSource.aliasesOfTwoSexes},
	{"aliases of one series", 15, []fieldSet{inFamily | inGiven}, pairSource.aliasesOfOneSeries},
}

const (
	percentTwoKinds = 30 // of variants and duplicates try a second kind
	percentCareless = 40 // of strangers try a careless description on one side
)

// A pairSource draws everything from one stream of random numbers.
type pairSource struct{ *rand.Rand }

func (g pairSource) percent(p int) bool { return g.IntN(100) < p }

func (g pairSource) between(low, high int) int { return low + g.IntN(high-low+1) }

func (g pairSource) oneOf(choices ...string) string { return choices[g.IntN(len(choices))] }

// weighted draws an index below n.
func (g pairSource) weighted(n int, weight func(int) int) int {
	total := 0
	for i := range n {
		total += weight(i)
	}
	i := 0
	for left := g.IntN(total); left >= weight(i); i++ {
		left -= weight(i)
	}
	return i
}

// frequent draws a name. The earlier it is in the list, the likelier it is.
func (g pairSource) frequent(list []nameWord) *nameWord {
	x := g.Float64()
	return &list[int(x*(1+2*x)/3*float64(len(list)))]
}

func (g pairSource) kindIndex(class pairClass) int {
	return g.weighted(len(variantKinds), func(i int) int {
		if class == duplicate {
			return variantKinds[i].asDuplicate
		}
		return variantKinds[i].asVariant
	})
}

// try applies a kind, and reports whether that changed the description.
func (g pairSource) try(k *variantKind, r *patientRecord) bool {
	changed := *r
	k.apply(g, &changed)
	if changed == *r || changed.describe() == r.describe() {
		return false
	}
	*r = changed
	return true
}

// onePerson draws the kind first and then a person whom it suits, so that the weights hold.
func (g pairSource) onePerson(class pairClass) pair {
	i := g.kindIndex(class)
	plain := g.patient()
	changed := plain
	for variantKinds[i].apply != nil && !g.try(&variantKinds[i], &changed) {
		plain = g.patient()
		changed = plain
	}
	p := pair{plain.describe(), changed.describe(), class, variantKinds[i].label}
	if !g.percent(percentTwoKinds) {
		return p
	}
	j := g.kindIndex(class)
	first, second := &variantKinds[min(i, j)], &variantKinds[max(i, j)]
	if i == j || first.blurs&second.blurs != 0 || first.doubt+second.doubt > maxPairDoubt {
		return p
	}
	a, b := plain, plain
	side := &b
	if g.percent(30) {
		side = &a
	}
	if g.try(first, &b) && g.try(second, side) && a.describe() != b.describe() {
		return pair{a.describe(), b.describe(), class, first.label + " + " + second.label}
	}
	return p
}

func (g pairSource) twoPeople() pair {
	k := &strangerKinds[g.weighted(len(strangerKinds), func(i int) int {
		return strangerKinds[i].weight
	})]
	var a, b patientRecord
	for ok := false; !ok; ok = k.draw(g, &a, &b) {
		a = g.patient()
		b = a
	}
	label := k.label
	if g.percent(percentCareless) {
		if g.percent(50) {
			a, b = b, a
		}
		for range 5 {
			careless := &variantKinds[g.kindIndex(variant)]
			spared := func(proof fieldSet) bool { return proof&careless.blurs == 0 }
			// An alias, or a label such as BABY A, has no titles, spellings or initials.
			suits := !b.unnamed || careless.doubt == 0 && careless.blurs&^inSex == 0
			if suits && slices.ContainsFunc(k.proofs, spared) && g.try(careless, &b) {
				label += " + " + careless.label
				break
			}
		}
	}
	return pair{a.describe(), b.describe(), stranger, label}
}

// A pairPerson is the truth behind a record.
type pairPerson struct {
	culture                         *nameCulture
	surname, surname2, first, other *nameWord // the second surname and given name may be nil
	female                          bool
	born                            time.Time
}

// A patientRecord is a person as one system writes them down.
type patientRecord struct {
	who                                   pairPerson
	family, given, middle, prefix, suffix string
	date, sex                             string

	native   bool   // in the culture's own script, which is not Latin
	ownGroup bool   // ideographs go into the second group, as the standard wants
	unnamed  bool   // the name is an alias or a newborn's label
	groups   string // further component groups, each after its =
	letters  letterCase
	charset  charsetFault
	limit    int    // the number of characters that the device keeps, or 0
	padding  string // follows the name
	allFive  bool   // empty components at the end are written out
}

type letterCase int

const (
	asWritten letterCase = iota
	allCapitals
	allSmall
)

type charsetFault int

const (
	noFault       charsetFault = iota
	questionMarks              // M?LLER
	readAsLatin1               // UTF-8 decoded as ISO 8859-1
)

func (r *patientRecord) describe() description {
	name := r.family + "^" + r.given + "^" + r.middle + "^" + r.prefix + "^" + r.suffix
	if !r.allFive {
		name = strings.TrimRight(name, "^")
	}
	if r.native && r.ownGroup {
		name = "=" + name
	}
	name += r.groups
	switch r.letters {
	case allCapitals:
		if r.who.culture.name == "Turkish" && !r.unnamed && !onlyASCII(name) {
			name = strings.ToUpperSpecial(unicode.TurkishCase, name)
		} else if name = strings.ToUpper(name); !onlyASCII(name) {
			name = capitalsFixer.Replace(name)
		}
	case allSmall:
		name = strings.ToLower(name)
	}
	if r.limit > 0 && utf8.RuneCountInString(name) > r.limit {
		name = string([]rune(name)[:r.limit])
	}
	if r.charset != noFault {
		var garbled []rune
		for _, c := range name {
			if c > unicode.MaxASCII && r.charset == questionMarks {
				c = '?'
			}
			for _, b := range []byte(string(c)) {
				garbled = append(garbled, rune(b))
			}
		}
		name = string(garbled)
	}
	return description{name + r.padding, r.date, r.sex}
}

func onlyASCII(s string) bool { return utf8.RuneCountInString(s) == len(s) }

// pairYear is the present of the generated people.
const pairYear = 2025

func (g pairSource) birthday(fromYear, toYear int) time.Time {
	return time.Date(g.between(fromYear, toYear), 1, g.between(1, 365), 0, 0, 0, 0, time.UTC)
}

func dicomDay(t time.Time) string {
	year, month, day := t.Date()
	return strconv.Itoa(year*10000 + int(month)*100 + day)
}

func (g pairSource) person() pairPerson {
	c := nameCultures[g.weighted(len(nameCultures), func(i int) int {
		return nameCultures[i].weight
	})]
	p := pairPerson{culture: c, surname: g.frequent(c.family), born: g.birthday(1930, pairYear-1)}
	if c.name == "Spanish" {
		p.surname2 = g.frequent(c.family)
	}
	g.christen(&p, g.percent(50))
	return p
}

// christen gives a person a sex and the given names for it.
func (g pairSource) christen(p *pairPerson, female bool) {
	p.female = female
	p.first = g.frequent(p.givenNames())
	g.nameMiddle(p)
}

func (g pairSource) nameMiddle(p *pairPerson) {
	form := 0
	if p.female {
		form = 1
	}
	switch {
	case p.culture.name == "Russian":
		// The father is fixed by the family name, so that siblings share him.
		father := len(p.surname.latin) % (len(russianPatronymics) / 2)
		p.other = &russianPatronymics[2*father+form]
	case p.culture.name == "Vietnamese":
		p.other = &vietnameseMiddles[form]
	default:
		p.other = nil
		if w := g.frequent(p.givenNames()); g.percent(p.culture.middles) && farApart(w, p.first) {
			p.other = w
		}
	}
}

func (p *pairPerson) givenNames() []nameWord {
	if p.female {
		return p.culture.female
	}
	return p.culture.male
}

// inflect gives a family name the ending for the person's sex.
func (p *pairPerson) inflect(family string) string {
	for i := 0; p.female && i < len(p.culture.feminine); i += 2 {
		if stem, ok := strings.CutSuffix(family, p.culture.feminine[i]); ok {
			return stem + p.culture.feminine[i+1]
		}
	}
	return family
}

func (p *pairPerson) age() int { return pairYear - p.born.Year() }

// patient draws a person and a careful record of them.
func (g pairSource) patient() patientRecord {
	r := patientRecord{ownGroup: g.percent(60)}
	if g.percent(65) {
		r.letters = allCapitals
	}
	p := g.person()
	r.native = p.surname.native != "" && g.percent(40)
	r.write(p)
	return r
}

// write fills the record with a person, and keeps its script and case where it can.
func (r *patientRecord) write(p pairPerson) {
	r.who = p
	r.native = r.native && p.surname.native != ""
	r.ownGroup = r.ownGroup && p.culture.ideographs
	r.family, r.given, r.middle = p.inflect(r.spell(p.surname)), r.spell(p.first), r.spell(p.other)
	if p.surname2 != nil {
		r.family += " " + r.spell(p.surname2)
	}
	r.date, r.sex = dicomDay(p.born), "M"
	if p.female {
		r.sex = "F"
	}
}

func (r *patientRecord) spell(w *nameWord) string {
	switch {
	case w == nil:
		return ""
	case r.native:
		return w.native
	}
	return w.latin
}

// inIdeographs reports whether the name is in a script without initials and slips of one letter.
func (r *patientRecord) inIdeographs() bool { return r.native && r.who.culture.ideographs }

func (r *patientRecord) replaceInNames(replacer *strings.Replacer) {
	r.family, r.given = replacer.Replace(r.family), replacer.Replace(r.given)
	r.middle = replacer.Replace(r.middle)
}

// editsBetween counts the insertions, deletions, replacements and swaps of neighbours that turn
// one plain Latin name into another.
func editsBetween(x, y string) int {
	var d [24][24]uint8
	for i := 0; i <= len(x); i++ {
		for j := 0; j <= len(y); j++ {
			switch {
			case i == 0 || j == 0:
				d[i][j] = uint8(i + j)
			case x[i-1] == y[j-1]:
				d[i][j] = d[i-1][j-1]
			case i > 1 && j > 1 && x[i-1] == y[j-2] && x[i-2] == y[j-1]:
				d[i][j] = 1 + min(d[i-1][j], d[i][j-1], d[i-2][j-2])
			default:
				d[i][j] = 1 + min(d[i-1][j], d[i][j-1], d[i-1][j-1])
			}
		}
	}
	return int(d[len(x)][len(y)])
}

// farApart reports whether no form of one name is a slip or a part of a form of the other. A
// missing name is far from all.
func farApart(v, w *nameWord) bool {
	if v == nil || w == nil {
		return true
	}
	for _, x := range v.keys {
		for _, y := range w.keys {
			if strings.Contains(x, y) || strings.Contains(y, x) || editsBetween(x, y) < 2 {
				return false
			}
		}
	}
	return true
}

// otherGivenNames reports whether neither of two people could be called by a name of the other.
func otherGivenNames(p, q pairPerson) bool {
	return farApart(p.first, q.first) && farApart(p.first, q.other) && farApart(p.other, q.first)
}

func otherFullNames(p, q pairPerson) bool {
	return otherGivenNames(p, q) && farApart(p.surname, q.surname) &&
		farApart(p.surname, q.first) && farApart(p.first, q.surname)
}

// otherBirthdays reports whether no slip explains the difference: the year, the month and the day
// all differ, and day and month are not just swapped.
func otherBirthdays(p, q pairPerson) bool {
	y1, m1, d1 := p.born.Date()
	y2, m2, d2 := q.born.Date()
	return y1 != y2 && m1 != m2 && d1 != d2 && (int(m1) != d2 || int(m2) != d1)
}

// The kinds of variants.

func (g pairSource) otherScript(r *patientRecord) {
	if r.who.surname.native == "" {
		return
	}
	date, sex := r.date, r.sex
	r.native = !r.native
	r.write(r.who)
	r.date, r.sex = date, sex
}

func (g pairSource) kanaOnly(r *patientRecord) {
	if r.who.surname.kana != "" {
		r.family, r.given, r.native = r.who.surname.kana, r.who.first.kana, true
	}
}

// husbandsName returns another family name for an adult woman who may have taken one.
func (g pairSource) husbandsName(r *patientRecord) (string, bool) {
	p := &r.who
	if !p.female || !p.culture.marriage || p.age() < 20 {
		return "", false
	}
	w := g.frequent(p.culture.family)
	return p.inflect(r.spell(w)), farApart(w, p.surname)
}

func (g pairSource) marriedName(r *patientRecord) {
	if name, ok := g.husbandsName(r); ok {
		r.family = name
	}
}

func (g pairSource) doubleBarrelled(r *patientRecord) {
	name, ok := g.husbandsName(r)
	if !ok || r.who.culture.ideographs || strings.Contains(name+r.family, "-") {
		return
	}
	joint := g.oneOf("-", "-", " ")
	r.family = g.oneOf(r.family+joint+name, name+joint+r.family)
}

func (g pairSource) birthNameAdded(r *patientRecord) {
	if name, ok := g.husbandsName(r); ok && !r.native {
		r.family = g.oneOf(name+" geb. "+r.family, name+" née "+r.family, name+" ("+r.family+")")
	}
}

func (g pairSource) firstSurname(r *patientRecord) {
	if r.who.surname2 != nil {
		r.family = r.spell(r.who.surname)
	}
}

func (g pairSource) movedParticle(r *patientRecord) {
	for _, particle := range familyParticles {
		rest, ok := strings.CutPrefix(r.family, particle)
		if !ok {
			continue
		}
		r.family, particle = rest, strings.Trim(particle, " -")
		switch g.IntN(4) {
		case 0:
			r.family += g.oneOf(", ", " ") + particle
		case 1:
			r.given += " " + particle
		case 2:
			r.prefix = particle
		}
		return
	}
}

func (g pairSource) maleFamily(r *patientRecord) {
	if r.who.culture.feminine != nil {
		r.family = r.spell(r.who.surname)
	}
}

func (g pairSource) otherFamilySpelling(r *patientRecord) {
	if w := r.who.surname; !r.native && len(w.others) > 0 {
		other := r.who.inflect(g.oneOf(w.others...))
		r.family = strings.Replace(r.family, r.who.inflect(w.latin), other, 1)
	}
}

func (g pairSource) otherGivenSpelling(r *patientRecord) {
	if others := r.who.first.others; !r.native && len(others) > 0 {
		r.given = g.oneOf(others...)
	}
}

func (g pairSource) shortGiven(r *patientRecord) {
	if shorts := r.who.first.shorts; !r.native && len(shorts) > 0 {
		r.given = g.oneOf(shorts...)
	}
}

func (g pairSource) initial(name string) string {
	_, size := utf8.DecodeRuneInString(name)
	return name[:size] + g.oneOf("", ".")
}

func (g pairSource) givenInitial(r *patientRecord) {
	if r.inIdeographs() {
		return
	}
	r.given = g.initial(r.given)
	if r.middle != "" {
		r.middle = g.oneOf("", g.initial(r.middle))
	}
}

func (g pairSource) noGiven(r *patientRecord) { r.given, r.middle = "", "" }

func (g pairSource) noMiddle(r *patientRecord) { r.middle = "" }

func (g pairSource) middleInitial(r *patientRecord) {
	if r.middle != "" {
		r.middle = g.initial(r.middle)
	}
}

// typo drops, doubles, swaps or mistypes one letter at or after the index from. It leaves names of
// fewer than four letters alone, because a slip in those cannot be recognised as one.
func (g pairSource) typo(name string, from int) string {
	const keyboard = "qwertyuiop asdfghjkl zxcvbnm йцукенгшщзх фывапролджэ ячсмитьбю"
	s := []rune(name)
	if len(s) < 4 {
		return name
	}
	i := g.between(from, len(s)-1)
	if !unicode.IsLetter(s[i]) {
		return name
	}
	switch g.IntN(4) {
	case 0:
		s = slices.Delete(s, i, i+1)
	case 1:
		s = slices.Insert(s, i+1, unicode.ToLower(s[i]))
	case 2:
		if i+1 < len(s) && unicode.IsLetter(s[i+1]) {
			s[i], s[i+1] = s[i+1], s[i]
		}
	default:
		keys := []rune(" " + keyboard + " ")
		if at := slices.Index(keys, unicode.ToLower(s[i])); at >= 0 {
			if next := keys[at+2*g.IntN(2)-1]; next != ' ' {
				s[i] = next
			}
		}
	}
	if plainLetters(string(s)) == plainLetters(name) {
		return name
	}
	return string(s)
}

func (g pairSource) familyTypo(r *patientRecord) {
	if !r.inIdeographs() {
		r.family = g.typo(r.family, 0)
	}
}

// givenTypo spares the first letter, and never yields another name of the lists. Either would look
// like a twin.
func (g pairSource) givenTypo(r *patientRecord) {
	if typed := g.typo(r.given, 1); !r.inIdeographs() && !listedGivenNames[plainLetters(typed)] {
		r.given = typed
	}
}

func (g pairSource) expandAccents(r *patientRecord) {
	if c := r.who.culture.name; c == "German" || c == "Turkish" || c == "French" {
		before := *r
		if r.replaceInNames(accentExpander); *r != before {
			r.replaceInNames(accentDropper)
		}
	}
}

func (g pairSource) dropAccents(r *patientRecord) { r.replaceInNames(accentDropper) }

var separatorChanges = []*strings.Replacer{
	strings.NewReplacer("-", " ", "'", " "),
	strings.NewReplacer("-", "", "'", "", ".", ""),
	strings.NewReplacer("-", "", "'", "", ".", "", " ", ""),
	strings.NewReplacer(" ", "-", "'", "’"),
}

func (g pairSource) otherSeparators(r *patientRecord) {
	r.replaceInNames(separatorChanges[g.IntN(len(separatorChanges))])
}

func (g pairSource) middleInGiven(r *patientRecord) {
	switch {
	case r.middle == "":
	case r.who.culture.name == "Vietnamese":
		r.given, r.middle = r.middle+" "+r.given, ""
	default:
		r.given, r.middle = r.given+g.oneOf(" ", " ", " ", "-")+r.middle, ""
	}
}

func (g pairSource) addTitle(r *patientRecord) {
	if r.native || r.who.age() < 25 {
		return
	}
	title := g.oneOf("Mr", "Mr.", "Herr")
	if r.who.female {
		title = g.oneOf("Mrs", "Ms.", "Frau")
	}
	title = g.oneOf(title, title, "Dr.", "Dr", "Prof. Dr.", "Dr. med.")
	switch g.IntN(5) {
	case 0:
		r.family = title + " " + r.family
	case 1:
		r.given = strings.TrimSpace(g.oneOf(title+" "+r.given, r.given+" "+title))
	default:
		r.prefix = title
	}
}

func (g pairSource) addSuffix(r *patientRecord) {
	if !r.who.culture.juniors || r.who.female || r.who.age() < 25 || r.suffix != "" {
		return
	}
	if suffix := g.oneOf("Jr", "Jr.", "Sr", "III", "MD", "PhD"); g.percent(70) {
		r.suffix = suffix
	} else {
		r.family += " " + suffix
	}
}

func (g pairSource) swapNames(r *patientRecord) { r.family, r.given = r.given, r.family }

func (g pairSource) oneComponent(r *patientRecord) {
	given := strings.TrimSpace(r.given + " " + r.middle)
	switch {
	case given == "":
		return
	case r.inIdeographs():
		r.family += g.oneOf("", " ", "\u3000") + given
	case g.percent(30):
		r.family = given + " " + r.family
	default:
		r.family += g.oneOf(" ", " ", ", ", ",", "_") + given
	}
	r.given, r.middle = "", ""
}

// addGroups adds the name in the culture's own script. A record that has only that script gains
// the Latin group before it.
func (g pairSource) addGroups(r *patientRecord) {
	p := r.who
	careful := patientRecord{native: r.native}
	careful.write(p)
	if p.surname.native == "" || r.family != careful.family || r.given != careful.given {
		return
	}
	own := patientRecord{native: true}
	own.write(p)
	r.groups = "=" + own.describe().Name
	if p.surname.kana != "" && g.percent(70) {
		r.groups += "=" + p.surname.kana + "^" + p.first.kana
	}
	if r.native {
		r.native = false
		r.family, r.given = p.inflect(p.surname.latin), p.first.latin
		if r.middle != "" {
			r.middle = p.other.latin
		}
	}
}

func (g pairSource) otherCase(r *patientRecord) {
	switch {
	case g.percent(12):
		r.letters = allSmall
	case r.letters == allCapitals:
		r.letters = asWritten
	default:
		r.letters = allCapitals
	}
}

// truncate leaves at least two letters of the given name.
func (g pairSource) truncate(r *patientRecord) {
	limits := [...]int{12, 16, 16, 20, 24, 30}
	if limit := limits[g.IntN(len(limits))]; utf8.RuneCountInString(r.family)+3 <= limit {
		r.limit = limit
	}
}

// wrongCharset garbles only names that stay legible.
func (g pairSource) wrongCharset(r *patientRecord) {
	name := r.family + r.given + r.middle
	if !r.native && r.groups == "" && len(name)-utf8.RuneCountInString(name) <= 2 {
		r.charset = charsetFault(g.between(int(questionMarks), int(readAsLatin1)))
	}
}

func (g pairSource) pad(r *patientRecord) {
	switch g.IntN(5) {
	case 0:
		r.padding = " "
	case 1:
		r.family += " "
	default:
		r.allFive = true
	}
}

func (g pairSource) noSex(r *patientRecord) { r.sex = "" }

func (g pairSource) sexOther(r *patientRecord) { r.sex = "O" }

func (g pairSource) noDate(r *patientRecord) { r.date = "" }

func (g pairSource) placeholderDate(r *patientRecord) {
	r.date = g.oneOf("19000101", "19000101", "19010101", "18581117")
}

func (g pairSource) yearOnly(r *patientRecord) {
	if r.date != "" {
		r.date = r.date[:4] + "0101"
	}
}

func (g pairSource) swapDayAndMonth(r *patientRecord) {
	if r.date != "" && r.date[6:] <= "12" {
		r.date = r.date[:4] + r.date[6:] + r.date[4:6]
	}
}

// wrongDigit keeps the century, and gives a valid date in the past, as an entry form demands.
func (g pairSource) wrongDigit(r *patientRecord) {
	if r.date == "" {
		return
	}
	date := []byte(r.date)
	date[g.between(2, 7)] = byte('0' + g.IntN(10))
	if t, err := time.Parse("20060102", string(date)); err == nil && t.Year() < pairYear {
		r.date = string(date)
	}
}

// The kinds of strangers.

func (g pairSource) unrelated(a, b *patientRecord) bool {
	b.write(g.person())
	return otherFullNames(a.who, b.who) && otherBirthdays(a.who, b.who)
}

// relative makes b a member of a's family with other given names.
func (g pairSource) relative(a, b *patientRecord, female bool, born time.Time) bool {
	p := a.who
	p.born = born
	g.christen(&p, female)
	b.write(p)
	return otherGivenNames(a.who, p) && born.Year() < pairYear
}

func (g pairSource) twinsOfOneSex(a, b *patientRecord) bool {
	return g.relative(a, b, a.who.female, a.who.born)
}

func (g pairSource) twinsOfTwoSexes(a, b *patientRecord) bool {
	return g.relative(a, b, !a.who.female, a.who.born)
}

// nameTwins gives the two records one of the pairs of names in a list.
func (g pairSource) nameTwins(a, b *patientRecord, list []nameWord) bool {
	if len(list) == 0 {
		return false
	}
	i := 2 * g.IntN(len(list)/2)
	for j, r := range []*patientRecord{a, b} {
		r.who.first = &list[i+j]
		g.nameMiddle(&r.who)
		r.write(r.who)
	}
	return farApart(a.who.first, b.who.other) && farApart(a.who.other, b.who.first)
}

func (g pairSource) alikeTwins(a, b *patientRecord) bool {
	if a.who.female {
		return g.nameTwins(a, b, a.who.culture.alikeGirls)
	}
	return g.nameTwins(a, b, a.who.culture.alikeBoys)
}

func (g pairSource) rhymingTwins(a, b *patientRecord) bool {
	if a.who.female {
		return g.nameTwins(a, b, a.who.culture.rhymeGirls)
	}
	return g.nameTwins(a, b, a.who.culture.rhymeBoys)
}

func (g pairSource) mixedTwins(a, b *patientRecord) bool {
	a.who.female, b.who.female = true, false
	return g.nameTwins(a, b, a.who.culture.mixed)
}

func (g pairSource) twinsByMiddle(a, b *patientRecord) bool {
	if a.who.culture.middles == 0 || a.who.other == nil {
		return false
	}
	b.who.other = g.frequent(b.who.givenNames())
	b.write(b.who)
	if g.percent(40) {
		g.middleInGiven(a)
		g.middleInGiven(b)
	}
	return farApart(a.who.other, b.who.other) && farApart(b.who.first, b.who.other)
}

func (g pairSource) bornNear(p pairPerson, years int) time.Time {
	return g.birthday(p.born.Year()-years, p.born.Year()+years)
}

func (g pairSource) siblings(a, b *patientRecord) bool {
	return g.relative(a, b, g.percent(50), g.bornNear(a.who, 8)) && otherBirthdays(a.who, b.who)
}

func (g pairSource) spouses(a, b *patientRecord) bool {
	return a.who.culture.marriage && a.who.age() >= 26 &&
		g.relative(a, b, !a.who.female, g.bornNear(a.who, 6)) && otherBirthdays(a.who, b.who)
}

func (g pairSource) parentAndChild(a, b *patientRecord) bool {
	b.who.born = g.birthday(a.who.born.Year()+19, a.who.born.Year()+42)
	b.write(b.who)
	return !a.who.culture.ideographs && b.who.age() > 0 && otherBirthdays(a.who, b.who)
}

func (g pairSource) seniorAndJunior(a, b *patientRecord) bool {
	if !a.who.culture.juniors || a.who.female || !g.parentAndChild(a, b) {
		return false
	}
	dot := g.oneOf("", ".")
	a.suffix, b.suffix = g.oneOf("", "Sr"+dot), "Jr"+dot
	if g.percent(30) {
		b.family, b.suffix = b.family+" "+b.suffix, ""
	}
	return true
}

// mother makes the record one of a woman who has just given birth, in Latin letters.
func (g pairSource) mother(r *patientRecord) {
	r.who.born, r.native = g.birthday(pairYear-43, pairYear-18), false
	g.christen(&r.who, true)
	r.write(r.who)
}

// newborn turns a mother's record into that of her baby.
func (g pairSource) newborn(r *patientRecord, label string, born time.Time) {
	label = strings.Replace(label, "{mother}", r.given, 1)
	r.sex = g.oneOf("F", "M")
	child := "Girl"
	if r.sex == "M" {
		child = "Boy"
	}
	r.given, r.middle, _ = strings.Cut(strings.Replace(label, "{child}", child, 1), "^")
	r.date, r.unnamed = dicomDay(born), true
}

func (g pairSource) motherAndNewborn(a, b *patientRecord) bool {
	g.mother(a)
	*b = *a
	g.newborn(b, g.oneOf("Baby of {mother}", "Baby of {mother}", "Baby {child}", "Baby", "Newborn",
		"{mother}s{child}", "{child} {mother}", "{mother}^Baby"), g.birthday(pairYear, pairYear))
	return true
}

func (g pairSource) newbornTwins(a, b *patientRecord) bool {
	g.mother(a)
	*b = *a
	label := g.oneOf("Baby #", "Baby #", "Twin #", "Baby {child} #", "Baby # of {mother}", "Baby^#",
		"{mother}s{child} #")
	marks := [][2]string{{"A", "B"}, {"A", "B"}, {"1", "2"}, {"I", "II"}, {"One", "Two"}}[g.IntN(5)]
	born := g.birthday(pairYear, pairYear)
	g.newborn(a, strings.Replace(label, "#", marks[0], 1), born)
	g.newborn(b, strings.Replace(label, "#", marks[1], 1), born)
	return true
}

// shortNames draws names that are a letter apart in each word, or share one of the words.
func (g pairSource) shortNames(a, b *patientRecord) bool {
	p := a.who
	if c := p.culture.name; c != "Chinese" && c != "Korean" && c != "Vietnamese" {
		return false
	}
	near := func(w *nameWord, list []nameWord) *nameWord {
		start := g.IntN(len(list))
		for i := range list {
			if v := &list[(start+i)%len(list)]; editsBetween(v.keys[0], w.keys[0]) == 1 {
				return v
			}
		}
		return w
	}
	p.surname, p.first = near(p.surname, p.culture.family), near(p.first, p.givenNames())
	p.born = g.birthday(1930, pairYear-1)
	b.write(p)
	return (a.family != b.family || a.given != b.given) && otherBirthdays(a.who, p)
}

func (g pairSource) namesakes(a, b *patientRecord) bool {
	b.who.born = g.birthday(1930, pairYear-1)
	g.nameMiddle(&b.who)
	b.write(b.who)
	return otherBirthdays(a.who, b.who)
}

func (g pairSource) sameBirthday(a, b *patientRecord) bool {
	p := g.person()
	p.born = a.who.born
	b.write(p)
	return otherFullNames(a.who, p)
}

func (g pairSource) bareStranger(a, b *patientRecord) bool {
	ok := g.unrelated(a, b)
	switch g.IntN(5) {
	case 0:
		b.sex = ""
	case 1:
		b.date = ""
	default:
		b.date, b.sex = "", ""
	}
	return ok
}

func (g pairSource) bareRelative(a, b *patientRecord) bool {
	ok := g.siblings(a, b)
	b.date, b.sex = "", g.oneOf(b.sex, "")
	return ok
}

// alias makes the record an emergency alias of its sex, with a guessed 1 January. An alias alone
// could be anybody, so the kinds that use it add a sex or an age that rules the other person out.
func (g pairSource) alias(r *patientRecord, year int) {
	sex, doe := "MALE", "DOE^JOHN"
	if r.sex == "F" {
		sex, doe = "FEMALE", "DOE^JANE"
	}
	name := g.oneOf("TRAUMA^"+sex, "UNKNOWN^"+sex, doe, "N.^N.", "UNBEKANNT^UNBEKANNT",
		"POLYTRAUMA^"+strconv.Itoa(g.between(1, 40)),
		g.oneOf(aliasCodeWords...)+"^"+g.oneOf(aliasCodeWords...))
	r.family, r.given, _ = strings.Cut(name, "^")
	r.middle, r.date, r.native, r.unnamed = "", strconv.Itoa(year)+"0101", false, true
}

func (g pairSource) guessedYear() int { return 5 * g.between(1940/5, 2005/5) }

func (g pairSource) aliasOfOtherSex(a, b *patientRecord) bool {
	b.who.female = !a.who.female
	b.write(b.who)
	g.alias(b, g.guessedYear())
	b.date = g.oneOf(b.date, b.date, "19000101", "")
	return true
}

func (g pairSource) aliasOfOtherAge(a, b *patientRecord) bool {
	year := g.guessedYear()
	g.alias(b, year)
	gap := year - a.who.born.Year()
	// 19700101 is what many systems write for no date, so it says nothing about the age.
	return year != 1970 && max(gap, -gap) >= 30
}

func (g pairSource) aliasesOfTwoSexes(a, b *patientRecord) bool {
	g.aliasOfOtherSex(a, b)
	g.alias(a, g.guessedYear())
	a.date = g.oneOf(a.date, b.date)
	return true
}

// aliasesOfOneSeries draws two aliases that a hospital hands out to keep its patients apart.
func (g pairSource) aliasesOfOneSeries(a, b *patientRecord) bool {
	g.alias(a, g.guessedYear())
	*b = *a
	words := g.Perm(len(aliasCodeWords))
	a.family, a.given = aliasCodeWords[words[0]], aliasCodeWords[words[1]]
	b.family, b.given = g.oneOf(a.family, aliasCodeWords[words[2]]), aliasCodeWords[words[3]]
	return true
}

func TestPairsAreRepeatable(t *testing.T) {
	const n = 100_000
	pairs := generatePairs(1, n)
	if !slices.Equal(pairs, generatePairs(1, n)) {
		t.Error("one seed gave two different lists")
	}
	if slices.Equal(pairs[:100], generatePairs(2, 100)) {
		t.Error("two seeds gave the same list")
	}
	seen := map[pairClass]map[string]bool{variant: {}, stranger: {}, duplicate: {}}
	for _, p := range pairs {
		seen[p.class][p.kind] = true
		if p.class != duplicate && p.a == p.b {
			t.Fatalf("%s: both descriptions are %v", p.kind, p.a)
		}
	}
	for _, k := range variantKinds {
		if k.asVariant > 0 && !seen[variant][k.label] {
			t.Errorf("no variant of the kind %q", k.label)
		}
		if !seen[duplicate][k.label] {
			t.Errorf("no duplicate of the kind %q", k.label)
		}
	}
	for _, k := range strangerKinds {
		if !seen[stranger][k.label] {
			t.Errorf("no strangers of the kind %q", k.label)
		}
	}
}
