package dicom

import (
	"testing"
)

// charsetFile is a file whose Patient's Name is in a character set other than the default.
type charsetFile struct {
	name          string
	charset       string // of the data set
	nested        bool   // the name is in a sequence item
	itemCharset   string // of that item; empty if the item inherits it
	encoded, want string
}

const (
	japaneseSets    = `ISO 2022 IR 13\ISO 2022 IR 87`
	japaneseName    = "ﾔﾏﾀﾞ^ﾀﾛｳ=山田^太郎=やまだ^たろう"
	katakanaName    = "\xd4\xcf\xc0\xde^\xc0\xdb\xb3"
	kanjiAfterASCII = "=\x1b$B;3ED\x1b(B^\x1b$BB@O:\x1b(B=\x1b$B$d$^$@\x1b(B^\x1b$B$?$m$&\x1b(B"
	kanjiAfterRoman = "=\x1b$B;3ED\x1b(J^\x1b$BB@O:\x1b(J=\x1b$B$d$^$@\x1b(J^\x1b$B$?$m$&\x1b(J"
)

// charsetFiles follow the examples of PS3.5 Annexes H to K. The bytes are spelled out, so that the
// decoder is not judged by our own encoder.
var charsetFiles = []charsetFile{
	{"chrArab", "ISO_IR 127", false, "", "\xe2\xc8\xc7\xe6\xea^\xe4\xe6\xd2\xc7\xd1", "قباني^لنزار"},
	{"chrFren", "ISO_IR 100", false, "", "Buc^J\xe9r\xf4me", "Buc^Jérôme"},
	{"chrGerm", "ISO_IR 100", false, "", "\xc4neas^R\xfcdiger", "Äneas^Rüdiger"},
	{"chrH31", `\ISO 2022 IR 87`, false, "", "Yamada^Tarou" + kanjiAfterASCII, "Yamada^Tarou=山田^太郎=やまだ^たろう"},
	{"chrH32", japaneseSets, false, "", katakanaName + kanjiAfterRoman, japaneseName},
	{"chrI2", `\ISO 2022 IR 149`, false, "", "Hong^Gildong=\x1b$)C\xfb\xf3^\x1b$)C\xd1\xce\xd4\xd7=\x1b$)C\xc8\xab^\x1b$)C\xb1\xe6\xb5\xbf", "Hong^Gildong=洪^吉洞=홍^길동"},
	{"chrX2", "GB18030", false, "", "Wang^XiaoDong=\xcd\xf5^\xd0\xa1\xb6\xab=", "Wang^XiaoDong=王^小东="},
	{"chrSQEncoding", "ISO_IR 192", true, japaneseSets, katakanaName + kanjiAfterASCII, japaneseName},
	{"chrSQEncoding1", japaneseSets, true, "", katakanaName + kanjiAfterASCII, japaneseName},
}

// generate returns the case as a Part 10 file.
func (c charsetFile) generate(t testing.TB) []byte {
	t.Helper()
	d := &Dataset{}
	d.Set(Element{Tag: SpecificCharacterSet, VR: CS, Value: []byte(c.charset)})
	holder := d
	if c.nested {
		holder = &Dataset{}
		if c.itemCharset != "" {
			holder.Set(Element{Tag: SpecificCharacterSet, VR: CS, Value: []byte(c.itemCharset)})
		}
		d.Set(Element{Tag: RequestedProcedureCodeSequence, VR: SQ, Items: []*Dataset{holder}})
	}
	holder.Set(Element{Tag: PatientName, VR: PN, Value: []byte(c.encoded)})
	b, err := d.Encode(AppendMeta(nil, "1.2.840.10008.5.1.4.1.1.7", "2.25.1", ExplicitVRLittleEndian, "2.25.2", "", ""), ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// check reads the name from a Part 10 file, before and after a conversion to UTF-8.
func (c charsetFile) check(t *testing.T, file []byte) {
	t.Helper()
	s, err := scan(file)
	if err != nil {
		t.Fatalf("%s: %v", c.name, err)
	}
	d := s.Dataset()
	if c.nested {
		d = d.Get(RequestedProcedureCodeSequence).Items[0]
	}
	if got := d.String(PatientName); got != c.want {
		t.Errorf("%s: got %q, want %q", c.name, got, c.want)
	}
	u := d.Clone()
	u.ToUTF8()
	if got := u.String(PatientName); got != c.want || u.Charset() != utf8Term {
		t.Errorf("%s in UTF-8: got %q in %q, want %q", c.name, got, u.Charset(), c.want)
	}
}

// Behaviour 50.
func TestCharsetFiles(t *testing.T) {
	for _, c := range charsetFiles {
		c.check(t, c.generate(t))
	}
}
