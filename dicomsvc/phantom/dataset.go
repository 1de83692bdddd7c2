package phantom

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"math/big"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/suyashkumar/dicom"
	"github.com/suyashkumar/dicom/pkg/tag"
	"github.com/suyashkumar/dicom/pkg/uid"
)

// attributes is a data set. A value is a string, an int (binary VRs only), a nested attributes (a
// sequence of one item), a slice of one of these, a float64 (FD), bytes or pixels.
type attributes map[tag.Tag]any

// pixels is native Pixel Data of even length.
type pixels struct {
	vr   string
	data []byte
}

func (a attributes) add(more attributes) { maps.Copy(a, more) }

func (a attributes) write(w io.Writer) error {
	elements, err := a.elements()
	if err != nil {
		return err
	}
	return dicom.Write(w, dicom.Dataset{Elements: elements})
}

// elements converts the data set to the library's form. It sorts the elements by tag, because the
// library writes them in the order given.
func (a attributes) elements() ([]*dicom.Element, error) {
	var out []*dicom.Element
	for _, t := range slices.SortedFunc(maps.Keys(a), tag.Tag.Compare) {
		e, err := element(t, a[t])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", tag.DebugString(t), err)
		}
		out = append(out, e)
	}
	return out, nil
}

func element(t tag.Tag, value any) (*dicom.Element, error) {
	switch v := value.(type) {
	case string:
		value = []string{v}
	case int:
		value = []int{v}
	case float64:
		value = []float64{v}
	case attributes:
		return element(t, []attributes{v})
	case []attributes:
		items := make([][]*dicom.Element, len(v))
		for i, item := range v {
			var err error
			if items[i], err = item.elements(); err != nil {
				return nil, err
			}
		}
		value = items
	case pixels:
		// Unprocessed pixel data is copied as it is. Parsed frames are written sample by sample.
		e, err := dicom.NewElement(t, dicom.PixelDataInfo{IntentionallyUnprocessed: true, UnprocessedValueData: v.data})
		if err == nil {
			e.RawValueRepresentation = v.vr
		}
		return e, err
	}
	return dicom.NewElement(t, value)
}

// newUID derives a UID from a name, by way of a version 8 UUID (PS3.5 B.2).
func newUID(name string) string {
	sum := sha256.Sum256([]byte("osteon phantom " + name))
	sum[6], sum[8] = sum[6]&0x0f|0x80, sum[8]&0x3f|0x80
	return "2.25." + new(big.Int).SetBytes(sum[:16]).String()
}

func (s study) uid() string  { return newUID(s.folder) }
func (s series) uid() string { return newUID(fmt.Sprint(s.study.folder, "/", s.number)) }

func (s series) instanceUID(number int) string {
	return newUID(fmt.Sprint(s.study.folder, "/", s.number, "/", number))
}

// random returns the source of one instance's noise.
func (s series) random(number int) *rand.Rand {
	sum := sha256.Sum256([]byte(s.instanceUID(number)))
	return rand.New(rand.NewPCG(binary.LittleEndian.Uint64(sum[:]), binary.LittleEndian.Uint64(sum[8:])))
}

// common returns the file meta information and the modules that all SOP classes here share.
func (s series) common(number int) attributes {
	st, p, instance := s.study, s.study.patient, s.instanceUID(number)
	return attributes{
		tag.FileMetaInformationVersion: []byte{0, 1},
		tag.MediaStorageSOPClassUID:    s.class,
		tag.MediaStorageSOPInstanceUID: instance,
		tag.TransferSyntaxUID:          uid.ExplicitVRLittleEndian,
		tag.ImplementationClassUID:     newUID("implementation"),
		tag.ImplementationVersionName:  "OSTEON_PHANTOM",

		tag.PatientName:       p.name,
		tag.PatientID:         p.id,
		tag.IssuerOfPatientID: p.hospital.issuer,
		tag.PatientBirthDate:  p.birth,
		tag.PatientSex:        p.sex,

		tag.StudyInstanceUID:       st.uid(),
		tag.StudyID:                st.accession,
		tag.AccessionNumber:        st.accession,
		tag.StudyDate:              st.date,
		tag.StudyTime:              st.time,
		tag.StudyDescription:       st.description,
		tag.ReferringPhysicianName: "TEST^REFERRER",

		tag.SeriesInstanceUID: s.uid(),
		tag.SeriesNumber:      strconv.Itoa(s.number),
		tag.SeriesDate:        st.date,
		tag.SeriesTime:        st.time,
		tag.SeriesDescription: s.description,
		tag.Modality:          s.modality,

		tag.InstitutionName:       p.hospital.name,
		tag.Manufacturer:          "Osteon",
		tag.ManufacturerModelName: "Phantom generator",

		tag.SOPClassUID:    s.class,
		tag.SOPInstanceUID: instance,
		tag.InstanceNumber: strconv.Itoa(number),
		tag.ContentDate:    st.date,
		tag.ContentTime:    st.time,
	}
}

// greyImage returns the Image Pixel module for frames of 8 or 12 unsigned bits. It clips values
// that are out of range.
func greyImage(bits int, frames ...*picture) attributes {
	allocated, px := 8, pixels{vr: "OB"}
	if bits > 8 {
		allocated, px.vr = 16, "OW"
	}
	px.data = make([]byte, 0, len(frames)*len(frames[0].values)*allocated/8)
	for _, frame := range frames {
		for _, value := range frame.values {
			v := min(max(int(value+0.5), 0), 1<<bits-1)
			px.data = append(px.data, byte(v))
			if bits > 8 {
				px.data = append(px.data, byte(v>>8))
			}
		}
	}
	return attributes{
		tag.SamplesPerPixel:           1,
		tag.PhotometricInterpretation: "MONOCHROME2",
		tag.Rows:                      frames[0].rows,
		tag.Columns:                   frames[0].columns,
		tag.BitsAllocated:             allocated,
		tag.BitsStored:                bits,
		tag.HighBit:                   bits - 1,
		tag.PixelRepresentation:       0,
		tag.BurnedInAnnotation:        "NO",
		tag.LossyImageCompression:     "00",
		tag.ImageComments:             "Computed phantom, not for diagnosis",
		tag.PixelData:                 px,
	}
}

// decimals formats numbers as Decimal Strings, which hold at most 16 characters.
func decimals(values ...float64) []string {
	out := make([]string, len(values))
	for i, v := range values {
		out[i] = strconv.FormatFloat(v, 'g', 8, 64)
	}
	return out
}

func code(value, scheme, meaning string) attributes {
	return attributes{tag.CodeValue: value, tag.CodingSchemeDesignator: scheme, tag.CodeMeaning: meaning}
}
