package reports

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"osteon/dicomsvc/hl7"
)

// pdfInBase64 is how "%PDF-" begins in Base64.
const pdfInBase64 = "JVBERi"

const base64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/="

// readObservations turns the OBX and NTE segments of an order into sections and PDFs.
func (c *content) readObservations(o order) error {
	var file attachment
	for _, s := range o.Segments {
		switch {
		case s.Name == "NTE":
			c.addLines("NTE", "Note", lines(s.Field(3))...)
		case s.Name != "OBX" || namesStudy(s):
		case isAttachment(s) || file.isContinuedAsText(s):
			encoding, data := encapsulated(s.Field(5))
			if !file.isContinuedBy(data) {
				if err := c.addAttachment(file); err != nil {
					return err
				}
				file = attachment{present: true, asText: !isEncapsulated(s)}
			}
			if err := file.add(encoding, data); err != nil {
				return err
			}
		default:
			code, name := identifier(s.Field(3))
			c.addLines(code, name, observationLines(s)...)
		}
	}
	if err := c.addAttachment(file); err != nil {
		return err
	}
	size := 0
	c.Sections = slices.DeleteFunc(c.Sections, func(s section) bool {
		text := s.text()
		size += len(text)
		return text == ""
	})
	switch {
	case size > textBytesMax:
		return hl7.Faultf(hl7.CodeTooLong, "OBX-5", "the text of the report is longer than %d MiB; send it as a PDF", textBytesMax>>20)
	case c.omitted == 0:
	case len(c.Sections) == 0 && len(c.PDFs) == 0:
		return hl7.Faultf(hl7.CodeDataType, "OBX-5", "the report has no text, and its attachment is empty or is not a PDF; send text, or a PDF in Base64 in OBX-5.5")
	default:
		c.addLines("ATTACHMENT", "Attachment", "An attachment of this report was empty or not a PDF, and is not shown.")
	}
	return nil
}

// identifier returns the code and the heading of OBX-3. Radiology systems name the parts of a
// report by a suffix, as in "71020&IMP".
func identifier(v hl7.Value) (code, name string) {
	suffix := v.Sub(2).Trimmed()
	if name := map[string]string{"GDT": "Findings", "BODY": "Findings", "IMP": "Impression", "ADT": "Addendum", "REC": "Recommendation"}[suffix]; name != "" {
		return suffix, name
	}
	return oneLine(v.Component(1).Text(), shBytesMax), oneLine(codeName(v), loBytesMax)
}

// addLines continues the last section, or starts one if the heading is new.
func (c *content) addLines(code, name string, text ...string) {
	last := len(c.Sections) - 1
	switch {
	case last >= 0 && (name == "" || c.Sections[last].Name == name):
	case last+1 >= sectionsMax:
		text = append([]string{name + ":"}, text...)
	default:
		c.Sections = append(c.Sections, section{Code: code, Name: name})
		last++
	}
	c.Sections[last].Lines = append(c.Sections[last].Lines, text...)
}

// text returns the lines as a DICOM text, without the blank lines around them.
func (s section) text() string {
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n", "\t", "    ").Replace(strings.Join(s.Lines, "\n"))
	text = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' {
			return ' '
		}
		return r
	}, text)
	return strings.ReplaceAll(strings.TrimLeft(strings.TrimRight(text, "\n "), "\n"), "\n", "\r\n")
}

// lines returns one line for each repeat. An empty field is a blank line.
func lines(v hl7.Value) []string {
	var text []string
	for _, repeat := range v.Repeats() {
		text = append(text, repeat.Text())
	}
	if len(text) == 0 {
		return []string{""}
	}
	return text
}

// observationLines writes OBX-5 for people, with its unit, flag and reference range.
func observationLines(obx hl7.Segment) []string {
	value := obx.Field(5)
	text := lines(value)
	for i, v := range value.Repeats() {
		switch strings.ToUpper(obx.Field(2).Trimmed()) {
		case "CE", "CWE", "CNE":
			text[i] = codeName(v)
		case "SN":
			text[i] = v.Component(1).Text() + v.Component(2).Text() + v.Component(3).Text() + v.Component(4).Text()
		case "RP":
			text[i] = v.Component(1).Text()
		}
	}
	last := &text[len(text)-1]
	if *last == "" {
		return text
	}
	if unit := obx.Field(6).Component(1).Trimmed(); unit != "" {
		*last += " " + unit
	}
	normal := obx.Field(7).Trimmed()
	if normal != "" {
		*last += " (reference range " + normal + ")"
	}
	// Senders repeat a flag on every line of prose, where it would only clutter the text.
	prose := slices.Contains([]string{"TX", "FT", "ST", ""}, strings.ToUpper(obx.Field(2).Trimmed()))
	if flag := obx.Field(8).Component(1).Trimmed(); flag != "" && (normal != "" || !prose) {
		*last += " [" + flag + "]"
	}
	return text
}

