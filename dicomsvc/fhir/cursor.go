package fhir

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A cursor lets the next page start where this one ended. A next link has it in _cursor, as
// 1.OFFSET.SKIP.TOTAL.SEEN.PLACE. It grants nothing: each page checks the caller's limits.
// PLACE is encrypted, because a patient's place can name a study beyond those limits.
type cursor struct {
	// offset is the _offset of the link. If a client changes that, the cursor is ignored.
	offset int
	// place is that of the page's first match. skip earlier matches have the same place.
	place string
	skip  int
	// total is what an earlier page has counted, or zero.
	total int
	// seen is how far the earlier pages have counted.
	seen int
}

const cursorVersion = "1"

func (c cursor) String() string {
	place := base64.RawURLEncoding.EncodeToString([]byte(c.place))
	return fmt.Sprintf("%s.%d.%d.%d.%d.%s", cursorVersion, c.offset, c.skip, c.total, c.seen, place)
}

func parseCursor(text string) (c cursor, ok bool) {
	parts := strings.SplitN(text, ".", 6)
	if len(parts) < 6 || parts[0] != cursorVersion {
		return c, false
	}
	for i, field := range []*int{&c.offset, &c.skip, &c.total, &c.seen} {
		n, err := strconv.ParseUint(parts[i+1], 10, 30)
		if *field = int(n); err != nil {
			return c, false
		}
	}
	place, err := base64.RawURLEncoding.DecodeString(parts[5])
	c.place = string(place)
	return c, err == nil && c.place != ""
}

func invalidCursor() *problem {
	return invalid("_cursor is not valid; take it from the next link of the page before")
}

const nonceBytes = 12 // of AES-GCM

func (q *request) placeCipher() cipher.AEAD {
	key := q.cfg.MAC("fhir cursor key")
	block, _ := aes.NewCipher(key[:]) // the key and the block have valid sizes
	aead, _ := cipher.NewGCM(block)
	return aead
}

// encryptPlace returns a nonce and the ciphertext. The nonce is a MAC of the place, so a page's self
// link repeats the link that led to it.
func (q *request) encryptPlace(place string) string {
	sum := q.cfg.MAC("fhir cursor nonce", []byte(place))
	nonce := sum[:nonceBytes]
	return string(nonce) + string(q.placeCipher().Seal(nil, nonce, []byte(place), nil))
}

// decryptPlace undoes encryptPlace. The empty place of a first page stays empty.
func (q *request) decryptPlace(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	if q.cfg.MAC == nil || len(text) < nonceBytes {
		return "", invalidCursor()
	}
	place, err := q.placeCipher().Open(nil, []byte(text[:nonceBytes]), []byte(text[nonceBytes:]), nil)
	if err != nil {
		return "", invalidCursor()
	}
	return string(place), nil
}

// allNodesReadCursors reports whether any node can answer a link with a cursor.
func (q *request) allNodesReadCursors() bool {
	edition, _ := setting.Edition.Get(q.cfg.Archive.Ring().Records().Reader()) // else the offset will do
	return edition >= catalog.EditionCounters
}

// A walk is the progress of a search through the archive.
type walk struct {
	from string
	// at is the place of the latest match. It stays empty if the search cannot be resumed.
	at     string
	isUsed bool
	// byTraits is set in a search by name or birth date.
	byTraits   bool
	isInLarge  bool // see countAheadInLarge
	isPageFull bool
}

// walkThrough is a search for a query that names no patient and no study. It starts at the request's
// cursor. updated narrows it by the index of changes.
func (q *request) walkThrough(w *walk, asked *catalog.Query, updated dateClauses) iter.Seq2[*catalog.Match, error] {
	return func(yield func(*catalog.Match, error) bool) {
		from, more := catalog.Resumption{Place: w.from, OnlyCounts: func() bool { return w.isPageFull }}, true
		from.Since, from.Until = updated.bounds()
		w.isUsed = true
		err := query.SearchFrom(q.ctx, q.cfg.Archive.Queries(), q.who, asked, from, func(m *catalog.Match, place string) bool {
			w.at = place
			more = yield(m, nil)
			return more
		})
		if err != nil && more {
			yield(nil, err)
		}
	}
}

// walkPatients is walkThrough for the patients with some traits.
func (q *request) walkPatients(w *walk, c criteria) iter.Seq2[*catalog.Match, error] {
	asked := c.patientQuery()
	if w.byTraits = asked.Keys != nil; w.byTraits {
		return q.walkThrough(w, asked, nil)
	}
	return q.walkThrough(w, asked, c.dates[paramUpdated.name])
}

// searchInOrder finds the studies of a query that names patients or studies. Its pages go by offset,
// so a study must keep its position when a migration copies it.
func (q *request) searchInOrder(asked *catalog.Query, byPatient bool) iter.Seq2[*catalog.Match, error] {
	return func(yield func(*catalog.Match, error) bool) {
		isMigrating, err := q.cfg.Archive.Queries().ReadsThrough(q.ctx, q.who)
		if err != nil {
			yield(nil, err)
			return
		}
		var held []*catalog.Match
		flush := func() (more bool) {
			slices.SortFunc(held, func(a, b *catalog.Match) (order int) { // as the catalog does
				if byPatient {
					order = cmp.Compare(a.PatientKey.ID, b.PatientKey.ID)
				}
				return cmp.Or(order, cmp.Compare(a.StudyInstanceUID, b.StudyInstanceUID))
			})
			for more = true; more && len(held) > 0; held = held[1:] {
				more = yield(held[0], nil)
			}
			return more
		}
		for m, err := range verdict.Into(&q.verdict, q.cfg.Archive.Queries().Search(q.ctx, q.who, asked)) {
			if err != nil {
				yield(nil, err)
				return
			}
			if held = append(held, m); (!isMigrating || len(held) == sortMax) && !flush() {
				return
			}
		}
		flush()
	}
}

// bounds returns two instants between which every match lies. The zero time is no bound.
func (d dateClauses) bounds() (since, until time.Time) {
	for _, conditions := range d {
		var lows, highs []time.Time
		for _, c := range conditions {
			if slices.Contains([]string{"gt", "sa"}, c.prefix) {
				lows = append(lows, c.high)
			} else if slices.Contains([]string{"eq", "ge"}, c.prefix) {
				lows = append(lows, c.low)
			}
			if slices.Contains([]string{"lt", "eb"}, c.prefix) {
				highs = append(highs, c.low)
			} else if slices.Contains([]string{"eq", "le"}, c.prefix) {
				highs = append(highs, c.high)
			}
		}
		if len(lows) == len(conditions) {
			since = later(since, slices.MinFunc(lows, time.Time.Compare))
		}
		if len(highs) == len(conditions) {
			if high := slices.MaxFunc(highs, time.Time.Compare); until.IsZero() || high.Before(until) {
				until = high
			}
		}
	}
	return since, until
}

func (d dateClauses) spanAtMost(span time.Duration) bool {
	since, until := d.bounds()
	return !since.IsZero() && !until.IsZero() && until.Sub(since) <= span
}
