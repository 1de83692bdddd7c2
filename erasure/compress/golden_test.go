package compress

import (
	"bytes"
	"encoding/hex"
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the golden file again")

// The golden file pins decoding. Writing is pinned by the manual's example and by the gradient package,
// but not for zstd, whose output may change with the library.
func TestGoldenContainer(t *testing.T) {
	const path = "testdata/container-v1.golden"
	o := everyKind().add(make([]byte, MaxChunk), Region{})
	if *update {
		if err := os.WriteFile(path, o.store(t), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	stored, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := methods(stored); got != "zggggrzz" {
		t.Errorf("the golden file has the methods %q", got)
	}
	o.checkWhole(t, stored)
	for off := int64(1); off < o.size(); off += 300 + off/8 {
		o.checkRange(t, o.reader(shared(stored)), off, 1)
	}
}

func example() object { return object{data: []byte("Osteon")} }

func TestTheManualsExampleIsWhatTheWriterWrites(t *testing.T) {
	page, err := os.ReadFile("../../docs/compression-format.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## A complete container\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var drawn []byte
	for _, line := range regexp.MustCompile(`(?m)^ *\d+ ((?: [0-9a-f]{2})+)(?:  |$)`).FindAllStringSubmatch(section, -1) {
		b, _ := hex.DecodeString(strings.ReplaceAll(line[1], " ", ""))
		drawn = append(drawn, b...)
	}
	if written := example().store(t); !bytes.Equal(drawn, written) {
		t.Errorf("the manual has\n%x\nbut the writer writes\n%x", drawn, written)
	}
}
