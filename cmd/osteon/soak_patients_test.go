//go:build full && long && linux

package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/dicom"
)

// The two hospitals and the old archive count their patients from 1, so their IDs collide.
var soakIssuers = []string{"NORTH", "SOUTH"}

const (
	soakOldIssuer = "OLD"
	soakCT        = "1.2.840.10008.5.1.4.1.1.2"
	// soakAlias is the name of an emergency patient until a message merges the record.
	soakAlias = "TRAUMA^ONE"
)

// A soakPerson is the truth about a patient. Twins share the family name and the birth date.
type soakPerson struct {
	id, issuer, family, given, birth string
	// married is set once a message with the new family name is under way, and renamed once a node
	// has acknowledged it.
	married, renamed atomic.Bool
	// mixedUp is set if a study of the twin has this person's ID.
	mixedUp atomic.Bool
	// messages keeps the messages about her in order, as a RIS does.
	messages sync.Mutex
}

func (p *soakPerson) name(married bool) string {
	if married {
		return "Wed" + strings.ToLower(p.family) + "^" + p.given
	}
	return p.family + "^" + p.given
}

// A soakStudy is a series of CT images, which follow from its number and the seed.
type soakStudy struct {
	seed         uint64
	number       int
	images, side int
	date         time.Time
	person       *soakPerson // whom the images show
	// sentID and sentName are what the scanner says. A careless one gives the twin's ID, and an
	// emergency has a temporary ID and an alias.
	sentID, sentName                 string
	careless, emergency, old, doomed bool

	acked            atomic.Int64 // the first images
	sites            sync.Map     // to which one was sent, also for the second time
	merged, reported atomic.Bool  // a node has acknowledged the message
	deleted          atomic.Bool
	mayBeDeleted     bool // an attempt has failed, and may have had an effect
	ended            time.Time

	// requests counts the requests for Storage Commitment, and asked is set once a node has accepted one.
	// answered is set after a report.
	requests        atomic.Int64
	asked, answered atomic.Bool
}

func (s *soakStudy) uid() string       { return fmt.Sprint("2.25.", 1_000_000+s.number) }
func (s *soakStudy) accession() string { return fmt.Sprint("A", s.number) }
func (s *soakStudy) finding() string   { return fmt.Sprintf("Finding number %d.", s.number) }

func (s *soakStudy) instanceUID(i int) string { return fmt.Sprint(s.uid(), ".1.", i) }

// isOrdered reports whether the study has an order and a report.
func (s *soakStudy) isOrdered() bool { return !s.careless && !s.emergency && !s.old && !s.doomed }

func (s *soakStudy) dataset(i int) *dicom.Dataset {
	birth := s.person.birth
	if s.emergency {
		birth = ""
	}
	d := dicom.ItemWith(dicom.SOPClassUID, soakCT, dicom.SOPInstanceUID, s.instanceUID(i),
		dicom.StudyDate, s.date.Format("20060102"), dicom.StudyTime, "101500", dicom.AccessionNumber, s.accession(),
		dicom.Modality, "CT", dicom.PatientName, s.sentName, dicom.PatientID, s.sentID,
		dicom.IssuerOfPatientID, s.person.issuer, dicom.PatientBirthDate, birth, dicom.PatientSex, "F",
		dicom.StudyInstanceUID, s.uid(), dicom.SeriesInstanceUID, s.uid()+".1",
		dicom.InstanceNumber, fmt.Sprint(i+1), dicom.PhotometricInterpretation, "MONOCHROME2")
	for tag, value := range map[dicom.Tag]int{
		dicom.Rows: s.side, dicom.Columns: s.side, dicom.SamplesPerPixel: 1, dicom.BitsAllocated: 16,
		dicom.BitsStored: 16, dicom.HighBit: 15, dicom.PixelRepresentation: 0,
	} {
		d.SetInt(tag, value)
	}
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OW, Value: s.pixels(i)})
	return d
}

func (s *soakStudy) pixels(i int) []byte {
	pixels := make([]byte, 2*s.side*s.side)
	rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, s.seed, s.number, i))).Read(pixels)
	return pixels
}

func (s *soakStudy) image(i int) instance {
	d := s.dataset(i)
	data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		panic(err) // the data set is our own
	}
	return instance{
		class: soakCT, syntax: dicom.ExplicitVRLittleEndian, data: data,
		uid: d.String(dicom.SOPInstanceUID), study: s.uid(), series: s.uid() + ".1",
	}
}

// errHarm marks an answer that no fault excuses.
var errHarm = errors.New("harm")

// errPart marks an answer that has ended as a part, or a refusal because nodes did not answer.
var errPart = errors.New("a part")

// errBothSides marks a success that lacks images of a study that a scanner has continued at another
// site. Only a cut explains that, because it is the stated limit of P16.
var errBothSides = errors.New("a study on both sides")

