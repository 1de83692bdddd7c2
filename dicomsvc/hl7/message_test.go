package hl7

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"
)

const testHeader = `MSH|^~\&|RIS|NORTH|PACS|RING|20260304101500||ADT^A08^ADT_A01|C1|P|2.5.1`

func mustParse(t *testing.T, text string, defaults Defaults) *Message {
	t.Helper()
	m, err := Parse([]byte(text), defaults)
	if err != nil {
		t.Fatalf("Parse(%q): %v", text, err)
	}
	return m
}

// field parses a text as a field of a message.
func field(t *testing.T, text string) Value {
	t.Helper()
	return mustParse(t, testHeader+"\rZZZ|"+text+"|end", Defaults{}).Get("ZZZ-1")
}

func wantTexts(t *testing.T, m *Message, want map[string]string) {
	t.Helper()
	for path, text := range want {
		if got := m.Get(path).Text(); got != text {
			t.Errorf("%s = %q, want %q, in %q", path, got, text, m)
		}
	}
}

func encode(t *testing.T, charset encoding.Encoding, text string) string {
	t.Helper()
	raw, err := charset.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func TestHL7Behaviour08Delimiters(t *testing.T) {
	for text, want := range map[string]map[string]string{
		testHeader + "\rPID|1||7^^^H&1.2&ISO~8":                     {"MSH-1": "|", "MSH-2": `^~\&`, "MSH-3": "RIS", "MSH-10": "C1", "PID-3.4.2": "1.2"},
		"MSH@~&#\\@A@@@@@@ADT~A01@C2\rPID@1@@7~~~H\\1.2&8@@a|b#F#c": {"MSH-9.2": "A01", "PID-3.4.2": "1.2", "PID-5": "a|b@c"},
		"MSH|^~\\&#|A||||||ADT^A01|C3\rPID|a#b\\P\\":                {"MSH-2": `^~\&#`, "MSH-3": "A", "PID-1": "a#b#"},
		"MSH|^~\\|A||||||ADT^A01|C4\rPID|a&b\\S\\":                  {"MSH-10": "C4", "PID-1.1.1": "a&b^"},
		"MSH|^~&|A||||||ADT^A01|C5\rPID|a&b\\S\\":                   {"MSH-10": "C5", "PID-1.1.2": `b\S\`},
	} {
		wantTexts(t, mustParse(t, text, Defaults{}), want)
	}
}

func TestHL7Behaviour09SegmentEnds(t *testing.T) {
	for _, end := range []string{"\r", "\n", "\r\n", "\r\r\n", "\n\n"} {
		for _, before := range []string{"", "\ufeff", "\r\n"} {
			for _, after := range []string{"", end, end + end, "\n", end + "\x1a"} {
				m := mustParse(t, before+testHeader+end+"PID|1||7"+end+"PV1|1|O"+after, Defaults{})
				wantTexts(t, m, map[string]string{"MSH-12": "2.5.1", "PID-3": "7", "PV1-2": "O"})
			}
		}
	}
	wantTexts(t, mustParse(t, testHeader+"\rOBX|1|TX|||one\nPID|two\r", Defaults{}), map[string]string{"OBX-5": "one\nPID", "PID-1": ""})
	wantTexts(t, mustParse(t, testHeader+"\r\nEVN|A08\nPID|1||7|||||F|||Main St\nUSA|x\nPV1|1|O\r\n", Defaults{}),
		map[string]string{"PID-8": "F", "PID-11": "Main St\nUSA", "PID-12": "x", "PV1-2": "O"})
	wantTexts(t, mustParse(t, testHeader+"\nPID|1||7\rPV1|1|O\n", Defaults{}), map[string]string{"PID-3": "7", "PV1-2": "O"})
}

func TestHL7Behaviour10Escapes(t *testing.T) {
	for raw, want := range map[string]string{
		`a\F\b\S\c\T\d\R\e\E\f\P\`: `a|b^c&d~e\f#`,
		`\E\F\E\`:                  `\F\`,
		`\X41\\X0D0A\`:             "A\r\n",
		`\XC3\\XA4\ \XE4\`:         "ä ä",
		`one\.br\two\.sp2\three`:   "one\ntwo\n\nthree",
		`\H\bold\N\\.in+4\\.sk 2\`: "bold  ",
		`C:\temp\new and \T\ more`: `C:\temp\new and & more`,
		`L4\5 \Z99\ \X4\ \X81\ \`:  `L4\5 \Z99\ \X4\ \X81\ \`,
		`A & E, 10^3`:              `A & E, 10^3`,
	} {
		if got := field(t, raw).Text(); got != want {
			t.Errorf("text of %q = %q, want %q", raw, got, want)
		}
	}
	if got := field(t, `Smith\T\Sons^Al\S\x`); got.PersonName() != "Smith&Sons^Al x" || !got.Component(3).Empty() {
		t.Errorf("an escaped delimiter split the name %q", got.PersonName())
	}
}

func TestEscapeRoundTrip(t *testing.T) {
	rng := rand.New(rand.NewPCG(25, 10))
	alphabet := []rune("|^~\\&#\"FXE0.br \r\n\x0b\x1cä東")
	for range 2000 {
		text := make([]rune, rng.IntN(10))
		for i := range text {
			text[i] = alphabet[rng.IntN(len(alphabet))]
		}
		if got := field(t, Components("x", string(text))).Component(2).Text(); got != string(text) {
			t.Fatalf("%q came back as %q", string(text), got)
		}
	}
}

func TestHL7Behaviour11CharacterSets(t *testing.T) {
	const western, czech = "Müller^Zoë’s", "Dvořák^Jiří"
	for _, c := range []struct{ declared, sender, raw, want string }{
		{"", "", western, western},
		{"", "", encode(t, charmap.Windows1252, western), western},
		{"ASCII", "", western, western},
		{"HOMEMADE", "", encode(t, charmap.Windows1252, western), western},
		{"8859/1", "", encode(t, charmap.Windows1252, western), western},
		{"ISO-8859-1", "", western, western},
		{"utf8", "8859/2", czech, czech},
		{"8859/2", "UTF-8", encode(t, charmap.ISO8859_2, czech), czech},
		{"", "windows-1250", encode(t, charmap.Windows1250, czech), czech},
		{"UNICODE UTF-8", "8859/2", encode(t, charmap.ISO8859_2, czech), czech},
		{"UNICODE UTF-8", "", "M\xfcller", ""},
		{"", "UTF-8", "M\xfcller", ""},
		{"", "", "M\x81ller", ""},
	} {
		m, err := Parse([]byte(testHeader+"||||||"+c.declared+"\rPID|||7||"+c.raw), Defaults{Charset: c.sender})
		if got := m.Get("PID-5").Text(); got != c.want || (err != nil) != (c.want == "") || m.ControlID() != "C1" {
			t.Errorf("%+q: name %q, error %v", c, got, err)
		}
	}
	if CheckCharset("UTF-16") == nil || CheckCharset("klingon") == nil || CheckCharset("Latin-1") != nil {
		t.Error("CheckCharset accepts a set that cannot be read, or refuses Latin-1")
	}
}

func TestHL7Behaviour12MultiByteSets(t *testing.T) {
	for _, c := range []struct {
		name    string
		charset encoding.Encoding
		text    string
	}{
		{"GB 18030-2000", simplifiedchinese.GB18030, "東"},
		{"BIG-5", traditionalchinese.Big5, "許四"},
		{"~ISO IR87", japanese.ISO2022JP, "日本"},
	} {
		if !strings.Contains(encode(t, c.charset, c.text), "|") {
			t.Fatalf("%s hides no separator in %s", c.text, c.name)
		}
		text := strings.Replace(testHeader, "NORTH", c.text, 1) + "||||||" + c.name + "\rPID|||7||" + c.text + "^A||19700101"
		m := mustParse(t, encode(t, c.charset, text), Defaults{})
		wantTexts(t, m, map[string]string{"MSH-4": c.text, "MSH-10": "C1", "PID-5.1": c.text, "PID-7": "19700101"})
		wantTexts(t, mustParse(t, string(Ack(m, Answer{ControlID: "A"})), Defaults{}), map[string]string{"MSH-6": c.text, "MSA-2": "C1"})
	}
}

func TestHL7Behaviour13EmptyAndNull(t *testing.T) {
	for _, c := range []struct {
		raw         string
		empty, null bool
	}{{``, true, false}, {`^^&~`, true, false}, {`""`, false, true}, {`"" `, false, true}, {`""^""`, false, false}, {`"a"`, false, false}} {
		if v := field(t, c.raw); v.Empty() != c.empty || v.Null() != c.null {
			t.Errorf("%q: empty %t, null %t", c.raw, v.Empty(), v.Null())
		}
	}
	name := field(t, `Roe^""^Q`)
	if !name.Component(2).Null() || name.PersonName() != "Roe^^Q" || !field(t, `""`).Component(2).Sub(1).Null() {
		t.Errorf("a null component is not null, or is text in %q", name.PersonName())
	}
	if got, err := field(t, `""`).Time(); err != nil || !got.IsZero() {
		t.Errorf("null date = %v, %v", got, err)
	}
	want := []Identifier{{ID: "8", Namespace: "H", UniversalID: "1.2", UniversalIDType: "ISO", Type: "MR"}}
	if got := field(t, `""^^^H~~8^^^H&1.2&ISO^MR`).Identifiers(); !slices.Equal(got, want) {
		t.Errorf("identifiers = %v, want %v", got, want)
	}
}

func TestHL7Behaviour14UnexpectedContent(t *testing.T) {
	m := mustParse(t, "MSH|^~\\&|A||||||ADT^A08|C1|P|2.11\rZPI|x\rPID|1||7~8||Roe^Al^^^^^^^^^^^^^^^^x||19700101~x"+strings.Repeat("|y", 80)+"\rXYZ\rZLOCAL|1", Defaults{})
	wantTexts(t, m, map[string]string{"PID-3.1": "7", "PID-7.1": "19700101", "PID-200": "", "PV1-1": "", "XYZ-1": ""})
	if code, event := m.Type(); code != "ADT" || event != "A08" {
		t.Errorf("type = %s^%s", code, event)
	}
	if _, event := mustParse(t, "MSH|^~\\&|A||||||ADT|C1|P|2.1\rEVN|A04", Defaults{}).Type(); event != "A04" {
		t.Errorf("event of a version 2.1 message = %q", event)
	}
}

func TestHL7Behaviour15Times(t *testing.T) {
	sender := time.FixedZone("sender", 2*3600)
	for _, c := range []struct{ sent, raw, da, tm, inUTC string }{
		{"20260304", "1970", "", "", ""},
		{"20260304", "197003", "", "", ""},
		{"20260304", "19700301+0900", "19700301", "", "19700301"},
		{"20260304", "2026030401", "20260304", "01", "2026030323"},
		{"202603041015-0500", "202603042200", "20260304", "2200", "202603050300"},
		{"202603041015-0500", "20260304220005.1234+0530^S", "20260304", "220005", "20260304163005"},
		{"20260304", "2026030410+0530", "20260304", "10", "202603040430"},
		{"20260304", "2026-03-04T10:15:00Z", "20260304", "101500", "20260304101500"},
	} {
		m := mustParse(t, strings.Replace(testHeader, "20260304101500", c.sent, 1)+"\rZZZ|"+c.raw, Defaults{Zone: sender})
		got, err := m.Get("ZZZ-1").Time()
		if utc := got.In(time.UTC); err != nil || got.DA() != c.da || got.TM() != c.tm || utc.DA()+utc.TM() != c.inUTC {
			t.Errorf("%q: got %q %q, in UTC %q, error %v", c, got.DA(), got.TM(), utc.DA()+utc.TM(), err)
		}
	}
	for _, raw := range []string{"19700230", "197", "1970010", "01/02/1970", "2026030425", "202603041015+2500", "20260304.5", "now"} {
		if got, err := field(t, raw).Time(); err == nil {
			t.Errorf("%q was read as %v", raw, got)
		}
	}
}

func TestHL7Behaviour17NamesAndSex(t *testing.T) {
	for raw, want := range map[string]string{
		"Roe^Al^Q^Jr^Dr^MD":                     "Roe^Al^Q^Dr^Jr",
		"Old^Al^^^^^M~Nick^^^^^^N~Roe^Al^^^^^L": "Roe^Al",
		"Old^Al^^^^^M~Roe^Al":                   "Roe^Al",
		"Roe^Al~Other^Al":                       "Roe^Al",
		"^^^^^^L~Alias^^^^^^A":                  "Alias",
		"van Roe&van&Roe^Al":                    "van Roe^Al",
		`a=b\E\c`:                               "a b c",
		"山田^太郎^^^^^L^I~Yamada^Taro^^^^^L^A~ヤマダ^^^^^^L^P": "Yamada^Taro=山田^太郎=ヤマダ",
	} {
		if got := field(t, raw).PersonName(); got != want {
			t.Errorf("name of %q = %q, want %q", raw, got, want)
		}
	}
	for _, raw := range []string{"12^Roe^Al^^Jr^Dr", "12&Roe&Al&&Jr&Dr^20260304"} {
		if got := field(t, raw).StaffName(); got != "Roe^Al^^Dr^Jr" {
			t.Errorf("staff name of %q = %q", raw, got)
		}
	}
	if got := field(t, "12&Roe^20260304").StaffName() + field(t, "12^van Roe&van^Al").StaffName(); got != "Roevan Roe^Al" {
		t.Errorf("staff names = %q", got)
	}
	for raw, want := range map[string]string{"M": "M", "f^Female": "F", "O": "O", "A": "O", "N": "O", "U": "", "": "", `""`: ""} {
		if got := field(t, raw).Sex(); got != want {
			t.Errorf("sex %q = %q, want %q", raw, got, want)
		}
	}
}

func TestParseRefusals(t *testing.T) {
	for text, want := range map[string]string{
		"":                                 "does not begin with an MSH",
		"<ADT_A01/>":                       "not XML",
		"FHS|^~\\&\r" + testHeader:         "batches",
		"\xff\xfeM\x00":                    "UTF-16",
		"MSH|^^\\&|A":                      "delimiters",
		"MSH|^~\\&|A":                      "type is missing",
		"MSH|^~\\&|A||||||ADT^A01":         "control ID is missing",
		"MSH|^~\\&|A||||||ADT^A01|1|P|3.0": "version",
		testHeader + "\rPID|||47\x0b" + testHeader:                "broke off",
		testHeader + "\r" + testHeader:                            "second message",
		testHeader + "\rOBX|1|TX|||one\rtwo|||F":                  `segment 3 begins with "two"`,
		testHeader + strings.Repeat("|", headerBytesMax):          "longer than",
		testHeader + strings.Repeat("\rNTE", SegmentsMax):         "segments",
		testHeader + "\rPID|" + strings.Repeat("~", RepeatsMax+1): "repeats",
	} {
		_, err := Parse([]byte(text), Defaults{})
		if fault := new(Fault); !errors.As(err, &fault) || !strings.Contains(fault.Reason, want) {
			t.Errorf("Parse(%.80q) = %v, want a Fault with %q", text, err, want)
		}
	}
}

func TestGroupsAndPaths(t *testing.T) {
	groups := mustParse(t, testHeader+"\rPID|1\rORC|NW\rOBR|1\rOBX|a\rOBX|b\rORC|CA", Defaults{}).Groups("ORC")
	if len(groups) != 2 || len(groups[0].All("OBX")) != 2 || groups[1].Get("ORC-1").Text() != "CA" || !groups[1].Get("OBR-1").Empty() {
		t.Errorf("groups = %v", groups)
	}
	for path, valid := range map[string]bool{
		"OBR-18": true, "ZDS-1.1": true, "PID-3.4.1": true,
		"": false, "OBR": false, "obr-18": false, "OBR-0": false, "OBR-+1": false, "PID-3.4.1.1": false, "PID-3.": false,
	} {
		if err := CheckPath(path); (err == nil) != valid {
			t.Errorf("CheckPath(%q) = %v", path, err)
		}
	}
}

func TestBuilderEncode(t *testing.T) {
	var b Builder
	b.Add("PID", Fields{5: Components("Dvořák", "A|B", ""), 9: ""})
	if got, err := b.Encode("8859/2"); err != nil || string(got) != "PID|||||Dvo\xf8\xe1k^A\\F\\B\r" {
		t.Errorf("Encode = %q, %v", got, err)
	}
	if _, err := b.Encode("8859/1"); err == nil {
		t.Error("Encode dropped a character that Latin-1 lacks")
	}
}
