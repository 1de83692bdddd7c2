package dicomtest

import (
	"crypto/sha256"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
)

const (
	storage  = "1.2.840.10008.5.1.4.1.1."
	explicit = dicom.ExplicitVRLittleEndian
)

// object describes one generated file.
type object struct {
	name, syntax     string
	study            study
	series, instance int
	size             int // rows and columns, where the kind of object leaves them open
	// fill adds the modules of the SOP class. It returns the frames if the syntax encapsulates them.
	fill func(t testing.TB, o object, d *dicom.Dataset) [][]byte
}

// study identifies a study and its patient. Each study has a date of its own.
type study struct{ patientName, patientID, date string }

var (
	epiStudy   = study{"Phantom^Echo", "PH-EPI", "20240918"}
	brainStudy = study{"Phantom^Brain", "PH-BRAIN", "20240316"}
	segStudy   = study{"Phantom^Liver", "PH-SEG", "20240417"}
)

var objects = []object{
	{"ct-htj2k.dcm", dicom.HTJ2KLossless, study{"Phantom^Throughput", "PH-HT", "20240101"}, 1, 1, 512, ct},
	{"ct-jpeg2000.dcm", dicom.JPEG2000, study{"Phantom^Tomo", "PH-CT", "20240826"}, 1, 1, 512, ct},
	{"ct-small.dcm", explicit, study{"Phantom^Tomo", "PH-CT", "20240119"}, 1, 1, 128, ct},
	{"dx.dcm", explicit, study{"Phantom^Ray", "PH-DX", "20240125"}, 1, 1, 0, dx},
	{"mr-bigendian.dcm", dicom.ExplicitVRBigEndian, study{"", "", "20240812"}, 1, 1, 256, mr},
	{"mr-brain-002.dcm", explicit, brainStudy, 2, 2, 256, mr},
	{"mr-brain-003.dcm", explicit, brainStudy, 2, 3, 256, mr},
	{"mr-brain-004.dcm", explicit, brainStudy, 2, 4, 256, mr},
	{"mr-epi-001.dcm", explicit, epiStudy, 4, 1, 64, mr},
	{"mr-epi-002.dcm", explicit, epiStudy, 4, 2, 64, mr},
	{"mr-epi-003.dcm", explicit, epiStudy, 4, 3, 64, mr},
	{"mr-epi-004.dcm", explicit, epiStudy, 4, 4, 64, mr},
	{"mr-epi-005.dcm", explicit, epiStudy, 4, 5, 64, mr},
	{"mr-epi-006.dcm", explicit, epiStudy, 4, 6, 64, mr},
	{"mr-implicit.dcm", dicom.ImplicitVRLittleEndian, study{"Phantom^Implicit", "PH-IMPLICIT", "20240201"}, 1, 1, 256, mr},
	{"mr-rle.dcm", dicom.RLELossless, study{"Phantom^Runs", "PH-RLE", "20240827"}, 1, 1, 64, mr},
	{"sc-deflated.dcm", dicom.DeflatedExplicitVRLittleEndian, study{"Phantom^Deflated", "", "20240501"}, 1, 1, 512, capture},
	{"sc-japanese.dcm", explicit, study{"", "PH-JP", "20240502"}, 1, 1, 32, japanese},
	{"seg-deflated-frames.dcm", dicom.DeflatedImageFrame, segStudy, 2, 1, 512, segmentation},
	{"seg-liver.dcm", explicit, segStudy, 1, 1, 512, segmentation},
	{"sr-basic.dcm", explicit, study{"Phantom^Report", "PH-SR", "20240530"}, 1, 1, 0, report},
	{"us-multiframe-jpeg.dcm", dicom.JPEGBaseline8Bit, study{"Phantom^Sono", "PH-US", "20241217"}, 1, 1, 0, ultrasound},
}

// uid derives a UID under the root 2.25 from its arguments.
func uid(parts ...string) string {
	sum := sha256.Sum256([]byte("osteon test object/" + strings.Join(parts, "/")))
	return "2.25." + new(big.Int).SetBytes(sum[:16]).String()
}

// text holds text attributes. A backslash separates the values of one attribute.
type text map[dicom.Tag]string

