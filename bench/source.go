package bench

import (
	"crypto/sha256"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"osteon/dicomsvc/dicom"
)

// Profile is a kind of study: what a modality sends.
type Profile struct {
	Name     string
	Modality string // (0008,0060)
	SOPClass string
	// Rows, Columns and Frames are of one instance; samples take SampleBits / 8 bytes.
	Rows, Columns, Frames int
	SampleBits, Stored    int
	// Instances and Series are of one study.
	Instances, Series int
}

// PixelBytes is the size of the pixel data of one instance.
func (p Profile) PixelBytes() int64 {
	return int64(p.Rows) * int64(p.Columns) * int64(p.Frames) * int64(p.SampleBits/8)
}

// Profiles are the studies of a hospital, by name. Sizes are those of common devices, uncompressed; "small" is a
// presentation state or a report, "tiny" hardly more than a header: it fills catalogs fast.
// The pixels compress like those of real images, except in "noise", which is a CT of random bits.
var Profiles = map[string]Profile{
	"ct":    {"ct", "CT", "1.2.840.10008.5.1.4.1.1.2", 512, 512, 1, 16, 12, 200, 2},
	"mr":    {"mr", "MR", "1.2.840.10008.5.1.4.1.1.4", 320, 320, 1, 16, 12, 240, 6},
	"cr":    {"cr", "CR", "1.2.840.10008.5.1.4.1.1.1", 2328, 2928, 1, 16, 10, 2, 1},
	"dx":    {"dx", "DX", "1.2.840.10008.5.1.4.1.1.1.1", 3056, 2544, 1, 16, 14, 3, 1},
	"us":    {"us", "US", "1.2.840.10008.5.1.4.1.1.3.1", 600, 800, 90, 8, 8, 30, 1},
	"dbt":   {"dbt", "MG", "1.2.840.10008.5.1.4.1.1.13.1.3", 3328, 2560, 60, 16, 10, 4, 1},
	"noise": {incompressible, "CT", "1.2.840.10008.5.1.4.1.1.2", 512, 512, 1, 16, 16, 200, 2},
	"small": {"small", "PR", "1.2.840.10008.5.1.4.1.1.7", 64, 64, 1, 16, 12, 20, 1},
	"tiny":  {"tiny", "OT", "1.2.840.10008.5.1.4.1.1.7", 8, 8, 1, 16, 12, 100, 2},
}

// Source has the instances of one sender: number n is always the same for one profile, or directory, and seed. It is safe
// for concurrent use.
type Source struct {
	Profile Profile // of a Directory it has a name only
	Seed    uint64
	root    string     // what its UIDs begin with
	files   *Directory // nil: instances are generated
	pixels  pixelWriter
	from    time.Time

	mu      sync.Mutex
	digests map[int][sha256.Size]byte // by number, of instances that were compared
	older   *Source                   // what legacy returns, once it was needed
}

// A pixelWriter generates pixel data. The same dice give the same bytes.
type pixelWriter interface {
	write(w io.Writer, size int64, dice *rand.Rand) (written int64, err error)
}

// NewSource returns a source of studies of the profile. Sources of different seeds share no UID and no patient, those of different profiles no UID.
func NewSource(p Profile, seed uint64) *Source {
	kind := fnv.New32a()
	io.WriteString(kind, p.Name)
	return &Source{Profile: p, Seed: seed, root: rootOf(kind.Sum32(), seed), pixels: newPixels(p, seed), from: time.Date(2015, 1, 1, 0, 0, 0, 0, time.UTC)}
}

// Instance is one object of a Source; its bytes are made, or read, when they are written.
type Instance struct {
	SOPClass, SOPInstanceUID, StudyInstanceUID, SeriesInstanceUID string
	PatientID, PatientName, AccessionNumber, StudyDate, Modality  string
	TransferSyntax                                                string
	Study                                                         int

	kind   int // index in the source's kinds
	source *Source
	number uint64
	head   []byte // of a generated one, the data set up to the value of its pixel data
	file   *file  // nil: it is generated
	size   int64  // of a file, once it was written
}

