package deid

import "osteon/dicomsvc/dicom"

// row is a row of table E.1-1: the basic profile's action code, and the options that keep (K) or
// clean (C) the attribute.
type row struct {
	basic       string
	keep, clean optionSet
}

// treatment is what happens to an element.
type treatment uint8

const (
	kept     treatment = iota // the items of a sequence are still cleaned
	removed                   // X
	emptied                   // Z
	dummied                   // D
	mapped                    // U
	shifted                   // a date moves, and its time of day stays
	hashed                    // text becomes a keyed token, so that equal values stay equal
	replaced                  // by the value of an exception
)

// place says where in an object a data set lies.
type place struct {
	class    string // the object's SOP class
	animal   bool   // the patient has a species
	depth    int
	sequence dicom.Tag // the sequence that holds the data set
	// dummy is set inside a sequence that names a person or an institution, often by a code.
	dummy bool
	// vendor is set inside a sequence that stays because safePrivate lists it.
	vendor bool
}

// treatmentOf decides about a public attribute.
func (c *Cleaner) treatmentOf(tag dicom.Tag, vr dicom.VR, at place) treatment {
	if isOverlay(tag) && tag.Element() == dicom.OverlayComments.Element() {
		return removed
	} else if isOverlay(tag) {
		tag = dicom.OverlayData // an overlay without its data is not valid
	}
	if e, ok := c.exceptions[attribute{tag: tag}]; ok {
		return e.Action.treatment()
	}
	if tag.Group() < 8 || tag.Group()&0xFF00 == 0x5000 || tag == dicom.OverlayData || tag.IsGroupLength() {
		return removed
	}
	if at.vendor && tag.Group() == dicom.PixelData.Group() {
		return removed // no mask covers these pixels
	}
	r, listed := table[tag]
	if !listed {
		r, listed = beyondTable[tag]
	}
	if !listed {
		if at.dummy && vr.IsText() {
			return dummied
		}
		r = rowByVR(tag, vr)
	}
	timed := vr == dicom.DA || vr == dicom.DT
	switch {
	case r.clean&c.options&optShiftedDates != 0 && timed:
		return shifted // also a device's dates, from which the offset could be guessed
	case r.keep&c.options != 0:
		return kept
	case r.clean&c.options&optShiftedDates != 0 && (vr == dicom.TM || tag == dicom.TimezoneOffsetFromUTC):
		return kept
	case r.clean&c.options&optDevice != 0:
		return hashed // the names of devices on the network
	}
	return basicTreatment(tag, vr, r.basic, at)
}

// basicTreatment resolves an action code. Where the code depends on the attribute's type in the
// IOD, it takes the action that is valid for every type.
func basicTreatment(tag dicom.Tag, vr dicom.VR, code string, at place) treatment {
	switch {
	case code == "K", code == "X/Z/U*":
		return kept
	case code == "X":
		return removedUnlessRequired(tag, at)
	case code == "H":
		return hashed
	case tag == dicom.ReferencedStudySequence && at.depth == 0:
		return removed // Type 3 here, where it may not be empty
	case tag == dicom.WaveformAnnotationSequence:
		return removed // it is all that its module holds, and dummy findings would mislead
	case vr == dicom.UI:
		return mapped
	case tag == dicom.PatientName, tag == dicom.StudyDate:
		return dummied // viewers list studies by these
	case code == "Z", code == "X/Z":
		return emptied
	}
	return dummied
}

// removedUnlessRequired handles the action X. The table gives it to a few attributes that some IODs
// require; those stay, without their values.
func removedUnlessRequired(tag dicom.Tag, at place) treatment {
	switch {
	case tag == dicom.PresentationCreationDate, tag == dicom.PresentationCreationTime,
		tag == dicom.ClinicalTrialProtocolEthicsCommitteeApprovalNumber,
		tag == dicom.RadiopharmaceuticalStartDateTime && under(at.class, "130"):
		return dummied
	case tag == dicom.RequestedProcedureID && at.sequence == dicom.ReferencedRequestSequence,
		(tag == dicom.ResponsiblePerson || tag == dicom.ResponsibleOrganization) && at.animal:
		return emptied
	}
	return removed
}

