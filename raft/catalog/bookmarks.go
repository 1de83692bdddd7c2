package catalog

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"sync"

	"osteon/dicomsvc/dicom"
)

// A client pages through the instances of a study by offset. To pass over that many matches for
// every page would cost the square of the study's size. A search with an offset therefore leaves
// bookmarks, and the next page starts at the nearest one. Bookmarks are kept in memory only.

const (
	// bookmarkEvery is the number of matches between two bookmarks.
	bookmarkEvery = 64
	// bookmarksKept bounds the bookmarks of all searches: 2 million instances in about 8 MiB.
	bookmarksKept = 1 << 15
	// pagingsKept bounds the searches that have bookmarks.
	pagingsKept = 256
)

// bookmark is the place of a version in the order of a study's instances.
type bookmark struct {
	series  string
	number  int32
	uid     string // as stored
	version VersionID
}

// follows reports whether the bookmark lies after a version of its series.
func (b *bookmark) follows(number int32, in *Instance) bool {
	return compareVersions(number, in, b.number, &Instance{SOPInstanceUID: b.uid, Version: b.version}) < 0
}

// paging holds the bookmarks of one query over one state of a study.
type paging struct {
	query, state [sha256.Size]byte
	marks        []bookmark // marks[i] is the match that has (i+1)*bookmarkEvery matches before it
}

// pagings holds the latest pagings. The zero value works. It is safe for concurrent use.
type pagings struct {
	mu   sync.Mutex
	kept []paging // least recently used first
}

// find returns the bookmarks of a query, or none when the study has changed. They are read-only.
func (p *pagings) find(query, state [sha256.Size]byte) []bookmark {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, k := range p.kept {
		if k.query == query && k.state == state {
			return k.marks
		}
	}
	return nil
}

// forget drops the bookmarks of a query.
func (p *pagings) forget(query [sha256.Size]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.kept = slices.DeleteFunc(p.kept, func(k paging) bool { return k.query == query })
}

// extend keeps the bookmarks more, which follow those that find returned.
func (p *pagings) extend(found paging, more []bookmark) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := paging{query: found.query, state: found.state, marks: slices.Clip(found.marks)}
	known := len(found.marks)
	if i := slices.IndexFunc(p.kept, func(k paging) bool { return k.query == found.query }); i >= 0 {
		if k := p.kept[i]; k.state == found.state && len(k.marks) >= known {
			next.marks, more = k.marks, more[min(len(more), len(k.marks)-known):]
		}
		p.kept = slices.Delete(p.kept, i, i+1)
	}
	next.marks = append(next.marks, more...)
	p.kept = append(p.kept, next)
	total := 0
	for _, k := range p.kept {
		total += len(k.marks)
	}
	for total > bookmarksKept || len(p.kept) > pagingsKept {
		total -= len(p.kept[0].marks)
		p.kept = slices.Delete(p.kept, 0, 1)
	}
}

// pager is the part of one search in a paging.
type pager struct {
	found paging
	more  []bookmark
}

// resume starts a search for the instances of one study at the last bookmark within its offset.
func (s *search) resume(all *pagings) error {
	studies := s.q.unique(dicom.StudyInstanceUID)
	if s.q.Level != LevelImage || len(studies) != 1 || len(s.q.unique(dicom.SOPInstanceUID)) > 0 {
		return nil
	}
	query := s.identity()
	if s.q.Offset == 0 { // a client starts over, and gets the order of the present
		all.forget(query)
	}
	if s.q.Offset < bookmarkEvery {
		return nil
	}
	state, err := s.v.studyState(studies[0])
	if err != nil {
		return err
	}
	marks := all.find(query, state)
	s.pager = &pager{found: paging{query, state, marks}}
	if n := min(len(marks), s.q.Offset/bookmarkEvery); n > 0 {
		s.from, s.stats.Matched = &marks[n-1], n*bookmarkEvery
	}
	return nil
}

// note leaves a bookmark at a match that has so many matches before it, when one is due.
func (p *pager) note(before int, r *record) {
	if p == nil {
		return
	}
	if n := len(p.found.marks) + len(p.more); n < bookmarksKept && before == (n+1)*bookmarkEvery {
		uid := r.version.Instance.SOPInstanceUID
		if r.version.ownUID != "" {
			uid = r.version.ownUID
		}
		p.more = append(p.more, bookmark{r.series.uid, r.number, uid, r.version.Instance.Version})
	}
}

// identity is the same for searches that have the same matches. It ignores the order of the keys.
func (s *search) identity() [sha256.Size]byte {
	keys := make([]string, len(s.q.Keys))
	for i, k := range s.q.Keys {
		keys[i] = fmt.Sprintf("%#v", k)
	}
	slices.Sort(keys)
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %v %v", keys, s.q.Patients, s.q.Extended, s.v.quality))
}

// studyState changes when instances of a study are stored, sealed, rejected or deleted, and with
// every new correction.
func (v *view) studyState(study string) (sum [sha256.Size]byte, err error) {
	h := sha256.New()
	for _, key := range [][]byte{keyStudy(study), keyMeta(metaCorrections)} {
		row, err := v.get(key)
		if err != nil {
			return sum, err
		}
		h.Write(appendBytes(nil, row))
	}
	rejected, err := v.rejections(study)
	for _, uid := range slices.Sorted(maps.Keys(rejected)) {
		fmt.Fprintln(h, uid, v.sees(rejected[uid].sight()))
	}
	return [sha256.Size]byte(h.Sum(nil)), err
}