func (values text) into(d *dicom.Dataset) *dicom.Dataset {
	for tag, v := range values {
		d.SetStrings(tag, strings.Split(v, `\`)...)
	}
	return d
}

func (values text) item() *dicom.Dataset { return values.into(&dicom.Dataset{}) }

func sequence(d *dicom.Dataset, tag dicom.Tag, items ...*dicom.Dataset) *dicom.Dataset {
	d.Set(dicom.Element{Tag: tag, VR: dicom.SQ, Items: items})
	return d
}

func code(value, scheme, meaning string) *dicom.Dataset {
	return text{dicom.CodeValue: value, dicom.CodingSchemeDesignator: scheme, dicom.CodeMeaning: meaning}.item()
}

// header returns the patient, study, series and equipment attributes that all objects have.
func (o object) header() *dicom.Dataset {
	s := o.study
	return text{
		dicom.SpecificCharacterSet: "ISO_IR 100", dicom.SOPInstanceUID: uid(o.name),
		dicom.PatientName: s.patientName, dicom.PatientID: s.patientID, dicom.PatientBirthDate: "19700101", dicom.PatientSex: "O",
		dicom.StudyInstanceUID: uid(s.date), dicom.StudyDate: s.date, dicom.StudyTime: "101500", dicom.StudyID: s.date[4:],
		dicom.AccessionNumber: "A" + s.date, dicom.ReferringPhysicianName: "", dicom.StudyDescription: "Generated phantom",
		dicom.SeriesInstanceUID: uid(s.date, strconv.Itoa(o.series)), dicom.SeriesNumber: strconv.Itoa(o.series),
		dicom.SeriesDescription: "Series " + strconv.Itoa(o.series), dicom.InstanceNumber: strconv.Itoa(o.instance),
		dicom.ContentDate: s.date, dicom.ContentTime: "102000",
		dicom.Manufacturer: "Osteon", dicom.InstitutionName: "Example Hospital",
	}.item()
}

// slice adds what CT and MR images share: the position in the patient and signed 16-bit pixels.
func slice(o object, d *dicom.Dataset) [][]byte {
	text{
		dicom.FrameOfReferenceUID: uid(o.study.date, "frame of reference"), dicom.PositionReferenceIndicator: "",
		dicom.SeriesDate: o.study.date, dicom.SeriesTime: "101800", dicom.AcquisitionDate: o.study.date, dicom.AcquisitionTime: "101900",
		dicom.PatientPosition: "HFS", dicom.BodyPartExamined: "HEAD", dicom.SliceThickness: "5", dicom.PixelSpacing: `1\1`,
		dicom.ImageOrientationPatient: `1\0\0\0\1\0`, dicom.ImagePositionPatient: `0\0\` + strconv.Itoa(5*o.instance),
	}.into(d)
	describePixels(d, o.size, o.size, 16, "MONOCHROME2")
	d.SetInt(dicom.PixelRepresentation, 1)
	switch o.syntax {
	case dicom.JPEG2000Lossless, dicom.JPEG2000, dicom.HTJ2KLossless:
		return [][]byte{uniformJPEG2000(o.size, o.syntax == dicom.HTJ2KLossless)}
	case dicom.RLELossless:
		return [][]byte{runLengths(words(o.size, o.instance))}
	}
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OW, Value: words(o.size, o.instance)})
	return nil
}

func ct(_ testing.TB, o object, d *dicom.Dataset) [][]byte {
	text{
		dicom.SOPClassUID: storage + "2", dicom.Modality: "CT", dicom.ImageType: `ORIGINAL\PRIMARY\AXIAL`,
		dicom.KVP: "120", dicom.AcquisitionNumber: "1", dicom.RescaleIntercept: "-1024", dicom.RescaleSlope: "1",
		dicom.WindowCenter: "40", dicom.WindowWidth: "400",
	}.into(d)
	d.Set(dicom.Element{Tag: dicom.NewTag(0x0009, 0x0010), VR: dicom.LO, Value: []byte("OSTEON PHANTOM")})
	d.Set(dicom.Element{Tag: dicom.NewTag(0x0009, 0x1001), VR: dicom.LO, Value: []byte("private text")})
	return slice(o, d)
}

func mr(_ testing.TB, o object, d *dicom.Dataset) [][]byte {
	text{
		dicom.SOPClassUID: storage + "4", dicom.Modality: "MR", dicom.ImageType: `ORIGINAL\PRIMARY\OTHER`,
		dicom.ScanningSequence: "SE", dicom.SequenceVariant: "NONE", dicom.ScanOptions: "", dicom.MRAcquisitionType: "2D",
		dicom.RepetitionTime: "2000", dicom.EchoTime: "30", dicom.EchoTrainLength: "1",
		dicom.ImagingFrequency: "63.87", dicom.ImagedNucleus: "1H", dicom.MagneticFieldStrength: "1.5", dicom.FlipAngle: "90",
		dicom.NumberOfAverages: "1", dicom.EchoNumbers: "1", dicom.SpacingBetweenSlices: "5", dicom.PixelBandwidth: "250",
		dicom.PercentSampling: "100", dicom.PercentPhaseFieldOfView: "100", dicom.ReceiveCoilName: "HEAD", dicom.SAR: "0.1",
		dicom.SequenceName: "se2d", dicom.ProtocolName: "Phantom", dicom.AcquisitionNumber: "1", dicom.StationName: "MR01",
		dicom.ManufacturerModelName: "Phantom generator", dicom.DeviceSerialNumber: "1", dicom.SoftwareVersions: "1",
		dicom.PatientAge: "054Y", dicom.PatientWeight: "70", dicom.SliceLocation: strconv.Itoa(5 * o.instance),
		dicom.WindowCenter: "1000", dicom.WindowWidth: "2000",
	}.into(d)
	return slice(o, d)
}

func dx(t testing.TB, o object, d *dicom.Dataset) [][]byte {
	const rows, columns = 170, 211
	text{
		dicom.SOPClassUID: storage + "1.1", dicom.Modality: "DX", dicom.ImageType: `ORIGINAL\PRIMARY`,
		dicom.PresentationIntentType: "FOR PRESENTATION", dicom.ImageLaterality: "U", dicom.PatientOrientation: `L\F`,
		dicom.PixelIntensityRelationship: "LIN", dicom.RescaleIntercept: "0", dicom.RescaleSlope: "1", dicom.RescaleType: "US",
		dicom.PresentationLUTShape: "INVERSE", dicom.LossyImageCompression: "00", dicom.BurnedInAnnotation: "NO",
		dicom.WindowCenter: "128", dicom.WindowWidth: "256", dicom.DetectorType: "DIRECT", dicom.ImagerPixelSpacing: `1\1`,
	}.into(d)
	d.SetInt(dicom.PixelIntensityRelationshipSign, 1)
	sequence(d, dicom.AnatomicRegionSequence, code("69536005", "SCT", "Head"))
	sequence(d, dicom.AcquisitionContextSequence)
	describePixels(d, rows, columns, 8, "MONOCHROME1")
	if o.syntax == dicom.JPEGBaseline8Bit {
		d.SetStrings(dicom.LossyImageCompression, "01")
		return [][]byte{grayJPEG(t, rows, columns)}
	}
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: grays(rows, columns)})
	return nil
}

func capture(_ testing.TB, o object, d *dicom.Dataset) [][]byte {
	text{
		dicom.SOPClassUID: storage + "7", dicom.Modality: "OT", dicom.ConversionType: "SYN",
		dicom.PatientOrientation: "", dicom.BodyPartExamined: "HEAD",
	}.into(d)
	describePixels(d, o.size, o.size, 8, "MONOCHROME2")
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: grays(o.size, o.size)})
	return nil
}

// japanese carries the name ﾔﾏﾀﾞ^ﾀﾛｳ=山田^太郎=やまだ^たろう, encoded as in PS3.5 H.3.2.
func japanese(t testing.TB, o object, d *dicom.Dataset) [][]byte {
	const name = "\xd4\xcf\xc0\xde^\xc0\xdb\xb3=\x1b$B;3ED\x1b(J^\x1b$BB@O:\x1b(J=\x1b$B$d$^$@\x1b(J^\x1b$B$?$m$&\x1b(J"
	capture(t, o, d)
	d.Set(dicom.Element{Tag: dicom.SpecificCharacterSet, VR: dicom.CS, Value: []byte(`ISO 2022 IR 13\ISO 2022 IR 87`)})
	d.Set(dicom.Element{Tag: dicom.PatientName, VR: dicom.PN, Value: []byte(name)})
	return nil
}

func segmentation(t testing.TB, o object, d *dicom.Dataset) [][]byte {
	const count = 3
	text{
		dicom.SOPClassUID: storage + "66.4", dicom.Modality: "SEG", dicom.ImageType: `DERIVED\PRIMARY`,
		dicom.SegmentationType: "BINARY", dicom.ContentLabel: "LIVER", dicom.LossyImageCompression: "00",
		dicom.NumberOfFrames: strconv.Itoa(count), dicom.FrameOfReferenceUID: uid(o.study.date, "frame of reference"),
	}.into(d)
	segment := text{dicom.SegmentLabel: "Liver", dicom.SegmentAlgorithmType: "MANUAL"}.item()
	segment.SetInt(dicom.SegmentNumber, 1)
	sequence(d, dicom.SegmentSequence, segment)
	orientation := text{dicom.ImageOrientationPatient: `1\0\0\0\1\0`}.item()
	sequence(d, dicom.SharedFunctionalGroupsSequence, sequence(&dicom.Dataset{}, dicom.PlaneOrientationSequence, orientation))
	describePixels(d, o.size, o.size, 1, "MONOCHROME2")
	var groups []*dicom.Dataset
	var native []byte
	var fragments [][]byte
	for i := range count {
		position := text{dicom.ImagePositionPatient: `0\0\` + strconv.Itoa(5*i)}.item()
		groups = append(groups, sequence(&dicom.Dataset{}, dicom.PlanePositionSequence, position))
		if frame := mask(o.size, i); o.syntax == dicom.DeflatedImageFrame {
			fragments = append(fragments, deflate(t, frame))
		} else {
			native = append(native, frame...)
		}
	}
	sequence(d, dicom.PerFrameFunctionalGroupsSequence, groups...)
	if native != nil {
		d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: native})
	}
	return fragments
}

func report(_ testing.TB, _ object, d *dicom.Dataset) [][]byte {
	text{
		dicom.SOPClassUID: storage + "88.11", dicom.Modality: "SR", dicom.ValueType: "CONTAINER",
		dicom.ContinuityOfContent: "SEPARATE", dicom.CompletionFlag: "COMPLETE", dicom.VerificationFlag: "UNVERIFIED",
	}.into(d)
	sequence(d, dicom.ReferencedPerformedProcedureStepSequence)
	sequence(d, dicom.PerformedProcedureCodeSequence)
	sequence(d, dicom.ConceptNameCodeSequence, code("18748-4", "LN", "Diagnostic Imaging Report"))
	paragraph := func(concept *dicom.Dataset, words string) *dicom.Dataset {
		item := text{dicom.RelationshipType: "CONTAINS", dicom.ValueType: "TEXT", dicom.TextValue: words}.item()
		return sequence(item, dicom.ConceptNameCodeSequence, concept)
	}
	sequence(d, dicom.ContentSequence,
		paragraph(code("121071", "DCM", "Finding"), "The phantom has an oval shell and one round insert."),
		paragraph(code("121073", "DCM", "Impression"), "Normal phantom."))
	return nil
}

func ultrasound(t testing.TB, o object, d *dicom.Dataset) [][]byte {
	const rows, columns, count = 288, 384, 10
	text{
		dicom.SOPClassUID: storage + "3.1", dicom.Modality: "US", dicom.ImageType: `ORIGINAL\PRIMARY`,
		dicom.PatientOrientation: "", dicom.BodyPartExamined: "HEART", dicom.NumberOfFrames: strconv.Itoa(count),
		dicom.FrameTime: "40", dicom.LossyImageCompression: "01",
	}.into(d)
	d.Set(dicom.Element{Tag: dicom.FrameIncrementPointer, VR: dicom.AT, Value: []byte{0x18, 0x00, 0x63, 0x10}}) // Frame Time
	describePixels(d, rows, columns, 8, "YBR_FULL_422")
	d.SetInt(dicom.SamplesPerPixel, 3)
	d.SetInt(dicom.PlanarConfiguration, 0)
	// A private block just before the pixels, as some scanners write it.
	d.Set(dicom.Element{Tag: dicom.NewTag(0x7FDF, 0x0010), VR: dicom.LO, Value: []byte("OSTEON PHANTOM")})
	var frames [][]byte
	for i := range count {
		frames = append(frames, colourJPEG(t, rows, columns, i))
	}
	if dicom.SyntaxOf(o.syntax).Video {
		return [][]byte{slices.Concat(frames...)}
	}
	return frames
}
