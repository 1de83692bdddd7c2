//go:build full

package bench

import (
	"testing"

	"osteon/dicomsvc/dicomtest/corpus"
)

func TestRealFilesAreSentUnderNewNames(t *testing.T) {
	filesAreSentUnderNewNames(t, corpus.Samples(t))
}
