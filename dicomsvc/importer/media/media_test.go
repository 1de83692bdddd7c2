package media

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
)

func TestSniff(t *testing.T) {
	for _, name := range dicomtest.Names() {
		file := dicomtest.Bytes(t, name)
		forms := map[string][]byte{"whole": file, "no preamble": file[128:], "no prefix": file[132:]}
		if _, syntax, body, _ := dicom.ReadPart10(bytes.NewReader(file)); !dicom.SyntaxOf(syntax).Deflated {
			forms["bare"], _ = io.ReadAll(body)
		}
		for form, b := range forms {
			if got := Sniff(b[:min(len(b), HeadBytes)]); got != DICOM {
				t.Errorf("%s, %s: got %s", name, form, got)
			}
		}
	}
	for head, want := range map[string]Kind{
		"": Other, "MZ\x90\x00\x03\x00\x00\x00": Other, "\x08\x00\x00\x00\x04\x00\x00\x00 no UIDs follow": Other,
		"%PDF-1.4\n": Document, "PK\x03\x04": Archive, "DICM\x02": DICOM, string(smallISO()): Archive,
	} {
		if got := Sniff([]byte(head)); got != want {
			t.Errorf("%.20q: got %s, want %s", head, got, want)
		}
	}
}

func isoRecord(name string, sector, size uint32, flags byte) []byte {
	b := make([]byte, 33, 80)
	binary.LittleEndian.PutUint32(b[2:], sector)
	binary.LittleEndian.PutUint32(b[10:], size)
	b[25], b[32] = flags, byte(len(name))
	b = append(b, name...)
	b[0] = byte(len(b))
	return b
}

// smallISO has its root in sector 18, with the records given or a folder. The folder is in sector
// 19, and has a file of two extents.
func smallISO(root ...[]byte) []byte {
	if root == nil {
		root = [][]byte{isoRecord("\x00", 18, sectorBytes, flagFolder), isoRecord("DIR", 19, sectorBytes, flagFolder)}
	}
	b := make([]byte, 22*sectorBytes)
	copy(b[descriptorsAt:], "\x01CD001")
	binary.LittleEndian.PutUint16(b[descriptorsAt+128:], sectorBytes)
	copy(b[descriptorsAt+rootRecordAt:], isoRecord("\x00", 18, sectorBytes, flagFolder))
	copy(b[17*sectorBytes:], "\xffCD001")
	copy(b[18*sectorBytes:], bytes.Join(root, nil))
	copy(b[19*sectorBytes:], append(isoRecord("IM1.;1", 20, 3, flagMoreExtents), isoRecord("IM1.;1", 21, 3, 0)...))
	copy(b[20*sectorBytes:], "one")
	copy(b[21*sectorBytes:], "two")
	return b
}

// rawZIP makes an archive of empty entries with these headers.
func rawZIP(headers ...zip.FileHeader) []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for i := range headers {
		w.CreateRaw(&headers[i])
	}
	w.Close()
	return b.Bytes()
}

// contents describes the files of an archive, or its first error.
func contents(b []byte, budget *Budget) string {
	files, err := List("a", bytes.NewReader(b), int64(len(b)), budget)
	var text strings.Builder
	for _, f := range files {
		r, err := f.Open()
		if err != nil {
			return err.Error()
		}
		content, _ := io.ReadAll(io.LimitReader(r, 1<<16))
		r.Close()
		fmt.Fprintf(&text, "%s=%s ", f.Name, content)
	}
	if err != nil {
		return err.Error()
	}
	return text.String()
}

func TestList(t *testing.T) {
	udf := make([]byte, 20*sectorBytes)
	copy(udf[descriptorsAt:], "\x00BEA01")
	for _, c := range []struct {
		archive []byte
		want    string
	}{
		{smallISO(), "a/DIR/IM1=onetwo "},
		{smallISO()[:21*sectorBytes], "it ends before this file does"},
		{smallISO()[:19*sectorBytes], "a folder cannot be read"},
		{smallISO(isoRecord("LOOP", 18, sectorBytes, flagFolder)), "form a loop"},
		{smallISO(isoRecord("BIG", 20, 1<<31, 0)), "unpacks to more than 1024 MiB"},
		{udf, "UDF"},
		{rawZIP(zip.FileHeader{Name: `..\..\x` + "\xff"}, zip.FileHeader{Name: "d/"}), "a/../../x\uFFFD= "},
		{rawZIP(zip.FileHeader{Name: "x", UncompressedSize64: 1 << 63}), "unpacks to more than"},
		{rawZIP(zip.FileHeader{Name: "x", Flags: zipEncrypted}), "has a password"},
		{rawZIP(zip.FileHeader{Name: "x", Method: 98}), "method 98 is not supported"},
		{rawZIP(zip.FileHeader{Name: "x"})[:40], "damaged or incomplete"},
	} {
		if got := contents(c.archive, NewBudget(int64(len(c.archive)))); !strings.Contains(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestArchivesShareABudget(t *testing.T) {
	b, budget := rawZIP(zip.FileHeader{Name: "x"}, zip.FileHeader{Name: "y"}), NewBudget(0)
	budget.files = 3
	for _, want := range []error{nil, ErrLimit} {
		if _, err := List("a", bytes.NewReader(b), int64(len(b)), budget); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestSurveyOpensArchivesWhateverTheirName(t *testing.T) {
	zipped := rawZIP(zip.FileHeader{Name: "x"})
	for _, c := range []struct {
		name    string
		content []byte
		want    Kind
	}{
		{"1.2.840.113619.2.55", zipped, Archive},
		{"CT 12.03.2024", zipped, Archive},
		{"study.zip.download", zipped, Archive},
		{"disc.cdr", smallISO(), Archive},
		{"viewer/lib.JAR", zipped, Other},
		{"letter.docx", zipped, Other},
	} {
		open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(c.content)), nil }
		items, err := Survey(t.Context(), []File{{Name: c.name, Size: int64(len(c.content)), Open: open}})
		if err != nil {
			t.Fatal(err)
		}
		if got := items[0]; got.Kind != c.want || (got.Skip == "") != (c.want == Archive) {
			t.Errorf("%s: got %s, passed over for %q; want %s", c.name, got.Kind, got.Skip, c.want)
		}
	}
}

func FuzzList(f *testing.F) {
	f.Add(smallISO()[descriptorsAt:], true)
	f.Add(rawZIP(zip.FileHeader{Name: "x"}), false)
	f.Add(rawZIP(zip.FileHeader{Name: "x", Method: 14}), false)
	f.Add(twoSessions()[descriptorsAt:], true)
	f.Add(dicomtest.Bytes(f, "sr-basic.dcm")[132:], false)
	f.Fuzz(func(t *testing.T, b []byte, isISO bool) {
		if isISO {
			b = append(make([]byte, descriptorsAt), b...)
		}
		Sniff(b)
		budget := NewBudget(int64(len(b)))
		files, _ := List("a", bytes.NewReader(b), int64(len(b)), budget)
		items, err := Survey(t.Context(), files)
		if err != nil || len(items) < len(files) || budget.bytes < 0 {
			t.Errorf("%d items of %d files, %d bytes left, %v", len(items), len(files), budget.bytes, err)
		}
	})
}