// TransferSyntax is how all generated instances are encoded.
const TransferSyntax = dicom.ExplicitVRLittleEndian

func rootOf(kind uint32, seed uint64) string { return fmt.Sprintf("2.25.%d.%d", kind, seed%1e15+1) }

// uid returns a UID that begins with what those of the source share.
func (s *Source) uid(parts ...int) string {
	b := []byte(s.root)
	for _, p := range parts {
		b = strconv.AppendInt(append(b, '.'), int64(p), 10)
	}
	return string(b)
}

// syllables make names that nobody has.
var syllables = [16]string{"BA", "CO", "DU", "FE", "GI", "HA", "JO", "KU", "LE", "MI", "NA", "PO", "RU", "SE", "TI", "VO"}

func name(n uint64) string {
	word := func(n uint64) string {
		return syllables[n&15] + syllables[n>>4&15] + syllables[n>>8&15]
	}
	return word(n*0x9E3779B97F4A7C15>>20) + "^" + word(n*0xC2B2AE3D27D4EB4F>>20)
}

// Instance returns the n-th instance, counted from 0; instances of a study follow each other.
func (s *Source) Instance(n int) *Instance {
	if s.files != nil {
		return s.files.instance(s, n)
	}
	p := s.Profile
	study := n / p.Instances
	series := n % p.Instances * p.Series / p.Instances
	patient := study / 3 // a patient comes back: priors
	at := s.from.Add(time.Duration(study) * 7 * time.Hour)
	in := &Instance{
		SOPClass: p.SOPClass, SOPInstanceUID: s.uid(study, series, n), StudyInstanceUID: s.uid(study), SeriesInstanceUID: s.uid(study, series),
		PatientID: fmt.Sprintf("B%d-%06d", s.Seed, patient), PatientName: name(s.Seed<<20 + uint64(patient)),
		AccessionNumber: fmt.Sprintf("%dA%07d", s.Seed, study), StudyDate: at.Format("20060102"), Modality: p.Modality, TransferSyntax: TransferSyntax, Study: study,
		source: s, number: uint64(n),
	}
	in.head = in.header(p, n%p.Instances+1, series+1, at)
	return in
}

// studies is how many whole studies the first stored instances are.
func (s *Source) studies(stored int) int {
	if s.files != nil {
		return s.files.whole(stored)
	}
	return stored / s.Profile.Instances
}

// span returns the number of a study's first instance, and how many the study has; with series those of its n-th series, counted round and
// round.
func (s *Source) span(study int, series bool, n int) (first, count int) {
	if s.files != nil {
		return s.files.span(study, series, n)
	}
	p := s.Profile
	if !series {
		return study * p.Instances, p.Instances
	}
	begin := func(series int) int { return (series*p.Instances + p.Series - 1) / p.Series } // as Instance deals them
	n %= p.Series
	return study*p.Instances + begin(n), begin(n+1) - begin(n)
}

// kinds are the SOP classes and transfer syntaxes of the instances.
func (s *Source) kinds() []kind {
	if s.files != nil {
		return s.files.kinds
	}
	return []kind{{s.Profile.SOPClass, TransferSyntax}}
}

