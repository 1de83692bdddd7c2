package everyday

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/bench/internal/group"
	"osteon/raft/catalog"
	"osteon/raft/studyindex"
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

// orLike also allows the items whose text resembles the typed words. See expand for their braces.
func (w want) orLike(typed string, text func(*item) string) want {
	w.near = func(s *subject, it *item) bool { return resembles(s.expand(typed), text(it)) }
	return w
}

// resembles reports whether each typed word is a part of the text in some spelling, or sounds like
// one of its words. That is wider than the matching of any protocol.
func resembles(typed, text string) bool {
	letters, terms := strings.ReplaceAll(studyindex.Searchable(text), " ", ""), catalog.NameTerms(text)
	isPart := func(spelling []string) bool {
		return !slices.ContainsFunc(spelling, func(word string) bool { return !strings.Contains(letters, word[1:]) })
	}
	isTerm := func(term string) bool { return slices.Contains(terms, term) }
	for word := range strings.FieldsSeq(strings.ReplaceAll(typed, "-", " ")) {
		if !slices.ContainsFunc(studyindex.Spellings(word), isPart) && !slices.ContainsFunc(catalog.NameTerms(word), isTerm) {
			return false
		}
	}
	return true
}

func itsID(it *item) string          { return it.Patient.ID }
func itsName(it *item) string        { return it.Patient.Name }
func itsReferrer(it *item) string    { return it.Referrer }
func itsDescription(it *item) string { return it.Description }

// itsLine has the fields in which the console's free text can find a word or a date.
func itsLine(it *item) string {
	return strings.Join([]string{it.Patient.Name, it.Description, it.Modality, it.Patient.BirthDate, it.Date()}, " ")
}

func (w want) by(rank func(*item) int64) want {
	w.rank = rank
	return w
}

// and wants exactly the common matches.
func (w want) and(other want) want {
	return exactly(func(s *subject, it *item) bool { return w.match(s, it) && other.match(s, it) })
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
	// theCorrected is the study that Client.Prepare corrects.
	theCorrected = exactly(func(s *subject, it *item) bool { return it.id == s.archive.Study(0).Accession })

	theStudy  = exactly(func(s *subject, it *item) bool { return it.id == s.study.Accession })
	theRemote = exactly(func(s *subject, it *item) bool { return it.id == s.remote.Accession })
	theShared = exactly(func(s *subject, it *item) bool { return it.UID == s.shared.UID })
	ofDay     = exactly(func(s *subject, it *item) bool { return sameDay(it.At, s.study.At) })
	rare      = exactly(func(_ *subject, it *item) bool { return it.Modality == group.RareModality })

	ofModality = exactly(func(s *subject, it *item) bool { return it.Modality == s.study.Modality })
	ofReferrer = exactly(func(s *subject, it *item) bool { return it.Referrer == s.study.Referrer }).
			orLike("{referrer}", itsReferrer)
	ofExam = exactly(func(s *subject, it *item) bool { return it.Description == s.study.Description }).
		orLike("{description}", itsDescription)

	ofPatient = exactly(func(s *subject, it *item) bool { return it.Patient.ID == s.study.Patient.ID })
	ofFamily  = exactly(func(s *subject, it *item) bool { return it.Patient.Family == s.study.Patient.Family }).
			orLike("{family}", itsName)
	ofName = exactly(func(s *subject, it *item) bool { return it.Patient.Name == s.study.Patient.Name }).
		orLike("{given} {family}", itsName)
	ofRemote = exactly(func(s *subject, it *item) bool { return it.Patient.Name == s.remote.Patient.Name }).
			orLike("{remote-name}", itsLine)
	ofBirth = exactly(func(s *subject, it *item) bool {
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
	orderFamily   = exactly(func(s *subject, it *item) bool {
		return it.Patient.Family == s.order.Patient.Family
	}).orLike("{order-family}", itsName)

	theMessage     = exactly(func(s *subject, it *item) bool { return it.id == s.message.ControlID })
	failed         = exactly(func(_ *subject, it *item) bool { return it.failed })
	placedOrder    = exactly(func(_ *subject, it *item) bool { return it.Description == "ORM^O01" })
	messagePatient = exactly(func(s *subject, it *item) bool { return it.Patient.ID == s.message.Patient.ID })
)
