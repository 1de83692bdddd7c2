package media

import (
	"archive/zip"
	"bytes"
	"io"
	"strings"
	"testing"
)

func fileOf(name, content string) File {
	return sectionFile(name, io.NewSectionReader(strings.NewReader(content), 0, int64(len(content))))
}

func TestAViewerExcusesOnlyItsOwnFiles(t *testing.T) {
	const image, jpeg, png = "DICM\x02", "\xFF\xD8\xFF\xE0", "\x89PNG\r\n\x1A\n"
	padding := strings.Repeat("\x00", 300<<10)
	program, zipped := "MZ"+padding, string(rawZIP(zip.FileHeader{Name: "x", ReaderVersion: 20}))
	failing := []File{
		fileOf("wound.jpg", jpeg), fileOf("silicone.jpg", jpeg), fileOf("scans/1.png", png+padding),
		fileOf("from viewer/wound.jpg", jpeg),
		fileOf("DICOM/IM2", ""), fileOf("DICOM/IM10", padding),
		fileOf("a.exe", program+zipped), fileOf("b.exe", program+string(sevenZip("", ""))),
		fileOf("mac", "\xCF\xFA\xED\xFE"+padding+zipped),
		fileOf("c.exe", program+"Rar!\x1A\x07\x00\xCF\x90\x73"+padding),
	}
	passing := []File{
		fileOf("DICOM/IM1", image), fileOf("from viewer/IM1", image), fileOf("DICOM/LOCKFILE", ""),
		fileOf("button.png", png), fileOf("logo2.jpg", jpeg), fileOf("IHE_PDI/1/1.jpg", jpeg),
		fileOf("bin/a.dll", program+zipped), fileOf("bin/skin/a.png", png+padding),
		fileOf("bin/a.exe", program+zipped), fileOf("Setup.exe", program+zipped),
		fileOf("d.exe", "MZ PK\x03\x04 Rar!\x1A\x07\x00 7z\xBC\xAF\x27\x1C"+padding),
	}
	items, _ := Survey(t.Context(), append(failing, passing...))
	for i, item := range items {
		// The console takes a failed document for one that only lacks a patient.
		if (item.Err != nil) != (i < len(failing)) || item.Err != nil && item.Kind == Document {
			t.Errorf("%s: got %s, %q, %v", item.Name, item.Kind, item.Skip, item.Err)
		}
	}
}

func TestANamedOfficeFileIsNoArchive(t *testing.T) {
	item := Identify(fileOf("letter.docx", string(rawZIP(zip.FileHeader{Name: "logo.png"}))))
	if item.Kind != Other || item.Content != Office {
		t.Errorf("got %s, %q", item.Kind, item.Content)
	}
}

func TestFilesThatALaterSessionHidesAreNamed(t *testing.T) {
	kept := isoRecord("KEPT", 20, 3, 0)
	b := twoSessions(kept, isoRecord("IM1", 49, 3, 0))
	copy(b, smallISO(kept, isoRecord("IM1", 21, 3, 0), isoRecord("DICOMDIR", 19, 3, 0)))
	files, err := List("a", bytes.NewReader(b), int64(len(b)), NewBudget(0))
	items, _ := Survey(t.Context(), files)
	if len(items) != 3 || items[2].Name != "a/(earlier session)/IM1" || items[2].Skip == "" {
		t.Errorf("got %+v, %v", items, err)
	}
}

func FuzzIdentify(f *testing.F) {
	f.Add("a.exe", "MZ"+string(sevenZip("", "")))
	f.Add("/viewer/../a", "MZPK\x03\x04Rar!\x1A\x07\x01\x00")
	f.Fuzz(func(t *testing.T, name, content string) {
		items, _ := Survey(t.Context(), []File{fileOf(name, content), fileOf("IM1", "DICM\x02")})
		item := items[0]
		if item.Skip != "" && item.Err != nil || item.Kind == Other && item.Skip == "" && item.Err == nil {
			t.Errorf("got %s, %q, %v", item.Kind, item.Skip, item.Err)
		}
	})
}
