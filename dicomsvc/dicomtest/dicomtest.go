// Package dicomtest generates DICOM Part 10 files for tests. A name always yields the same object.
// The patients are invented and the images are simple phantoms.
//
//	ct-small.dcm              CT, 128 x 128, Explicit VR Little Endian
//	ct-jpeg2000.dcm           CT, 512 x 512, JPEG 2000; same patient, another study; uniform gray
//	ct-htj2k.dcm              CT, 512 x 512, HTJ2K; uniform gray
//	dx.dcm                    radiograph, 8 bits, MONOCHROME1
//	mr-epi-001.dcm to 006     one MR series, 64 x 64
//	mr-brain-002.dcm to 004   one MR series, 256 x 256
//	mr-implicit.dcm           MR, 256 x 256, Implicit VR
//	mr-bigendian.dcm          MR, 256 x 256, Big Endian; empty Patient's Name and Patient ID
//	mr-rle.dcm                MR, 64 x 64, RLE
//	sc-deflated.dcm           secondary capture, deflated data set; empty Patient ID
//	sc-japanese.dcm           secondary capture, Patient's Name in ISO 2022 IR 13 and IR 87
//	seg-liver.dcm             segmentation, 3 frames of 512 x 512 bits
//	seg-deflated-frames.dcm   the same in another series of that study, each frame deflated
//	sr-basic.dcm              Basic Text SR
//	us-multiframe-jpeg.dcm    ultrasound loop, 10 colour JPEG frames 40 ms apart
//
// Package corpus has real files of the same kinds under the same names.
package dicomtest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
)

// Names returns the names of all objects in alphabetical order.
func Names() []string {
	var names []string
	for _, o := range objects {
		names = append(names, o.name)
	}
	return names
}

// Bytes returns the named object as a Part 10 file.
func Bytes(t testing.TB, name string) []byte {
	t.Helper()
	return Variant(t, name, "", nil)
}

// Variant returns the named object in another transfer syntax, or in its own if syntax is empty.
// CT and MR objects can take the native syntaxes, RLE, JPEG 2000 and lossless HTJ2K. The
// radiograph can take baseline JPEG. The ultrasound loop can take a video syntax, but no player
// shows that stream. If edit is not nil, it changes the data set before it is encoded.
func Variant(t testing.TB, name, syntax string, edit func(*dicom.Dataset)) []byte {
	t.Helper()
	i := slices.IndexFunc(objects, func(o object) bool { return o.name == name })
	if i < 0 {
		t.Fatalf("no generated object is named %q: choose one of %v", name, Names())
	}
	o := objects[i]
	if syntax != "" {
		o.syntax = syntax
	}
	d := o.header()
	fragments := o.fill(t, o, d)
	if edit != nil {
		edit(d)
	}
	b := dicom.AppendMeta(nil, d.String(dicom.SOPClassUID), d.String(dicom.SOPInstanceUID), o.syntax, uid("implementation"), "OSTEON_TEST", "")
	b, err := d.Encode(b, o.syntax)
	if err != nil {
		t.Fatalf("generate %s: %v", name, err)
	}
	if fragments != nil {
		b = appendFragments(b, fragments)
	}
	return b
}

// File writes the named object into a temporary directory and returns its path.
func File(t testing.TB, name string) string {
	t.Helper()
	return filepath.Join(Dir(t, name), name)
}

// Dir writes the named objects into a temporary directory and returns it. Without names it writes
// all objects.
func Dir(t testing.TB, names ...string) string {
	t.Helper()
	if len(names) == 0 {
		names = Names()
	}
	dir := t.TempDir()
	for _, name := range names {
		if err := os.WriteFile(filepath.Join(dir, name), Bytes(t, name), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}
