package wrap

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/xml"
	"io"
	"strings"
	"time"

	"golang.org/x/net/html/charset"

	"osteon/dicomsvc/dicom"
)

const (
	encapsulatedPDF = "1.2.840.10008.5.1.4.1.1.104.1"
	encapsulatedCDA = "1.2.840.10008.5.1.4.1.1.104.2"

	loinc = "2.16.840.1.113883.6.1"
)

// describeDocument completes an Encapsulated Document (PS3.3 §A.45).
func describeDocument(d *dicom.Dataset, class, media string, size int64) content {
	d.SetStrings(dicom.ConversionType, "WSD")
	d.SetStrings(dicom.BurnedInAnnotation, "YES")
	d.SetStrings(dicom.AcquisitionDateTime)
	d.SetStrings(dicom.DocumentTitle, d.String(dicom.SeriesDescription))
	d.SetStrings(dicom.MIMETypeOfEncapsulatedDocument, media)
	d.SetInt(dicom.EncapsulatedDocumentLength, int(size))
	dicom.SetItems(d, dicom.ConceptNameCodeSequence)
	return content{class: class, syntax: dicom.ExplicitVRLittleEndian, modality: "DOC", place: InDocument}
}

// cdaField is one of the elements at the start of a CDA header.
type cdaField struct {
	Root      string `xml:"root,attr"`
	Extension string `xml:"extension,attr"`
	Code      string `xml:"code,attr"`
	System    string `xml:"codeSystem,attr"`
	Meaning   string `xml:"displayName,attr"`
	Value     string `xml:"value,attr"`
	Text      string `xml:",chardata"`
}

// describeCDA completes an Encapsulated CDA (PS3.3 §A.45.2) from the document's own header.
func describeCDA(d *dicom.Dataset, file *io.SectionReader) (content, error) {
	decoder, _ := openCDA(io.LimitReader(whole(file), cdaHeaderBytesMax))
	fields := map[string]cdaField{}
	for decoder != nil {
		token, err := decoder.Token()
		if err != nil {
			return content{}, damaged(CDA, "its header is not well-formed XML")
		}
		if _, end := token.(xml.EndElement); end {
			break
		}
		start, ok := token.(xml.StartElement)
		if !ok {
			continue
		}
		if start.Name.Local == "recordTarget" || start.Name.Local == "component" {
			break
		}
		var field cdaField
		if err := decoder.DecodeElement(&field, &start); err != nil {
			return content{}, damaged(CDA, "its header is not well-formed XML")
		}
		fields[start.Name.Local] = field
	}
	if text := plain(fields["title"].Text, titleBytesMax); text != "" {
		d.SetStrings(dicom.SeriesDescription, text)
	}
	when := fields["effectiveTime"].Value
	when = when[:len(when)-len(strings.TrimLeft(when, "0123456789"))]
	if at, err := time.Parse(layoutDA+layoutTM, (when + "00000000000000")[:14]); err == nil {
		setContentDate(d, at)
	}
	c := describeDocument(d, encapsulatedCDA, "text/XML", file.Size())
	// The attribute is required, so a document without an ID gets HL7's code for "no information".
	id := cmp.Or(plain(fields["id"].Root, nameBytesMax), "NI")
	if extension := plain(fields["id"].Extension, nameBytesMax); extension != "" {
		id += "^" + extension
	}
	d.SetStrings(dicom.HL7InstanceIdentifier, id)
	code := fields["code"]
	if value := plain(code.Code, 16); code.System == loinc && value != "" {
		meaning := cmp.Or(plain(code.Meaning, titleBytesMax), d.String(dicom.SeriesDescription))
		item := dicom.ItemWith(dicom.CodeValue, value, dicom.CodingSchemeDesignator, "LN")
		item.Set(dicom.Element{Tag: dicom.CodeMeaning, VR: dicom.LO, Value: []byte(meaning + " "[:len(meaning)%2])})
		dicom.SetItems(d, dicom.ConceptNameCodeSequence, item)
	}
	return c, nil
}

func isCDA(head []byte) bool {
	_, ok := openCDA(bytes.NewReader(head))
	return ok
}

// openCDA reads up to the root element, and reports whether it is that of a CDA document.
func openCDA(r io.Reader) (*xml.Decoder, bool) {
	buffered := bufio.NewReader(r)
	mark, _ := buffered.Peek(2)
	decoder := xml.NewDecoder(buffered)
	label, wide := map[string]string{"\xFF\xFE": "utf-16le", "\xFE\xFF": "utf-16be", "<\x00": "utf-16le", "\x00<": "utf-16be"}[string(mark)]
	if wide {
		text, err := charset.NewReaderLabel(label, buffered)
		if err != nil {
			return nil, false
		}
		decoder = xml.NewDecoder(text)
	}
	decoder.CharsetReader = func(label string, input io.Reader) (io.Reader, error) {
		// Some programs declare UTF-16 and write UTF-8.
		if wide || strings.HasPrefix(strings.ToLower(label), "utf-16") {
			return input, nil
		}
		return charset.NewReaderLabel(label, input)
	}
	for {
		token, err := decoder.Token()
		if err != nil {
			return nil, false
		}
		switch t := token.(type) {
		case xml.StartElement:
			return decoder, t.Name == xml.Name{Space: "urn:hl7-org:v3", Local: "ClinicalDocument"}
		case xml.CharData:
			if len(bytes.Trim(t, " \t\r\n\uFEFF")) > 0 {
				return nil, false
			}
		}
	}
}
