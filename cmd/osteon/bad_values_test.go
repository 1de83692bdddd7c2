package main

import (
	"bytes"
	"compress/zlib"
	"context"
	"fmt"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
)

// casesOddValues sends objects that break the standard but can still be read. The node keeps each
// one bit for bit, finds it, and serves its frame and its metadata.
func casesOddValues(b *badBench) (cases []badCase) {
	text := func(tag dicom.Tag, value string) func() instance {
		return func() instance { return b.instance(func(d *dicom.Dataset) { d.SetStrings(tag, value) }) }
	}
	private := func(value string) func() instance {
		return func() instance {
			return b.before(dicom.PatientName, append(exact(0x00090010, "LO", value), exact(tagPrivate, "LO", value)...))
		}
	}
	for name, build := range map[string]func() instance{
		"empty Patient's Name":             text(dicom.PatientName, ""),
		"time out of range":                text(dicom.StudyTime, "999999.999999"),
		"time of 1,000 digits":             text(dicom.StudyTime, strings.Repeat("9", 1000)),
		"empty Photometric Interpretation": text(dicom.PhotometricInterpretation, ""),
		"NUL inside a name":                text(dicom.PatientName, "CAN\x00ARY^"+badCanary),
		"format verbs in a name":           text(dicom.PatientName, "%x%x%s%n%!"+badCanary),
		"CT class with Modality US":        text(dicom.Modality, "US"),
		"backticks in private elements":    private("`echo " + badCanary + "` "),
		"semicolon in private elements":    private("; echo " + badCanary + " "),
		"SH of three bytes": func() instance {
			return b.before(dicom.Modality, exact(dicom.AccessionNumber, "SH", "odd"))
		},
		"SOP Instance UID as LO": func() instance {
			in := b.instance(nil)
			copy(in.data[offsetOf(in.data, dicom.SOPInstanceUID)+4:], "LO")
			return in
		},
		"Implicit VR under an Explicit VR syntax": func() instance {
			in, d := b.dataset()
			in.syntax = dicom.ImplicitVRLittleEndian
			in = encoded(in, d)
			in.syntax = dicom.ExplicitVRLittleEndian
			return in
		},
	} {
		cases = append(cases, b.served(name, build, 200, 200)...)
		cases = append(cases, b.foundWant(name, build))
	}

	otherClass := b.instance(nil)
	otherClass.class = secondaryCapture
	var stream bytes.Buffer
	w := zlib.NewWriter(&stream)
	w.Write(b.instance(nil).data)
	w.Close()
	cut := b.instance(nil)
	cut.data = stream.Bytes()[:stream.Len()/2&^1]
	return append(cases,
		b.stowWant("another SOP class in the meta information", part10(otherClass, ""), 200, 0),
		b.storeWant("zlib stream cut short", cut, dimse.StatusCannotUnderstand),
		b.stowWant("zlib stream cut short, without meta information", cut.data, 400, dimse.StatusCannotUnderstand))
}

// foundWant stores a new object and wants C-FIND to return its study, with the odd attributes as keys.
func (b *badBench) foundWant(name string, build func() instance) badCase {
	return badCase{"C-FIND " + name, func(ctx context.Context) error {
		in := build()
		if err := b.storeWant(name, in, dimse.StatusSuccess).do(ctx); err != nil {
			return err
		}
		found, err := find(ctx, b.n, "STUDY", map[dicom.Tag]string{
			dicom.StudyInstanceUID: in.study, dicom.PatientName: "", dicom.StudyTime: "", dicom.AccessionNumber: "",
		})
		if err == nil && len(found) != 1 {
			err = fmt.Errorf("%d matches, want 1", len(found))
		}
		return err
	}}
}