// header encodes the data set without the value of its pixel data.
func (in *Instance) header(p Profile, number, series int, at time.Time) []byte {
	var d dicom.Dataset
	for _, a := range []struct {
		tag   dicom.Tag
		value string
	}{
		{dicom.ImageType, "ORIGINAL"}, {dicom.SOPClassUID, in.SOPClass}, {dicom.SOPInstanceUID, in.SOPInstanceUID},
		{dicom.StudyDate, in.StudyDate}, {dicom.SeriesDate, in.StudyDate}, {dicom.StudyTime, at.Format("150405")},
		{dicom.AccessionNumber, in.AccessionNumber}, {dicom.Modality, in.Modality}, {dicom.Manufacturer, "Osteon bench"},
		{dicom.StudyDescription, "Generated " + p.Name}, {dicom.SeriesDescription, "Series " + strconv.Itoa(series)},
		{dicom.PatientName, in.PatientName}, {dicom.PatientID, in.PatientID}, {dicom.PatientBirthDate, "19600101"}, {dicom.PatientSex, "O"},
		{dicom.StudyInstanceUID, in.StudyInstanceUID}, {dicom.SeriesInstanceUID, in.SeriesInstanceUID}, {dicom.StudyID, strconv.Itoa(in.Study)},
		{dicom.SeriesNumber, strconv.Itoa(series)}, {dicom.InstanceNumber, strconv.Itoa(number)},
		{dicom.PhotometricInterpretation, "MONOCHROME2"}, {dicom.WindowCenter, "1024"}, {dicom.WindowWidth, "2048"},
	} {
		d.SetStrings(a.tag, a.value)
	}
	for _, a := range []struct {
		tag   dicom.Tag
		value int
	}{
		{dicom.SamplesPerPixel, 1}, {dicom.Rows, p.Rows}, {dicom.Columns, p.Columns}, {dicom.BitsAllocated, p.SampleBits},
		{dicom.BitsStored, p.Stored}, {dicom.HighBit, p.Stored - 1}, {dicom.PixelRepresentation, 0},
	} {
		d.SetInt(a.tag, a.value)
	}
	if p.Frames > 1 {
		d.SetInt(dicom.NumberOfFrames, p.Frames)
	}
	b, err := d.Encode(nil, TransferSyntax)
	if err != nil {
		panic(err) // the data set is our own
	}
	return dicom.AppendElementHeader(b, true, false, dicom.PixelData, dicom.OW, uint32(p.PixelBytes()))
}

// Size is the length of the data set in bytes; of a file that is known once it was written.
func (in *Instance) Size() int64 {
	if in.file != nil {
		return in.size
	}
	return int64(len(in.head)) + in.source.Profile.PixelBytes()
}

// WriteTo writes the data set, without file meta information.
func (in *Instance) WriteTo(w io.Writer) (written int64, err error) {
	if in.file != nil {
		in.size, err = in.file.writeTo(w, in)
		return in.size, err
	}
	n, err := w.Write(in.head)
	if err != nil {
		return int64(n), err
	}
	written, err = in.source.pixels.write(w, in.source.Profile.PixelBytes(), rand.New(rand.NewPCG(in.source.Seed, in.number)))
	return int64(n) + written, err
}

// digestsMax bounds the digests that a Source remembers.
const digestsMax = 1 << 17

// digest is Instance(n).Digest(), computed once as a rule: else a client that compares much would measure itself.
func (s *Source) digest(n int) ([sha256.Size]byte, error) {
	s.mu.Lock()
	d, ok := s.digests[n]
	s.mu.Unlock()
	if ok {
		return d, nil
	}
	d, err := s.Instance(n).Digest()
	if err != nil {
		return d, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.digests == nil || len(s.digests) >= digestsMax {
		s.digests = map[int][sha256.Size]byte{}
	}
	s.digests[n] = d
	return d, nil
}

const implementationUID = "2.25.301"

// fileHead is what stands before the data set in a DICOM file (PS3.10 §7).
func (in *Instance) fileHead() []byte {
	return dicom.AppendMeta(nil, in.SOPClass, in.SOPInstanceUID, in.TransferSyntax, implementationUID, "OSTEON_BENCH", "")
}

// Digest is the SHA-256 of the data set. It fails when that is in a file that cannot be read.
func (in *Instance) Digest() (digest [sha256.Size]byte, err error) {
	h := sha256.New()
	_, err = in.WriteTo(h)
	h.Sum(digest[:0])
	return digest, err
}