func (s *soakStudy) isOnSeveralSites() bool {
	n := 0
	for range s.sites.Range {
		n++
	}
	return n > 1
}

// checkPatient wants a description to be that of the person whom the study shows. With final, it
// also wants the effect of every acknowledged message.
func (s *soakStudy) checkPatient(id, name, birth string, final bool) error {
	p := s.person
	id = strings.TrimPrefix(id, "X"+p.issuer+"-") // a reader that is not of her hospital gets this prefix
	asSent := id == s.sentID && name == s.sentName
	ids, names := []string{p.id}, []string{p.name(false)}
	if p.married.Load() {
		names = append(names, p.name(true))
	}
	if s.careless {
		ids = append(ids, s.sentID)
	}
	isHers := slices.Contains(ids, id) && slices.Contains(names, name) && birth == p.birth
	if !asSent && !isHers {
		return fmt.Errorf("%w: wrong patient: study %d of %s %q shows %s %q %s", errHarm, s.number, p.id, p.name(false), id, name, birth)
	}
	switch asked := s.careless || p.mixedUp.Load(); {
	case !final || asked:
	case s.merged.Load() && id != p.id:
		return fmt.Errorf("study %d still has the ID %s after its merge into %s", s.number, id, p.id)
	case p.renamed.Load() && id == p.id && name != p.name(true):
		return fmt.Errorf("study %d has the name %q after a message gave %q", s.number, name, p.name(true))
	}
	return nil
}

// soakCorrected are the attributes that a correction of the patient may change or add.
var soakCorrected = []dicom.Tag{
	dicom.PatientID, dicom.PatientName, dicom.PatientBirthDate, dicom.OriginalAttributesSequence,
	dicom.InstanceCoercionDateTime,
}

// A soakReading checks the objects that a node returns for a study.
type soakReading struct {
	*soakStudy
	final  bool
	due    int // images that were acknowledged before the request
	got    map[int]bool
	report bool
}

func (s *soakStudy) reading(final bool) *soakReading {
	return &soakReading{soakStudy: s, final: final, due: int(s.acked.Load()), got: map[int]bool{}}
}

func (r *soakReading) take(data []byte) error {
	d, err := dicom.Decode(data, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return fmt.Errorf("%w: changed image in study %d: %v", errHarm, r.number, err)
	}
	err = r.checkPatient(d.String(dicom.PatientID), d.String(dicom.PatientName), d.String(dicom.PatientBirthDate), r.final)
	if err != nil {
		return err
	}
	if d.String(dicom.Modality) == "SR" {
		if r.report = bytes.Contains(data, []byte(r.finding())); !r.report {
			return fmt.Errorf("%w: wrong patient: study %d has another study's report", errHarm, r.number)
		}
		return nil
	}
	var i int
	if _, err := fmt.Sscanf(d.String(dicom.SOPInstanceUID), r.uid()+".1.%d", &i); err != nil || i >= r.images || r.got[i] {
		return fmt.Errorf("%w: study %d has the strange or repeated image %s", errHarm, r.number, d.String(dicom.SOPInstanceUID))
	}
	r.got[i] = true
	sent := r.dataset(i)
	if d.String(dicom.PatientID) != r.sentID || d.String(dicom.PatientName) != r.sentName {
		isPrefixed := strings.HasPrefix(d.String(dicom.PatientID), "X"+r.person.issuer+"-")
		isCorrected := func(e dicom.Element) bool {
			return slices.Contains(soakCorrected, e.Tag) || isPrefixed && e.Tag == dicom.IssuerOfPatientID
		}
		sent.Elements, d.Elements = slices.DeleteFunc(sent.Elements, isCorrected), slices.DeleteFunc(d.Elements, isCorrected)
		data, _ = d.Encode(nil, dicom.ExplicitVRLittleEndian) // a failure shows as a difference
	}
	if want, _ := sent.Encode(nil, dicom.ExplicitVRLittleEndian); !bytes.Equal(data, want) {
		return fmt.Errorf("%w: changed image %d of study %d:\n%.900q, want\n%.900q", errHarm, i, r.number, data, want)
	}
	return nil
}

// complete judges an answer that the node has called whole.
func (r *soakReading) complete() error {
	for i := range r.due {
		if !r.got[i] {
			cause := errHarm
			if r.isOnSeveralSites() && !r.final {
				cause = errBothSides
			}
			return fmt.Errorf("%w: lost image: study %d has %d of %d images, and lacks image %d", cause, r.number, len(r.got), r.due, i)
		}
	}
	if r.final && r.reported.Load() && !r.report && !r.person.mixedUp.Load() {
		return fmt.Errorf("study %d lacks its report", r.number)
	}
	return nil
}