func (a Action) treatment() treatment {
	switch a {
	case Keep:
		return kept
	case Empty:
		return emptied
	case Replace:
		return replaced
	}
	return removed
}

// rowByVR makes a row for an attribute that no table lists.
func rowByVR(tag dicom.Tag, vr dicom.VR) row {
	switch vr {
	case dicom.UI:
		return row{basic: "U", keep: optUIDs}
	case dicom.DA, dicom.DT, dicom.TM:
		return row{basic: "D", keep: optFullDates, clean: optShiftedDates}
	case dicom.PN, dicom.AE, dicom.ST, dicom.LT, dicom.UT:
		return row{basic: "D"}
	case dicom.UR: // addresses hold host names and original UIDs
		return row{basic: "X"}
	case dicom.UN:
		if tag.Keyword() == "" {
			return row{basic: "X"}
		}
	}
	return row{basic: "K"}
}

// beyondTable lists the attributes that table E.1-1 lacks and for which rowByVR would be wrong.
// The code H, which is not the standard's, stands for a keyed token.
var beyondTable = func() map[dicom.Tag]row {
	rows := map[dicom.Tag]row{
		dicom.TrackingID:                                {basic: "H"},
		dicom.HL7InstanceIdentifier:                     {basic: "H"},
		dicom.IssuerOfAccessionNumberSequence:           {basic: "X"},
		dicom.IssuerOfPatientIDQualifiersSequence:       {basic: "X"},
		dicom.PatientBirthDateInAlternativeCalendar:     {basic: "X"},
		dicom.PatientDeathDateInAlternativeCalendar:     {basic: "X"},
		dicom.PatientAlternativeCalendar:                {basic: "X"},
		dicom.ResponsiblePersonRole:                     {basic: "X"},
		dicom.StorageMediaFileSetID:                     {basic: "X"},
		dicom.EncryptedAttributesSequence:               {basic: "X"},
		dicom.PrivateDataElementCharacteristicsSequence: {basic: "X"},
	}
	for _, tag := range []dicom.Tag{
		// UIDs that name a kind of thing.
		dicom.SOPClassUID, dicom.RelatedGeneralSOPClassUID, dicom.OriginalSpecializedSOPClassUID, dicom.SOPClassesInStudy,
		dicom.ReferencedSOPClassUID, dicom.SOPClassesSupported, dicom.PertinentSOPClassesInStudy, dicom.PertinentSOPClassesInSeries,
		dicom.StoredInstanceTransferSyntaxUID, dicom.AvailableTransferSyntaxUID, dicom.FlowTransferSyntaxUID,
		dicom.CodingSchemeUID, dicom.ContextUID, dicom.MappingResourceUID,
		// Text that programs read, or that describes a coding scheme or a material.
		dicom.URNCodeValue, dicom.CodingSchemeURL, dicom.CodingSchemeExternalID, dicom.CodingSchemeName, dicom.ImageDisplayFormat,
		dicom.ConceptualVolumeCombinationExpression, dicom.FractionPattern, dicom.IntendedStartDayOfWeek,
		dicom.GridAbsorbingMaterial, dicom.GridSpacingMaterial, dicom.DetectorMode, dicom.MetaboliteMapDescription,
	} {
		rows[tag] = row{basic: "K"}
	}
	return rows
}()

func isOverlay(tag dicom.Tag) bool { return tag.Group()&0xFF01 == 0x6000 }

// holdsContent reports whether a sequence with the action D is the content of a report or of a
// presentation state. Its codes, numbers and references stay; its names and free text do not.
func holdsContent(tag dicom.Tag) bool {
	return tag == dicom.ContentSequence || tag == dicom.GraphicAnnotationSequence
}
