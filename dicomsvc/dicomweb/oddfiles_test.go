package dicomweb

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
)

// oddFile is a file that breaks a rule of the standard, or holds text that is unsafe elsewhere.
type oddFile struct {
	name   string
	syntax string                   // of the data set; empty for Explicit VR Little Endian
	edit   func(d *dicom.Dataset)   // changes the data set
	patch  func(file []byte) []byte // changes the encoded file
}

func oddFiles() []oddFile {
	set := func(tag dicom.Tag, vr dicom.VR, value string) func(*dicom.Dataset) {
		return func(d *dicom.Dataset) { d.Set(dicom.Element{Tag: tag, VR: vr, Value: []byte(value)}) }
	}
	replace := func(from, to string) func([]byte) []byte {
		return func(file []byte) []byte { return bytes.Replace(file, []byte(from), []byte(to), 1) }
	}
	header := func(tag dicom.Tag, vr dicom.VR, length uint32) []byte {
		return dicom.AppendElementHeader(nil, true, false, tag, vr, length)
	}
	const undefined = 0xFFFFFFFF
	private, name := dicom.NewTag(0x0009, 0x1001), "\x10\x00\x10\x00PN"
	openSequence := slices.Concat(header(dicom.NewTag(0x0009, 0x1002), dicom.SQ, undefined), header(dicom.Item, 0, undefined),
		header(dicom.ItemDelimitationItem, 0, 0), header(dicom.SequenceDelimitationItem, 0, 0))
	return []oddFile{
		{name: "empty name", edit: set(dicom.PatientName, dicom.PN, "")},
		{name: "time too long", edit: set(dicom.StudyTime, dicom.TM, strings.Repeat("9", 300))},
		{name: "UID as LO", edit: func(d *dicom.Dataset) { d.Get(dicom.SOPInstanceUID).VR = dicom.LO }},
		{name: "name as OB", edit: set(dicom.PatientName, dicom.OB, "Phantom^Octets")},
		{name: "ten nested sequences", edit: func(d *dicom.Dataset) {
			item := new(dicom.Dataset)
			for range 9 {
				item = setItems(new(dicom.Dataset), dicom.ReferencedStudySequence, item)
			}
			setItems(d, dicom.ReferencedStudySequence, item)
		}},
		{name: "sequence of undefined length", patch: replace(name, string(openSequence)+name)},
		{name: "empty offset table", syntax: dicom.RLELossless},
		{name: "empty Photometric Interpretation", edit: set(dicom.PhotometricInterpretation, dicom.CS, "")},
		{name: "Implicit VR declared as Explicit", syntax: dicom.ImplicitVRLittleEndian,
			patch: replace("\x12\x00"+dicom.ImplicitVRLittleEndian+"\x00", "\x14\x00"+dicom.ExplicitVRLittleEndian+"\x00")},
		{name: "backticks in a private element", edit: set(private, dicom.LO, "`word`")},
		{name: "semicolon in a private element", edit: set(private, dicom.LO, "one; two")},
		{name: "huge meta group length", patch: func(file []byte) []byte {
			binary.LittleEndian.PutUint32(file[140:], 0xFFFFFFF0)
			return file
		}},
		{name: "another SOP class in the meta information", patch: replace("5.1.4.1.1.2\x00", "5.1.4.1.1.4\x00")},
		{name: "NUL inside a name", edit: set(dicom.PatientName, dicom.PN, "Phan\x00tom")},
		{name: "format verbs in a name", edit: set(dicom.PatientName, dicom.PN, "%x%x%s%n")},
		{name: "modality of another SOP class", edit: set(dicom.Modality, dicom.CS, "US")},
		{name: "value of odd length", edit: set(dicom.AccessionNumber, dicom.SH, "ODD "), patch: replace("SH\x04\x00ODD ", "SH\x03\x00ODD")},
	}
}

// TestOddFiles: a real archive stores each odd file, lists it, describes it and returns its data
// set unchanged. It refuses a compressed stream that is cut short.
func TestOddFiles(t *testing.T) {
	s, _ := newRealService(t)
	for i, odd := range oddFiles() {
		t.Run(odd.name, func(t *testing.T) {
			file := dicomtest.Variant(t, "ct-small.dcm", odd.syntax, func(d *dicom.Dataset) {
				suffix := "." + strconv.Itoa(i)
				renumber(d, suffix, dicom.PatientID, dicom.StudyInstanceUID, dicom.SeriesInstanceUID, dicom.SOPInstanceUID)
				if odd.edit != nil {
					odd.edit(d)
				}
			})
			if odd.patch != nil {
				patched := odd.patch(bytes.Clone(file))
				if bytes.Equal(patched, file) {
					t.Fatal("the patch changed nothing")
				}
				file = patched
			}
			item := s.stow(t, "/studies", multipartBody("XX", file)).want(t, http.StatusOK).object(t).items(t, "00081199")[0]
			url := item.first("00081190")
			sent, _ := dataset(t, file)
			if got, _ := dataset(t, s.get(t, url, "Accept", "application/dicom; transfer-syntax=*").want(t, http.StatusOK).body); !bytes.Equal(got, sent) {
				t.Error("another data set came back")
			}
			for _, path := range []string{url + "/metadata", "/instances?SOPInstanceUID=" + item.first("00081155")} {
				if n := len(s.get(t, path).want(t, http.StatusOK).list(t)); n != 1 {
					t.Errorf("%s: %d results", path, n)
				}
			}
		})
	}

	var stream bytes.Buffer
	z := zlib.NewWriter(&stream)
	body, _ := dataset(t, dicomtest.Bytes(t, "ct-small.dcm"))
	if _, err := z.Write(body); err != nil || z.Close() != nil {
		t.Fatal("cannot compress the data set")
	}
	deflated := dicomtest.Bytes(t, "sc-deflated.dcm")
	for _, cut := range [][]byte{stream.Bytes()[:stream.Len()/2], deflated[:len(deflated)/2]} {
		s.stow(t, "/studies", multipartBody("XX", cut)).want(t, http.StatusBadRequest)
	}
}