// soakPatients makes the patients and their studies, and keeps them.
type soakPatients struct {
	seed uint64

	mu      sync.Mutex
	rng     *rand.Rand
	people  map[string][]*soakPerson // by issuer; the twin of person i is i^1
	studies []*soakStudy
	old     int
	// fresh has the studies that have ended, until every node must serve them.
	fresh, readable, large []*soakStudy
}

func newSoakPatients(seed uint64) *soakPatients {
	return &soakPatients{seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), people: map[string][]*soakPerson{}}
}

// draw returns a known patient or a new one, and her twin.
func (ps *soakPatients) draw(issuer string) (person, twin *soakPerson) {
	known := ps.people[issuer]
	if len(known) == 0 || ps.rng.IntN(4) == 0 {
		family := string(rune('A' + ps.rng.IntN(26)))
		for range 4 {
			family += string([]byte{"aeiou"[ps.rng.IntN(5)], "bdfgklmnprst"[ps.rng.IntN(12)]})
		}
		birth := time.Date(1930+ps.rng.IntN(80), 1, 2+ps.rng.IntN(360), 0, 0, 0, 0, time.UTC).Format("20060102")
		for _, given := range []string{"Maria", "Marta"} {
			known = append(known, &soakPerson{id: fmt.Sprint("P", len(known)+1), issuer: issuer, family: family, given: given, birth: birth})
		}
		ps.people[issuer] = known
	}
	i := len(known) - 1 - ps.rng.IntN(min(len(known), 200)) // patients come back soon
	return known[i], known[i^1]
}

func (ps *soakPatients) add(p *soakPerson, images int) *soakStudy {
	s := &soakStudy{
		seed: ps.seed, number: len(ps.studies), images: images, side: 32, date: time.Now(),
		person: p, sentID: p.id, sentName: p.name(false),
	}
	ps.studies = append(ps.studies, s)
	return s
}

func (ps *soakPatients) newOldStudy() *soakStudy {
	p, _ := ps.draw(soakOldIssuer)
	s := ps.add(p, 10)
	s.old, s.date, ps.old = true, s.date.AddDate(0, 0, -1-s.number), ps.old+1
	s.acked.Store(int64(s.images))
	return s
}

func (ps *soakPatients) newStudy(issuer string) *soakStudy {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p, twin := ps.draw(issuer)
	s := ps.add(p, 1+ps.rng.IntN(200))
	switch kind := ps.rng.IntN(100); {
	case kind < 2 || len(ps.large) == 0 && kind < 20:
		s.images, s.side = 6, 512
	case kind < 4:
		s.careless, s.sentID = true, twin.id
		twin.mixedUp.Store(true)
	case kind < 8:
		s.emergency, s.sentID, s.sentName = true, fmt.Sprint("T", s.number), soakAlias
	case kind < 10:
		s.doomed = true
	}
	return s
}

// underWay returns a study that a scanner is sending or has just sent, or nil.
func (ps *soakPatients) underWay() *soakStudy {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	s := ps.studies[len(ps.studies)-1-ps.rng.IntN(min(len(ps.studies), 12))]
	if s.old || s.doomed || s.acked.Load() == 0 {
		return nil
	}
	return s
}

func (ps *soakPatients) end(s *soakStudy) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	s.ended = time.Now()
	ps.fresh = append(ps.fresh, s)
}

// ripen lets the readers choose the studies that ended before a moment. It returns those that a
// curator is to delete instead.
func (ps *soakPatients) ripen(before time.Time) (doomed []*soakStudy) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for ; len(ps.fresh) > 0 && ps.fresh[0].ended.Before(before); ps.fresh = ps.fresh[1:] {
		switch s := ps.fresh[0]; {
		case s.doomed:
			doomed = append(doomed, s)
		case s.side > 32:
			ps.large = append(ps.large, s)
			fallthrough
		default:
			ps.readable = append(ps.readable, s)
		}
	}
	return doomed
}

// pick returns a study of a list, or nil.
func (ps *soakPatients) pick(list *[]*soakStudy) *soakStudy {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if len(*list) == 0 {
		return nil
	}
	return (*list)[ps.rng.IntN(len(*list))]
}

// study returns the study with a UID, or nil.
func (ps *soakPatients) study(uid string) *soakStudy {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	var number int
	if _, err := fmt.Sscanf(uid, "2.25.%d", &number); err != nil || number < 1_000_000 || number-1_000_000 >= len(ps.studies) {
		return nil
	}
	return ps.studies[number-1_000_000]
}

// kept returns the studies that the ring must have. The load must have ended.
func (ps *soakPatients) kept() []*soakStudy {
	return slices.DeleteFunc(slices.Clone(ps.studies), func(s *soakStudy) bool { return s.deleted.Load() || s.acked.Load() == 0 })
}

func (ps *soakPatients) oldStudies() []*soakStudy {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.studies[:ps.old]
}
