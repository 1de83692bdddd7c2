package phantom

import "github.com/suyashkumar/dicom/pkg/tag"

const basicTextSRClass = "1.2.840.10008.5.1.4.1.1.88.11"

// report returns a Basic Text SR about the head CT. It cites the slice with the given number.
func report(st study, slice int) Object {
	ct := ctSlices(st)
	image := attributes{tag.ReferencedSOPClassUID: ct.class, tag.ReferencedSOPInstanceUID: ct.instanceUID(slice)}
	text := func(name attributes, value string) attributes {
		return attributes{
			tag.RelationshipType: "CONTAINS", tag.ValueType: "TEXT", tag.ConceptNameCodeSequence: name, tag.TextValue: value,
		}
	}
	return series{st, 2, basicTextSRClass, "SR", "Report"}.object(1, func(a attributes) {
		a.add(attributes{
			tag.ReferencedPerformedProcedureStepSequence: []attributes{},
			tag.PerformedProcedureCodeSequence:           []attributes{},
			tag.CompletionFlag:                           "COMPLETE",
			tag.VerificationFlag:                         "UNVERIFIED",
			tag.CurrentRequestedProcedureEvidenceSequence: attributes{
				tag.StudyInstanceUID:         st.uid(),
				tag.ReferencedSeriesSequence: attributes{tag.SeriesInstanceUID: ct.uid(), tag.ReferencedSOPSequence: image},
			},
			tag.ValueType:               "CONTAINER",
			tag.ConceptNameCodeSequence: code("18748-4", "LN", "Diagnostic Imaging Report"),
			tag.ContinuityOfContent:     "SEPARATE",
			tag.ContentSequence: []attributes{
				text(code("121060", "DCM", "History"), "Sudden weakness of the right arm. This is a fictional report on a computed phantom."),
				text(code("121071", "DCM", "Finding"), "There is a dense lesion of 30 x 18 mm in the left basal ganglia, with a rim of oedema. "+
					"The midline is not shifted. The ventricles are normal in size. The skull is intact."),
				text(code("121073", "DCM", "Impression"), "Acute haemorrhage in the left basal ganglia, new since the earlier CT."),
				{
					tag.RelationshipType:        "CONTAINS",
					tag.ValueType:               "IMAGE",
					tag.ConceptNameCodeSequence: code("121080", "DCM", "Best illustration of finding"),
					tag.ReferencedSOPSequence:   image,
				},
			},
		})
	})
}
