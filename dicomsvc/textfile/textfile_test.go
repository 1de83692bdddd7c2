package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"
)

func inUTF16(order binary.AppendByteOrder, text string) (data []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return data
}

func TestEverySavedFormGivesTheSameText(t *testing.T) {
	for _, want := range []string{"", "a", "Müller\n\n山田 😀\n", "ü\n"} {
		for _, mark := range []string{"", "\ufeff"} {
			for _, end := range []string{"\n", "\r\n", "\r"} {
				text := mark + strings.ReplaceAll(want, "\n", end)
				for _, data := range [][]byte{[]byte(text), inUTF16(binary.LittleEndian, text), inUTF16(binary.BigEndian, text)} {
					got, err := io.ReadAll(iotest.OneByteReader(NewReader(iotest.OneByteReader(bytes.NewReader(data)))))
					if err != nil || string(got) != want {
						t.Errorf("%q gives %q, %v; want %q", data, got, err, want)
					}
				}
			}
		}
	}
}

func TestErrorsNameEncodingAndLine(t *testing.T) {
	for data, want := range map[string]string{
		"one\r\nM\xfcller":              "line 2 is not UTF-8 (it looks like Windows-1252",
		"\xff\xfe\x00\x00a\x00\x00\x00": "UTF-32",
		"\xff\xfea\x00b":                "damaged UTF-16",
		"\xff\xfe\x00\xd8a\x00":         "damaged UTF-16",
		"text\x00":                      "binary data",
	} {
		if _, err := Decode([]byte(data)); !errors.As(err, new(*EncodingError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", data, err, want)
		}
	}
}

func TestReadFileNamesFileAndLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "long.txt")
	if err := os.WriteFile(path, bytes.Repeat([]byte("a"), 1025), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, err := ReadFile(path, 1025); err != nil || len(text) != 1025 {
		t.Errorf("at the limit: %d bytes, %v", len(text), err)
	}
	if _, err := ReadFile(path, 1024); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), "long.txt") || !strings.Contains(err.Error(), "1 KiB") {
		t.Errorf("over the limit: %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("\ufeffa\r\nb"))
	f.Add(inUTF16(binary.BigEndian, "a😀\r"))
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := Decode(data)
		if err != nil {
			return
		}
		if again, err := Decode(text); err != nil || !bytes.Equal(again, text) || !utf8.Valid(text) || bytes.ContainsAny(text, "\r\x00") {
			t.Errorf("%q gives %q, which gives %q, %v", data, text, again, err)
		}
	})
}
