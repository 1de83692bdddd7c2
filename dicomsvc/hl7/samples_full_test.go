//go:build full

package hl7

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"osteon/dicomsvc/dicomtest/corpus"
)

// TestPublicSamples parses the public messages beside the corpus, and reads their acknowledgements.
func TestPublicSamples(t *testing.T) {
	names, _ := filepath.Glob(filepath.Join(corpus.Dir(t), "..", "hl7", "*.hl7"))
	if len(names) == 0 {
		t.Skip("there is no directory hl7 beside the corpus")
	}
	known := map[string]map[string]string{
		"cosyte-custom-msh-delimiters.hl7": {"PID-3.1": "MRN-CMD-001", "PID-5.2": "John"},
		"cosyte-embedded-delimiters.hl7":   {"PID-5.1": "Smith|Jones", "PID-5.5": `Dr\Prof`},
		"cosyte-hex-and-delimiters.hl7":    {"OBX-5": "Ratio 1^128 and unit mg|dL ends with !"},
		"ipf-iti8-a40-iso-8859-1.hl7":      {"MSH-5": "BLÄH"},
		"ipf-msg-01-utf8.hl7":              {"PID-5.1": "Nächname"},
	}
	for _, name := range names {
		t.Run(filepath.Base(name), func(t *testing.T) {
			raw, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			m := mustParse(t, string(raw), Defaults{})
			wantTexts(t, m, known[filepath.Base(name)])
			if len(m.All("PID")) == 0 || strings.Contains(m.String(), "\ufffd") {
				t.Errorf("a segment or a character was lost: %q", m)
			}
			ack := mustParse(t, string(Ack(m, Answer{Mode: AckOriginal, ControlID: "A1"})), Defaults{})
			wantTexts(t, ack, map[string]string{"MSA-1": "AA", "MSA-2": m.ControlID(), "MSH-3": m.Get("MSH-5").Text()})
		})
	}
}
