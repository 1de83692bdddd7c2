//go:build full

package scp

import (
	"testing"

	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/dicomtest/corpus"
)

// useRealSamples makes samples return files of the corpus until the test ends.
func useRealSamples(t *testing.T) {
	corpus.Dir(t)
	samplePath = corpus.Sample
	t.Cleanup(func() { samplePath = dicomtest.File })
}

// TestWithRealSamples repeats the tests that read samples, with files that other software wrote.
func TestWithRealSamples(t *testing.T) {
	useRealSamples(t)
	t.Run("Behaviour22StoreKeepsEveryBit", TestBehaviour22StoreKeepsEveryBit)
	t.Run("Behaviour26CharacterSetOfAnswers", TestBehaviour26CharacterSetOfAnswers)
	t.Run("Behaviour30AnswersOutliveSealing", TestBehaviour30AnswersOutliveSealing)
	t.Run("Behaviour37And48SentAsTheDestinationTakesIt", TestBehaviour37And48SentAsTheDestinationTakesIt)
	t.Run("FrameLevelRetrieve", TestFrameLevelRetrieve)
	t.Run("CompositeInstanceRetrieve", TestCompositeInstanceRetrieve)
	t.Run("CompositeInstanceRetrieveWithIcon", TestCompositeInstanceRetrieveWithIcon)
	t.Run("GetWhateverIsPreferred", TestGetWhateverIsPreferred)
}
