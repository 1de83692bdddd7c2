// Package group generates the archive of a hospital group, and loads it into the catalogs of a ring.
//
//	a := group.New(5_000_000, now)
//	err := group.Fill(ctx, group.Config{Archive: a, Nodes: stopped})
//	a.Study(17).Accession // a query for this finds one study
//
// Every item follows from its number and Archive.Now alone, so a small archive is the beginning of
// a large one. Items come in blocks of 50 studies, and refer only to the patients of their block.
package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"osteon/raft/catalog"
)

// Synthetic tells the reader of a report how the archive differs from a real one.
const Synthetic = "All people are made up. Each study has one instance. Packs have wrapped keys but no " +
	"shards, so their images cannot be read, and scrubbing and repair leave them alone. The change " +
	"feed and the audit log start empty. The logged patient updates agree with the studies."

const (
	// Source is the AE title of the archive that is being migrated. The migration is paused.
	Source = "OLDPACS"
	// Sender is the name and the MSH-3 of the system that sent the logged HL7 messages.
	Sender = "GROUPRIS"
)

// The content of one block. Four of five blocks also have an order, and each has a shared link.
const (
	blockStudies  = 50
	blockPatients = 20
	blockPairs    = 2
	blockMessages = 10
	blockRemotes  = 30
)

const (
	day  = 24 * time.Hour
	year = 365 * day
)

// firstStudy has the first study of each patient of a block. Half of the patients have one study.
var firstStudy = [blockPatients + 1]int{
	0, 3, 4, 6, 7, 17, 18, 20, 21, 28, 29, 31, 32, 37, 38, 40, 41, 45, 46, 49, blockStudies,
}

// Issuers are the hospitals' Issuers of Patient ID.
var Issuers = []string{"NORTH", "SOUTH", "EAST", "WEST"}

// Sizes counts the items of an archive. Each kind is numbered from 0.
type Sizes struct{ Studies, Patients, Pairs, Orders, Messages, Links, Remotes int }

// SizesOf returns the sizes for a number of studies, which it rounds up to a multiple of 50.
func SizesOf(studies int) Sizes {
	n := (studies + blockStudies - 1) / blockStudies
	return Sizes{
		Studies: n * blockStudies, Patients: n * blockPatients, Pairs: n * blockPairs,
		Orders: n - n/5, Messages: n * blockMessages, Links: n, Remotes: n * blockRemotes,
	}
}

// An Archive describes what Fill loads. All its times are in UTC.
type Archive struct {
	Sizes
	Now time.Time
	// SoonOrders, if it is not 0, puts off all later orders by three days. Archives of different sizes
	// then have the same appointments to prefetch for.
	SoonOrders int
}

// New returns an archive. now must be the present by the ring's clock, because records expire.
func New(studies int, now time.Time) Archive {
	return Archive{Sizes: SizesOf(studies), Now: now.UTC().Truncate(time.Second)}
}

// dice returns the random numbers of one item.
func dice(kind byte, i int) *rand.Rand {
	const odd = 0x9e3779b97f4a7c15 // spreads neighbouring numbers over all bits
	return rand.New(rand.NewPCG(uint64(kind)*odd, uint64(i+1)*odd))
}

// skewed picks an element. Early elements are far more frequent than late ones.
func skewed[T any](r *rand.Rand, list []T) T {
	f := r.Float64()
	return list[int(f*f*float64(len(list)))]
}

// number returns nine digits that no other i below a billion has, in no visible order.
func number(i int) string {
	return strconv.FormatInt(1e9+int64(i+1)*387_420_489%1e9, 10)[1:]
}

// NumberIn returns the number of the item whose ID or accession number ends with these nine digits.
// It returns a negative number if id has no such end.
func NumberIn(id string) int {
	const inverse = 513_180_409                               // of the factor in number, modulo 1e9
	n, _ := strconv.ParseUint(id[max(0, len(id)-9):], 10, 64) // 0 if they are no digits
	return int(n*inverse%1e9) - 1
}

// uid returns a UID with 120 random bits (PS3.5 §B.2).
func uid(r *rand.Rand) string {
	return "2.25." + strconv.FormatUint(1+r.Uint64()>>4, 10) + strconv.FormatUint(r.Uint64()>>4, 10)
}

func within(r *rand.Rand, span time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(span))).Truncate(time.Second)
}

// A Patient is one identity.
type Patient struct {
	ID, Issuer string
	// Name is the whole Patient's Name. Family and Given are its first two components.
	Name, Family, Given string
	BirthDate, Sex      string
	// The patient's stored studies have consecutive numbers.
	FirstStudy, Studies int
}

