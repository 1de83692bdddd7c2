package everyday

import (
	"strconv"
	"strings"
	"time"

	"osteon/bench/internal/group"
)

// These patients of a block have no linked identity.
const searched, erased, merged, survivor, updated = 4, 5, 6, 8, 10

// A subject holds the items that one round asks for. They all come from one block of the archive.
type subject struct {
	archive group.Archive
	request string
	round   int

	study, remote, order, shared group.Study
	linked, other                group.Patient
	message                      group.Message
}

func newSubject(a group.Archive, request string, round int) *subject {
	s := &subject{archive: a, request: request, round: round}
	s.study = a.Study(s.patient(searched).FirstStudy)
	s.remote, s.order = a.Remote(s.first(a.Remotes)+1), a.Order(s.first(a.Orders))
	s.shared, s.message = a.Link(s.first(a.Links)).Study, a.Message(s.first(a.Messages)+1)
	s.linked, s.other = a.Pair(s.first(a.Pairs))
	return s
}

// span returns the numbers that the subject's block has among size items.
func (s *subject) span(size int) (from, to int) {
	blocks := s.archive.Links
	from = s.round * (blocks / Rounds) * size / blocks
	return from, from + max(1, size/blocks)
}

func (s *subject) first(size int) int {
	from, _ := s.span(size)
	return from
}

func (s *subject) patient(n int) group.Patient {
	return s.archive.Patient(s.first(s.archive.Patients) + n)
}

func qualified(p group.Patient) string { return p.ID + "^^^" + p.Issuer }

// expand replaces the names in braces with the subject's values.
func (s *subject) expand(text string) string {
	if !strings.Contains(text, "{") {
		return text
	}
	p := s.study.Patient
	return strings.NewReplacer(
		"{id}", p.ID, "{issuer}", p.Issuer, "{family}", p.Family, "{given}", p.Given,
		"{born}", p.BirthDate,
		"{born-iso}", p.BirthDate[:4]+"-"+p.BirthDate[4:6]+"-"+p.BirthDate[6:],
		"{uid}", s.study.UID, "{accession}", s.study.Accession, "{modality}", s.study.Modality,
		"{series}", s.study.SeriesUID, "{instance}", s.study.InstanceUID,
		"{date}", s.study.Date(), "{date-iso}", s.study.At.Format(time.DateOnly),
		"{description}", s.study.Description, "{rare}", group.RareModality,
		"{referrer}", strings.ReplaceAll(s.study.Referrer, "^", " "),
		"{remote-name}", s.remote.Patient.Given+" "+s.remote.Patient.Family,
		"{remote}", s.remote.Accession, "{shared}", s.shared.UID,
		"{linked}", s.linked.ID, "{linked-issuer}", s.linked.Issuer,
		"{order}", s.order.Accession, "{order-id}", s.order.Patient.ID,
		"{order-family}", s.order.Patient.Family, "{order-date}", s.order.Date(),
		"{order-modality}", s.order.Modality, "{station}", s.order.Station,
		"{message}", s.message.ControlID, "{message-patient}", qualified(s.message.Patient),
		"{filled}", s.archive.Now.Format(time.RFC3339),
		"{studies}", strconv.Itoa(s.archive.Studies),
	).Replace(text)
}

func exactly(match func(*subject, *item) bool) want { return want{match: match} }
func atLeast(match func(*subject, *item) bool) want { return want{match: match, loose: true} }

func (w want) by(rank func(*item) int64) want {
	w.rank = rank
	return w
}

func (w want) and(other want) want {
	both := func(s *subject, it *item) bool { return w.match(s, it) && other.match(s, it) }
	return want{match: both, loose: w.loose || other.loose}
}

func oldest(it *item) int64 { return it.At.Unix() }
func newest(it *item) int64 { return -it.At.Unix() }

// accessionOrder ranks a letter and nine digits.
func accessionOrder(it *item) int64 {
	n, _ := strconv.ParseInt(it.id, 36, 64)
	return n
}

func sameDay(a, b time.Time) bool { return a.Unix()/86400 == b.Unix()/86400 }

var (
	all  = exactly(func(*subject, *item) bool { return true })
	none = exactly(func(*subject, *item) bool { return false })

	theStudy  = exactly(func(s *subject, it *item) bool { return it.id == s.study.Accession })
	theRemote = exactly(func(s *subject, it *item) bool { return it.id == s.remote.Accession })
	theShared = exactly(func(s *subject, it *item) bool { return it.UID == s.shared.UID })
	ofDay     = exactly(func(s *subject, it *item) bool { return sameDay(it.At, s.study.At) })
	rare      = exactly(func(_ *subject, it *item) bool { return it.Modality == group.RareModality })

	ofModality = exactly(func(s *subject, it *item) bool { return it.Modality == s.study.Modality })
	ofReferrer = atLeast(func(s *subject, it *item) bool { return it.Referrer == s.study.Referrer })
	ofExam     = atLeast(func(s *subject, it *item) bool { return it.Description == s.study.Description })

	ofPatient = exactly(func(s *subject, it *item) bool { return it.Patient.ID == s.study.Patient.ID })
	ofFamily  = atLeast(func(s *subject, it *item) bool { return it.Patient.Family == s.study.Patient.Family })
	ofName    = atLeast(func(s *subject, it *item) bool { return it.Patient.Name == s.study.Patient.Name })
	ofRemote  = atLeast(func(s *subject, it *item) bool { return it.Patient.Name == s.remote.Patient.Name })
	ofBirth   = atLeast(func(s *subject, it *item) bool {
		return it.Patient.BirthDate == s.study.Patient.BirthDate
	})
	ofPair = exactly(func(s *subject, it *item) bool {
		return it.Patient.ID == s.linked.ID || it.Patient.ID == s.other.ID
	})

	theOrder      = exactly(func(s *subject, it *item) bool { return it.id == s.order.Accession })
	orderDay      = exactly(func(s *subject, it *item) bool { return sameDay(it.At, s.order.At) })
	orderStation  = exactly(func(s *subject, it *item) bool { return it.Station == s.order.Station })
	orderModality = exactly(func(s *subject, it *item) bool { return it.Modality == s.order.Modality })
	orderPatient  = exactly(func(s *subject, it *item) bool { return it.Patient.ID == s.order.Patient.ID })
	orderFamily   = atLeast(func(s *subject, it *item) bool {
		return it.Patient.Family == s.order.Patient.Family
	})

	theMessage     = exactly(func(s *subject, it *item) bool { return it.id == s.message.ControlID })
	failed         = exactly(func(_ *subject, it *item) bool { return it.failed })
	placedOrder    = exactly(func(_ *subject, it *item) bool { return it.Description == "ORM^O01" })
	messagePatient = atLeast(func(s *subject, it *item) bool { return it.Patient.ID == s.message.Patient.ID })
)
