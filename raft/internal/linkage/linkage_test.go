package linkage_test

import (
	"strings"
	"testing"

	"osteon/raft/internal/linkage"
)

// who reads "NAME|BORN|SEX|SEEN".
func who(text string) linkage.Person {
	f := strings.Split(text+"|||", "|")
	return linkage.Person{Name: f[0], BirthDate: f[1], Sex: f[2], Seen: f[3]}
}

func TestVerdicts(t *testing.T) {
	const open, conflict, different, same = "unsure", "unsure, conflicts", "different, conflicts", "same"
	rule := linkage.Rule{Aliases: []string{"ZNA^*", "Station ? Gast"}, Dates: []string{"19991231", "0701"}}
	for _, c := range [][3]string{
		{"GINKGO^GRETA|19430506|F", "HAZEL^HUGO", different},
		{"OAK^OLIVE|20090506|F", "OAK^PETRA|20090506|F", conflict},
		{"OAK^MARIA|20090506|F", "OAK^MARTA|20090506|F", conflict},
		{"OAK^LARA|20090506|F", "OAK^LAURA|20090506|F", conflict},
		{"OAK^SELENA|20090506|F", "OAK^SERENA|20090506|F", conflict},
		{"OAK^JAYDEN|20090506|M", "OAK^KAYDEN|20090506|M", conflict},
		{"OAK^RENE|20090506|M", "OAK^RENEE|20090506|F", conflict},
		{"OAK^DANIEL|20090506", "OAK^DANIELA|20090506", conflict},
		{"LI^XIAOMING|20090506|M", "LI^XIAOLING|20090506|M", conflict},
		{"KIM^JI-MIN|20090506|F", "KIM^MIN-JI|20090506|F", conflict},
		{"ИВАНОВА^ОЛЬГА|20090506|F", "IVANOVA^MARIA|20090506|F", conflict},
		{"王^静|20090506|F", "WANG^YING|20090506|F", conflict},
		{"山田花子|20090506|F", "山田和子|20090506|F", conflict},
		{"TUPELO^TINA|19830506|F", "TUPELO^BABY OF TINA|20100130", different},
		{"OAK^BABY A|20260506|F", "OAK^BABY B|20260506|F", conflict},
		{"OAK^BABY GIRL|20260506|F", "OAK^OLIVE|20260506|F", open},
		{"OAK^BABY GIRL|20260506|F", "ASH^OLIVE|20260506|F", open},
		{"OAK^BABY GIRL|20260506|F", "ASH^BABY GIRL|20260506|F", conflict},
		{"OAK^BABY GIRL|20260506|F", "Oak^Baby girl|20260506", same},
		{"WANG^JING|19480506|F", "YANG^YING|19910809|F", different},
		{"ASH^JOHN|19500506|M", "ASH^JOHN|19800506|M", conflict},
		{"ASH^JOHN^^^SR", "ASH JR^JOHN", conflict},
		{"ASH^JOHN|19500506|M", "ELM^JOHN|19500605|M", conflict},
		{"DOW^ANN|19500506|F", "ROW^ANN|19500506|F", same},
		{"ASH^JOHN|19500101|M", "ELM^JOHN|19500101|M", same},
		{"ASH^ANNA|19500506|F", "ELM^A|19500506|F", conflict},
		{"ASH^ANNA|19500506|F", "ASH^A", open},
		{"ASH^ANNA|19500506|F", "ASH^A||F", same},
		{"WANG^JING|19480506|F", "YANG^JING", conflict},
		{"ASH^ANNA|19500506|F", "", open},
		{"LAUREL^FAY|19360506|F", "TRAUMA^MALE|19950101|M", different},
		{"LAUREL^FAY|19360506|F", "TRAUMA^FEMALE|19950101|F", open},
		{"LAUREL^FAY|19360506|F", "KILO^SIERRA|19700101", open},
		{"LAUREL^FAY|19360506|F", "POLYTRAUMA^12|19600101", open},
		{"LAUREL^FAY|19360506|F", "N.^N.|19600101", open},
		{"LAUREL^FAY|19360506|F", "ZNA^Blau|19600505", open},
		{"LAUREL^FAY|19360506|F", "STATION 4^GAST", open},
		{"UNKNOWN^MALE", "UNKNOWN^FEMALE", open},
		{"TRAUMA^ONE|||20260105", "TRAUMA^ONE|||20260107", same},
		{"TRAUMA^ONE|||20260105", "TRAUMA^ONE|||20261105", open},
		{"DOE^JANE|19650304|F", "DOE^J|19650304|F", same},
		{"SMEW^YVONNE|19650304", "SMEW^Y|19650403", same},
		{"SMEW^YVONNE|19650304|F", "SMEW^YVONNE|19991231|F", same},
		{"SMEW^YVONNE|19650304|F", "SMEW^YVONNE|19650701|F", same},
		{"SMEW^YVONNE|19650304|F", "SMEW^YVONNE|19650304|M", same},
		{"SMEW^YVONNE|19650304|F", "TEAL^YVONNE|19650304|F", same},
		{"SMEW^YVONNE|19650304|F", "Dr. Yvonne Smew", same},
		{"MÜCKE^JÖRG|19650304|M", "MUECKE^JOERG|19650403|M", same},
		{"MÜCKE^JÖRG|19650304|M", "M?CKE^J?RG|19650304|M", same},
		{"MÜCKE^JÖRG|19650304|M", "MÃ¼cke^JÃ¶rg|19650304|M", same},
		{"GINKGO^GRETA|19430506|F", "GERTA^GINKGO|19430506|F", same},
		{"ИВАНОВА^ЮЛИЯ|19650304|F", "IWANOWA^JULIA|19650304|F", same},
		{"王^静|19650304|F", "WANG^JING|19650304|F", same},
		{"山田^太郎|19650304|M", "YAMADA^TARO|19650304|M", same},
		{"ﾔﾏﾀﾞ^ﾀﾛｳ|19650304|M", "やまだ^たろう|19650304|M", same},
		{"ΠΑΠΑΣ^ΣΤΑΥΡΟΣ|19650304|M", "PAPAS^STAVROS|19650304|M", same},
		{"Βλάχου^Ευαγγελία|19650304|F", "VLACHOU^EVANGELIA|19650304|F", same},
		{"ΠΑΠΑΣ^ΕΥΘΥΜΙΟΣ|19650304|M", "PAPAS^EFTHYMIOS|19650304|M", same},
		{"BROWN^MARTA|19920410|F", "BROWN^M|19940410|F", open},
		{"OSPREY|19530106", "^ISABELLA|19530106", open},
		{"OSPREY|19530106|F", "^ISABELLA|19530106|F", open},
		{"OSPREY|19530106", "OSPREY^ISABELLA|19530106", same},
		{"^ISABELLA|19530106", "OSPREY^ISABELLA|19530106", same},
		{"^ISABELLA|19530106", "OSPREY^ISABELLA|19530306", conflict},
		{"^ISABELLA|19530106|F", "^ISABELLA|19530601|F", conflict},
		{"^ISABELLA|19530101|F", "OSPREY^ISABELLA|19530306|F", open},
		{"OSPREY^ISABELLA|19530106", "OSPREY^ISABELLA|19530306", same},
		{"PHANTOM", "Phantom", same},
	} {
		for _, p := range [][2]string{{c[0], c[1]}, {c[1], c[0]}} {
			got := rule.Compare(who(p[0]), who(p[1]))
			if text := got.Verdict.String() + map[bool]string{true: ", conflicts"}[got.Conflicts]; text != c[2] {
				t.Errorf("%s and %s: got %s (%d: %s), want %s", p[0], p[1], text, got.Weight, got.Why(), c[2])
			}
		}
	}
}

func TestReasonsAreWords(t *testing.T) {
	got := linkage.Rule{}.Compare(who("OAK^OLIVE|20090506|F"), who("OAK^PETRA|20090506|F")).Why()
	if want := "The family names agree; the given names differ; the birth dates agree; the sexes agree."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzCompare(f *testing.F) {
	f.Add("OAK^OLIVE|20090506|F", "王^静=WANG^J?NG^^^JR|19000101")
	f.Add("^ь^=\xff|2009", "a b c,BABY 1|20090506|M|20260101")
	f.Fuzz(func(t *testing.T, a, b string) {
		rule := linkage.Rule{Aliases: []string{b}}
		if c := rule.Compare(who(a), who(a)); !c.IsSame() {
			t.Errorf("%q is not itself: %+v", a, c)
		}
		if x, y := rule.Compare(who(a), who(b)), rule.Compare(who(b), who(a)); x.IsSame() != y.IsSame() {
			t.Errorf("%q and %q: %+v, but %+v the other way round", a, b, x, y)
		}
	})
}