// Key returns the patient's key in the catalog.
func (p Patient) Key() catalog.PatientKey { return catalog.PatientKey{Issuer: p.Issuer, ID: p.ID} }

// Patient returns a patient with 1 to 10 stored studies. Of each 20, the first four are linked.
func (a Archive) Patient(i int) Patient {
	block, n, person := i/blockPatients, i%blockPatients, i
	if n < 2*blockPairs {
		person -= n % 2
	}
	p := a.person(dice('p', person))
	p.ID, p.Issuer = number(i), Issuers[(block+n)%len(Issuers)]
	p.FirstStudy, p.Studies = block*blockStudies+firstStudy[n], firstStudy[n+1]-firstStudy[n]
	return p
}

func (a Archive) person(r *rand.Rand) Patient {
	p := named(r)
	p.BirthDate = a.Now.Truncate(day).Add(-20*year - within(r, 75*year)).Format("20060102")
	return p
}

// patientIn picks a patient of a block.
func (a Archive) patientIn(r *rand.Rand, block int) Patient {
	return a.Patient(block*blockPatients + r.IntN(blockPatients))
}

// Pair returns two linked identities. They have the same name and birth date, and different issuers.
func (a Archive) Pair(i int) (one, other Patient) {
	first := i/blockPairs*blockPatients + i%blockPairs*2
	return a.Patient(first), a.Patient(first + 1)
}

// A Study is a stored study, an ordered one, or one that waits to be migrated.
type Study struct {
	Patient Patient
	// The study has one series with one instance. No two studies share an accession number.
	UID, SeriesUID, InstanceUID, Accession string
	Modality, Description, Referrer        string
	// Station is the AE title and the Station Name of the device.
	Station string
	// At is the Study Date and Time, or the appointment. A stored study also arrived then.
	At time.Time

	class string
}

// Date returns At as YYYYMMDD.
func (s Study) Date() string { return s.At.Format("20060102") }

// Study returns a sealed study of the last ten years.
func (a Archive) Study(i int) Study {
	next, _ := slices.BinarySearch(firstStudy[:], i%blockStudies+1)
	r := dice('s', i)
	p := a.Patient(i/blockStudies*blockPatients + next - 1)
	return examine(r, p, "A"+number(i), a.Now.Add(-time.Hour-within(r, 10*year)))
}

// Order returns an open order with one worklist step, which is due in the next 30 days. Its
// accession number is also its placer number, its filler number and its step ID.
func (a Archive) Order(i int) Study {
	r, first := dice('o', i), a.Now.Add(time.Hour)
	if a.SoonOrders > 0 && i >= a.SoonOrders {
		first = first.Add(3 * day)
	}
	return examine(r, a.patientIn(r, i+i/4), "O"+number(i), first.Add(within(r, 30*day)))
}

// Remote returns a study that only Source has. It is 5 to 20 years old. The patient of an even i
// also has stored studies, and the patient of an odd i has none.
func (a Archive) Remote(i int) Study {
	r := dice('r', i)
	var p Patient
	if i%2 == 0 {
		p = a.patientIn(r, i/blockRemotes)
	} else {
		p = a.person(dice('q', i/6))
		p.ID, p.Issuer = "X"+number(i/6), Issuers[0]
	}
	return examine(r, p, "R"+number(i), a.Now.Add(-5*year-within(r, 15*year)))
}

// A Message is an entry of the HL7 log, from the last 25 days.
type Message struct {
	Patient Patient
	// Type is ORM^O01 for the message that placed an order, and ADT^A08 otherwise.
	Type, ControlID string
	Received        time.Time
	// Failed is set for message 7, and for every thousandth after it.
	Failed bool

	order *Study
}

// Message returns a logged message.
func (a Archive) Message(i int) Message {
	r, block := dice('m', i), i/blockMessages
	m := Message{
		Patient: a.patientIn(r, block), Type: "ADT^A08", ControlID: "M" + number(i), Failed: i%1000 == 7,
		Received: a.Now.Add(-time.Hour - time.Duration(r.Int64N(int64(25*day)))),
	}
	if i%blockMessages == 0 && block%5 != 4 {
		order := a.Order(block - block/5)
		m.Patient, m.Type, m.order = order.Patient, "ORM^O01", &order
	}
	return m
}

// A Link is an active shared link to one stored study. Its ID and its secret are random.
type Link struct {
	Study   Study
	Note    string
	Created time.Time
}

// Link returns a link from the last six days.
func (a Archive) Link(i int) Link {
	r := dice('l', i)
	return Link{
		Study: a.Study(i*blockStudies + r.IntN(blockStudies)), Note: fmt.Sprint("Second opinion ", i),
		Created: a.Now.Add(-within(r, 6*day)),
	}
}
