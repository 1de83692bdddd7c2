package life

import (
	"cmp"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// This file holds the people of the stories, and the ways in which devices describe them. All names
// are test values.

// A family has its name, the names that its members take by marriage, and its members. A member is
// written "GIVEN BIRTH SEX", and then the whole name in Latin letters if there is one.
type family struct {
	names   []string
	members []string
}

var families = []family{
	{[]string{"OAK", "SMITH", "BROWN"}, []string{"OLIVE 19890506 F", "PETRA 19890506 F", "HELGA 19600211 F"}},
	{[]string{"MÜLLER", "SCHMIDT", "WEBER"}, []string{"JÜRGEN 19480304 M MUELLER^JUERGEN", "JÜRGEN 19790910 M MUELLER^JUERGEN"}},
	{[]string{"GARCÍA LÓPEZ", "PÉREZ", "SMITH"}, []string{"DANIEL 19950607 M", "DANIELA 19950607 F", "CARMEN 19700803 F"}},
	{[]string{"ИВАНОВ", "ПЕТРОВ", "СМИРНОВ"}, []string{"СЕРГЕЙ 19710208 M IVANOV^SERGEI", "ДМИТРИЙ 19710208 M IVANOV^DMITRII"}},
	{[]string{"WANG", "ZHANG", "CHEN"}, []string{"XIAOJING 19480506 F", "JIANGUO 19480506 M"}},
	{[]string{"YANG", "WANG", "LIU"}, []string{"XIAOYING 19910809 F"}},
	{[]string{"王"}, []string{"秀英 19620407 F", "桂兰 19620407 F"}},
	{[]string{"山田", "佐藤", "鈴木"}, []string{"花子 19750809 F", "美咲 19750809 F"}},
	{[]string{"ΠΑΠΑΣ", "ΝΙΚΟΥ", "ΒΛΑΧΟΣ"}, []string{"ΣΤΑΥΡΟΣ 19550112 M PAPAS^STAVROS", "ΚΩΣΤΑΣ 19831102 M PAPAS^KOSTAS"}},
	{[]string{"حداد", "خوري", "نجار"}, []string{"محمود 19800305 M", "يوسف 19800305 M"}},
	{[]string{"SMITH", "JONES", "BROWN"}, []string{"JAMES 19660102 M", "JANET 19660102 F", "MARTA 19920410 F", "MARIA 19941004 F"}},
}

// town returns everybody in the order of their admission. Relatives come at about the same time.
func town(dice *rand.Rand) (people []*person) {
	for _, i := range dice.Perm(len(families)) {
		f := families[i]
		for _, member := range f.members {
			w := append(strings.Fields(member), "")
			people = append(people, &person{kin: f, family: f.names[0], given: w[0], born: w[1], sex: w[2], latin: w[3]})
		}
	}
	for i := 1; i < len(people); i += 2 {
		if dice.IntN(2) == 0 && i+1 < len(people) {
			people[i], people[i+1] = people[i+1], people[i]
		}
	}
	return people
}

// stranger is in no family.
var stranger = &person{family: "STRANGER", given: "ZEBEDEE", born: "19220505"}

// given finds the given names in a text. They mark all that names a person.
var given = func() *regexp.Regexp {
	var names []string
	for _, p := range append(town(rand.New(rand.NewPCG(0, 0))), stranger) {
		names = append(names, p.marks()...)
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	return regexp.MustCompile(strings.Join(names, "|"))
}()

func (p *person) marks() []string {
	if _, latin, ok := strings.Cut(p.latin, "^"); ok {
		return []string{p.given, latin}
	}
	return []string{p.given}
}

func (p *person) isCalled(mark string) bool { return slices.Contains(p.marks(), mark) }

func (p *person) hasNamesake() bool {
	return len(where(p.kin.members, func(m string) bool { return strings.HasPrefix(m, p.given+" ") })) > 1
}

// A description is what a device says about a person.
type description struct {
	name, born, sex string
	// family is the person's family name at that time. isWhole is set if the given name and the birth
	// date are right, and isBare if the description could be anybody's in the family.
	family          string
	isWhole, isBare bool
}

func (p *person) exactly() description {
	return description{name: p.name(), born: p.born, sex: p.sex, family: p.family, isWhole: true}
}

var alias = description{name: "UNKNOWN^TRAUMA", born: "19700101"}

// describe returns what a careless device may make of a person.
func (p *person) describe(dice *rand.Rand) description {
	d, family, first := p.exactly(), []rune(p.family), []rune(p.given)
	switch dice.IntN(16) {
	case 0:
		if !p.hasNamesake() { // or nothing would tell the two apart
			d.born, d.isWhole = "", false
		}
	case 1:
		d.sex = ""
	case 2:
		if len(family) > 2 {
			d.name = strings.ToLower(p.family+string(family[len(family)-1:])) + "^" + p.given
		}
	case 3:
		if len(first) > 2 {
			d.name, d.born, d.isWhole = p.family+"^"+string(first[:1]), p.born[:4]+p.born[6:]+p.born[4:6], false
		}
	case 4:
		d.name, d.isWhole = p.given+"^"+p.family, false
	case 5:
		d.name = p.kin.names[0] + "^" + p.given // the name at birth
	case 6:
		if p.latin != "" && p.family == p.kin.names[0] {
			d.name, d.isWhole = p.latin, false
		}
	case 7:
		d.name, d.born, d.isWhole, d.isBare = p.family, "", false, true
	}
	return d
}

// proves reports whether a description shows by itself that it is of p as p is now.
func (d description) proves(p *person) bool {
	return d == alias || !d.isBare && (d.isWhole || d.family == p.family)
}
