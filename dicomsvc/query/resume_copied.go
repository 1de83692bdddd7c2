package query

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A study that is copied between two pages leaves the uncopied matches, and may join the stored ones
// behind the cursor. So the pages end with the studies that have arrived since the first page. The
// times are the catalog's, and no node's clock matters.

// Each of these marks in a place precedes a time in nanoseconds and a space.
const (
	// markBegan is the time of the first page during a migration. The work number of that page, a
	// space and another place follow.
	markBegan = "m"
	// markEnded is the time at which the uncopied matches ended. A place of the catalog follows.
	markEnded = "n"
)

// A Beginning is the state of the catalog at the first page.
type Beginning struct {
	At time.Time
	// WorkNumber tells which records of the time At existed already; see catalog.Reader.WorkNumber.
	WorkNumber uint64
}

func beginningOf(ctx context.Context, r *catalog.Reader) (b Beginning, err error) {
	if b.At, err = catalog.RingTime(ctx, r); err == nil {
		b.WorkNumber, err = r.WorkNumber()
	}
	return b, err
}

// marks are the beginning of each place during a migration.
type marks struct {
	began Beginning
	ended time.Time
}

func (m marks) String() string {
	if m.began.At.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s%d %s", marked(markBegan, m.began.At), m.began.WorkNumber, marked(markEnded, m.ended))
}

func cutMarks(place string) (m marks, rest string) {
	if m.began.At, rest = cutMark(markBegan, place); m.began.At.IsZero() {
		return m, place
	}
	digits, rest, _ := strings.Cut(rest, " ")
	m.began.WorkNumber, _ = strconv.ParseUint(digits, 10, 64) // String wrote it
	m.ended, rest = cutMark(markEnded, rest)
	return m, rest
}

// MayRepeat reports whether a place of SearchFrom is among the arrivals since the first page. An
// earlier page may have had such a match too.
func MayRepeat(place string) bool {
	m, _ := cutMarks(place)
	return !m.ended.IsZero()
}

func marked(mark string, at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s%d ", mark, at.UnixNano())
}

func cutMark(mark, place string) (at time.Time, rest string) {
	head, rest, _ := strings.Cut(place, " ")
	digits, ok := strings.CutPrefix(head, mark)
	if n, err := strconv.ParseInt(digits, 10, 64); ok && err == nil {
		return time.Unix(0, n), rest
	}
	return at, place
}

// copiedMeanwhile continues the search with the studies that arrived between began and ended.
func (r *resumed) copiedMeanwhile(ctx context.Context) (err error) {
	if r.ended.IsZero() {
		r.from.Place = ""
		r.ended, err = catalog.RingTime(ctx, r.service.cfg.Catalog.Reader)
	}
	r.from.Since, r.from.Until = r.began.At, time.Time{}
	for more := true; more && err == nil; {
		more, err = r.forOneLease(ctx)
	}
	return err
}

// givenMax bounds resumed.given to about 14 MB.
const givenMax = 1 << 20

// isRepeat notes a match, and reports whether it is a latecomer that this request has given already.
func (r *resumed) isRepeat(m *catalog.Match) bool {
	if r.began.At.IsZero() || r.ended.IsZero() && r.given.Len() >= givenMax {
		return false
	}
	id := identityOf(m)
	_, isNew := r.given.Number(id.Study + `\` + id.Patient.Issuer + `\` + id.Patient.ID)
	return !isNew && !r.ended.IsZero()
}

// isLatecomer reports whether a match is such a study, or the patient of one.
func (r *resumed) isLatecomer(ctx context.Context, reader *catalog.Reader, m *catalog.Match) (_ bool, err error) {
	studies := []catalog.PatientStudy{{StudyInstanceUID: cmp.Or(m.StudyInstanceUID, m.OnlyStudy)}}
	if studies[0].StudyInstanceUID == "" {
		studies, err = reader.PatientStudies(ctx, m.PatientKey)
	}
	for _, s := range studies {
		if late, err := r.cameLate(ctx, s.StudyInstanceUID); late || err != nil {
			return late, err
		}
	}
	return false, err
}

func (r *resumed) cameLate(ctx context.Context, uid string) (bool, error) {
	applied := r.service.cfg.Catalog.Reader
	switch study, err := applied.Study(ctx, uid); {
	case status.IsNotFound(err): // a provisional study still counts as uncopied
		return false, nil
	case err != nil:
		return false, err
	case !study.First.Equal(r.began.At):
		return study.First.After(r.began.At) && !study.First.After(r.ended), nil
	}
	// The ring's time may have stood still, so the study came just before the first page or after it.
	e, err := r.service.finder.elsewhereFor(ctx, r.call.Who)
	if migration, ok := e.(resumableElsewhere); ok {
		return migration.Lists(ctx, applied, uid)
	}
	return true, err
}
