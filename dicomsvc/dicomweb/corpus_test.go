//go:build full

package dicomweb

import (
	"cmp"
	"testing"

	"osteon/dicomsvc/dicomtest/corpus"
)

const cornerstone = "cornerstoneWADOImageLoader/CTImage.dcm_"

// realFiles names the file of the corpus that takes the place of each fixture.
var realFiles = map[string]string{
	fileCT1:          "dcmqi/ct-3slice/01.dcm",
	fileCT2:          "dcmqi/ct-3slice/02.dcm",
	fileOther:        "dcmjs-dimse/j2k.dcm",
	fileExplicit:     "dcm_qa_nih/epi_pe_ap-00001.dcm",
	fileBigEndian:    cornerstone + "BigEndianExplicitTransferSyntax_1.2.840.10008.1.2.2.dcm",
	fileDeflated:     cornerstone + "DeflatedExplicitVRLittleEndianTransferSyntax_1.2.840.10008.1.2.1.99.dcm",
	fileJPEG:         cornerstone + "JPEGProcess1TransferSyntax_1.2.840.10008.1.2.4.50.dcm",
	fileRLE:          cornerstone + "RLELosslessTransferSyntax_1.2.840.10008.1.2.5.dcm",
	fileVideo:        "video/h264_102.dcm",
	fileSegmentation: "dcmqi/liver.dcm",
	filePDF:          "dcmjs-dimse/pdf.dcm",
	fileReport:       "dcmjs-dimse/sr.dcm",
	fileLoop:         "dcmjs/sample-op.dcm",
	fileState:        "dcmtk/gsps.dcm",
	fileSmallCT:      "pydicom/CT_small.dcm",
	fileOtherReport:  "highdicom/sr_document.dcm",
	fileMeasurements: "dcmqi/sr.dcm",
}

// useCorpus makes fixture read the corpus until the test ends. It takes the name of a fixture or
// of any file of the corpus.
func useCorpus(t *testing.T) {
	corpus.Dir(t)
	fixture = func(t testing.TB, name string) []byte { return corpus.Read(t, cmp.Or(realFiles[name], name)) }
	t.Cleanup(func() { fixture = generated })
}

// TestWithRealFiles repeats the tests that depend on the content of fixtures, with files that other
// software wrote.
func TestWithRealFiles(t *testing.T) {
	useCorpus(t)
	t.Run("RealArchive", TestRealArchive)
	t.Run("BulkDataOfMany", TestBulkDataOfMany)
	t.Run("BulkDataOfCompressed", TestBulkDataOfCompressed)
	t.Run("CapabilitiesAreServed", TestCapabilitiesAreServed)
	t.Run("FrameNegotiation", TestFrameNegotiation)
	t.Run("FramesOfMultiFrame", TestFramesOfMultiFrame)
	t.Run("EncapsulatedDocumentIsNoPage", TestEncapsulatedDocumentIsNoPage)
	t.Run("RenderedRefusals", TestRenderedRefusals)
	t.Run("RenderedVideo", TestRenderedVideo)
	t.Run("RetrieveNegotiation", TestRetrieveNegotiation)
	t.Run("RetrieveLossyNotDecoded", TestRetrieveLossyNotDecoded)
	t.Run("RetrieveStudyAndSeries", TestRetrieveStudyAndSeries)
	t.Run("RetrieveZIP", TestRetrieveZIP)
	t.Run("Metadata", TestMetadata)
	t.Run("SearchResources", TestSearchResources)
	t.Run("SearchParameters", TestSearchParameters)
	t.Run("SearchXML", TestSearchXML)
	t.Run("StoreOutcomes", TestStoreOutcomes)
	t.Run("WADOURI", TestWADOURI)
	t.Run("RenderedDocuments", func(t *testing.T) {
		checkRenderedDocuments(t, reportCase{file: "dcmjs/structured_report.dcm"}, reportCase{file: "pydicom/reportsi.dcm"},
			reportCase{file: "pydicom/reportsi_with_empty_number_tags.dcm"})
	})
}

// Behaviours 52, 54, 62.
func TestStoreAndRetrieveEveryCorpusFile(t *testing.T) {
	useCorpus(t)
	checkStoreAndRetrieve(t, corpus.Files(t), 150)
}

// TestRetrieveExplicitWholeCorpus sends every native or losslessly compressed object of the corpus in Explicit VR Little Endian.
//
// Behaviours 48, 53.
func TestRetrieveExplicitWholeCorpus(t *testing.T) {
	useCorpus(t)
	checkRetrieveExplicit(t, corpus.Files(t))
}

// TestMetadataOfCorpus: every document is well formed and every BulkDataURI resolves to what it names.
//
// Behaviours 57, 60.
func TestMetadataOfCorpus(t *testing.T) {
	useCorpus(t)
	checkMetadataResolves(t, corpus.Files(t))
}

// TestStoreMetadataWholeCorpus: what every real file's metadata and bulk data say, in JSON and in XML, can be stored elsewhere and says the
// same there.
//
// Behaviours 57, 60, 62.
func TestStoreMetadataWholeCorpus(t *testing.T) {
	useCorpus(t)
	checkStoreMetadata(t, corpus.Files(t), 1) // one has fewer pixels than its attributes say
}