func isEncapsulated(obx hl7.Segment) bool { return strings.EqualFold(obx.Field(2).Trimmed(), "ED") }

// isAttachment goes by the data as well as by OBX-2, because senders mislabel PDFs.
func isAttachment(obx hl7.Segment) bool {
	if isEncapsulated(obx) {
		return true
	}
	_, data := encapsulated(obx.Field(5))
	return strings.HasPrefix(data, pdfInBase64)
}

// encapsulated returns the encoding and the data of an ED value. The data belongs in component 5,
// but senders also omit components before it.
func encapsulated(v hl7.Value) (encoding, data string) {
	encoding, data = strings.ToUpper(v.Component(4).Trimmed()), v.Component(5).Trimmed()
	for n := 1; n <= 6; n++ {
		if text := v.Component(n).Trimmed(); strings.HasPrefix(text, pdfInBase64) {
			encoding, data = "BASE64", text
		}
	}
	if data == "" && encoding == "" && v.Component(2).Empty() && v.Component(3).Empty() {
		data = v.Component(1).Trimmed()
	}
	// A sender that wraps Base64 turns the line breaks into repeats.
	parts := []string{data}
	for i, repeat := range v.Repeats() {
		if i > 0 {
			parts = append(parts, cmp.Or(repeat.Component(5).Text(), repeat.Component(1).Text()))
		}
	}
	return encoding, strings.Join(parts, "\n")
}

// An attachment collects a file, which a sender may spread over several OBX segments.
type attachment struct {
	present bool
	// asText is set if the first piece did not have the type ED.
	asText bool
	data   []byte
	// carry holds the Base64 digits that do not yet fill a group of four.
	carry string
}

func isPDF(data []byte) bool { return bytes.Contains(data[:min(len(data), 1024)], []byte("%PDF-")) }

// isContinuedBy reports whether the data is the next piece of a PDF that has not ended.
func (a *attachment) isContinuedBy(data string) bool {
	if !isPDF(a.data) || strings.HasPrefix(data, pdfInBase64) {
		return false
	}
	return !a.hasEnded() || len(data) <= 8 // the last piece may hold only the line break after the end mark
}

func (a *attachment) hasEnded() bool {
	return bytes.Contains(a.data[max(0, len(a.data)-16):], []byte("%%EOF"))
}

// isContinuedAsText reports whether an observation continues a PDF that was labelled as text.
func (a *attachment) isContinuedAsText(obx hl7.Segment) bool {
	data := obx.Field(5).Trimmed()
	return a.asText && (!a.hasEnded() || a.carry != "" || strings.HasSuffix(data, "=")) && a.isContinuedBy(data) && strings.Trim(data, base64Digits) == ""
}

func (a *attachment) add(encoding, data string) error {
	compact := strings.Join(strings.Fields(data), "")
	var more []byte
	var err error
	switch encoding {
	case "A":
		more = []byte(data)
	case "HEX":
		more, err = hex.DecodeString(compact)
	default:
		if more, err = a.decodeBase64(compact); encoding == "" && !isPDF(a.data) && !isPDF(more) {
			more, err, a.carry = []byte(data), nil, "" // nothing says that it is encoded
		}
	}
	if err != nil {
		return hl7.Faultf(hl7.CodeDataType, "OBX-5", "the attachment is damaged: it is not valid %s; send the report again", cmp.Or(oneLine(encoding, shBytesMax), "BASE64"))
	}
	a.data = append(a.data, more...)
	return nil
}

// decodeBase64 accepts padding after any piece, or none at all.
func (a *attachment) decodeBase64(digits string) (data []byte, err error) {
	digits = a.carry + digits
	for {
		piece, rest, padded := strings.Cut(digits, "=")
		if !padded {
			whole := len(piece) - len(piece)%4
			a.carry = piece[whole:]
			return base64.RawStdEncoding.AppendDecode(data, []byte(piece[:whole]))
		}
		if data, err = base64.RawStdEncoding.AppendDecode(data, []byte(piece)); err != nil {
			return nil, err
		}
		digits = rest
	}
}

// addAttachment keeps a PDF or a text, whatever the sender called it.
func (c *content) addAttachment(a attachment) error {
	if !a.present {
		return nil
	}
	if err := a.add("BASE64", "="); err != nil {
		return err
	}
	binary := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }
	switch {
	case isPDF(a.data) && len(c.PDFs) == pdfsMax:
		return hl7.Faultf(hl7.CodeTooLong, "OBX-5", "the report has more than %d PDFs; send them in several messages", pdfsMax)
	case isPDF(a.data):
		c.PDFs = append(c.PDFs, a.data)
	case len(a.data) > 0 && utf8.Valid(a.data) && !bytes.ContainsFunc(a.data, binary):
		c.addLines("ATTACHMENT", "Attachment", string(a.data))
	default:
		c.omitted++
	}
	return nil
}
