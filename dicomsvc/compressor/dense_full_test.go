//go:build full

package compressor

import (
	"bytes"
	"context"
	"io"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest/corpus"
	"osteon/erasure/dense"
)

type denseBytes struct{ bytes.Buffer }

func (b *denseBytes) CopyRange(_ context.Context, w io.Writer, off, n int64) error {
	_, err := w.Write(b.Bytes()[off:][:n])
	return err
}

// A ring spares the packs that would gain little. This test makes every file dense.
func TestEveryFileOfTheCorpusComesBackDense(t *testing.T) {
	shrunk := map[string]int{} // by transfer syntax
	for _, name := range corpus.Files(t) {
		_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(corpus.Read(t, name)))
		if err != nil {
			continue // the corpus has broken files too
		}
		data, _ := io.ReadAll(body) // from memory
		var plan DensePlan
		scanner := dicom.NewScanner(bytes.NewReader(data), syntax, dicom.LeanLimits)
		if _, err := scanner.Header(); err == nil {
			if plan = PlanDense(scanner); scanner.Rest() == nil {
				plan.Frames = scanner.Frames()
			}
		}
		var stored, got denseBytes
		w := dense.NewWriter(&stored)
		if err = plan.Write(w, bytes.NewReader(data), "", 0, int64(len(data))); err == nil {
			err = w.Finish(nil, nil)
		}
		if err == nil {
			err = new(dense.Cache).CopyRange(t.Context(), dense.Pack{Stored: &stored, DataBytes: int64(stored.Len())}, &got, 0, w.Size())
		}
		if err != nil || !bytes.Equal(got.Bytes(), data) {
			t.Errorf("%s does not come back: %v", name, err)
		}
		if len(data) > 30_000 && stored.Len() < len(data)*8/10 {
			shrunk[syntax]++
		}
	}
	for _, syntax := range []string{dicom.ExplicitVRLittleEndian, dicom.JPEGLosslessSV1, dicom.RLELossless} {
		if shrunk[syntax] == 0 {
			t.Errorf("no image in %s shrinks by a fifth", syntax)
		}
	}
}
