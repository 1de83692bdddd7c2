//go:build full

package dicomsvc_test

import (
	"testing"

	"osteon/dicomsvc/dicomtest/corpus"
)

// These tests repeat first-tier tests with files from real devices.

func TestRealNativePixelsInACompressedSyntax(t *testing.T) {
	t.Parallel()
	nativePixelsInACompressedSyntax(t, corpus.Sample(t, "ct-small.dcm"))
}

func TestCorrectedRealSamplesLeave(t *testing.T) {
	t.Parallel()
	correctedSamplesLeave(t, corpus.Samples(t))
}
