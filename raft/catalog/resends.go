package catalog

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// ResendTrustedFor is how long a device may correct its own study. It spans a weekend.
const ResendTrustedFor = 3 * 24 * time.Hour

// tableRepeated has the last time at which a version arrived again, by version. It needs edition 8.
const tableRepeated table = 0x1a

func keyRepeated(v VersionID) []byte { return append(keyOf(tableRepeated), v[:]...) }

// IsResend reports whether a question is about a further version of a served instance.
func (k QCKind) IsResend() bool { return k == QCDigest || k == QCPlace }

// CompareAsked orders questions by their time.
func CompareAsked(a, b QCItem) int {
	return cmp.Or(a.At.Compare(b.At), slices.Compare(a.Version[:], b.Version[:]))
}

// A resendIndex finds the open questions about further versions by study. The rows are ordered by
// version, and every read of a study needs the answer. So each node keeps this index in memory.
type resendIndex struct {
	mu       sync.Mutex // held over the reads of an update
	watcher  *Watcher
	isBroken bool                    // the last update failed
	places   map[VersionID][2]string // the study of the version, and of the served one
	// studies has the kind of each question. renamed has those with a question QCPatient too.
	studies, renamed map[string]map[VersionID]QCKind
}

// use brings the index up to date, and calls read while nothing changes it.
func (x *resendIndex) use(ctx context.Context, c *Catalog, read func()) (err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.watcher == nil {
		x.watcher = Watch(c)
	}
	touched := x.watcher.Take()
	ctx = context.WithoutCancel(ctx) // or a caller who leaves would cause a reading of all
	if touched.All || x.isBroken {
		x.places, touched.Asked = map[VersionID][2]string{}, map[QCItem]struct{}{}
		x.studies, x.renamed = map[string]map[VersionID]QCKind{}, map[string]map[VersionID]QCKind{}
		low, high := append(keyOf(tableQC), byte(QCDigest)), append(keyOf(tableQC), byte(QCPatient))
		for item, failed := range eachRowIn(ctx, c.Reader, low, high, decodeQCRow) {
			touched.Asked[QCItem{Version: item.Version}], err = struct{}{}, firstError(err, failed)
		}
	}
	for item := range touched.Asked {
		err = firstError(err, c.read(ctx, func(v *view) error { return x.update(v, item.Version) }))
	}
	if x.isBroken = err != nil; err == nil {
		read()
	}
	return err
}

func (x *resendIndex) update(v *view, version VersionID) error {
	for _, index := range []map[string]map[VersionID]QCKind{x.studies, x.renamed} {
		for _, study := range x.places[version] {
			if delete(index[study], version); len(index[study]) == 0 {
				delete(index, study)
			}
		}
	}
	delete(x.places, version)
	for _, kind := range []QCKind{QCDigest, QCPlace} {
		row, err := v.get(keyQC(kind, version))
		if err != nil {
			return err
		} else if row == nil {
			continue
		}
		item, err1 := decodeQCRow(keyQC(kind, version), row)
		renamed, err2 := v.get(keyQC(QCPatient, version))
		add := func(index map[string]map[VersionID]QCKind, study string) {
			if index[study] == nil {
				index[study] = map[VersionID]QCKind{}
			}
			index[study][version] = kind
		}
		x.places[version] = [2]string{item.StudyInstanceUID, cmp.Or(item.ServedStudy, item.StudyInstanceUID)}
		for _, study := range x.places[version] {
			add(x.studies, study)
		}
		if renamed != nil && kind == QCDigest {
			add(x.renamed, item.StudyInstanceUID)
		}
		return firstError(err1, err2)
	}
	return nil
}

// ResentStudies returns the sorted UIDs of the studies that have questions about further versions.
func ResentStudies(ctx context.Context, c *Catalog) (studies []string, err error) {
	err = c.resends.use(ctx, c, func() { studies = slices.Sorted(maps.Keys(c.resends.studies)) })
	return studies, err
}

// Resends returns the open questions about the further versions that name a study, oldest first.
func Resends(ctx context.Context, c *Catalog, study string) (list []QCItem, err error) {
	var kinds map[VersionID]QCKind
	err = c.resends.use(ctx, c, func() { kinds = maps.Clone(c.resends.studies[study]) })
	for version, kind := range kinds {
		item, isOpen, err := Asked(ctx, c.Reader, kind, version)
		if err != nil {
			return nil, err
		}
		if isOpen && item.StudyInstanceUID == study {
			list = append(list, item)
		}
	}
	slices.SortFunc(list, CompareAsked)
	return list, err
}

// Resent reports whether further versions of a study's instances wait for an answer, and whether
// one of them names another person.
func Resent(ctx context.Context, c *Catalog, study string) (waits, isOtherPerson bool, err error) {
	x := &c.resends
	failed := x.use(ctx, c, func() {
		if len(x.studies) == 0 {
			return
		}
		err = c.read(ctx, func(v *view) error {
			moved, err := v.movedInto(study, "")
			for _, series := range append(moved, &seriesRow{study: study}) {
				waits = waits || len(x.studies[series.study]) > 0
				for version := range x.renamed[series.study] {
					if isOtherPerson || err != nil {
						break
					}
					isOtherPerson, err = v.isStray(version)
				}
			}
			return err
		})
	})
	return waits, isOtherPerson, firstError(failed, err)
}

// isStray is false for a version that was deleted meanwhile.
func (v *view) isStray(version VersionID) (bool, error) {
	if asked, err := v.get(keyQC(QCPatient, version)); asked == nil || err != nil {
		return false, err
	}
	l, err := v.find(version)
	if err != nil {
		return false, err
	}
	w, err := v.whose(&l.Instance)
	return w.Stray, err
}

// askAgain raises a question if a version that is not served is sent once more. Its sender may
// have taken a change back. known is when the version first arrived.
func (s *state) askAgain(it *AddItem, known time.Time) error {
	if !it.ReceivedAt.After(known) || !s.hasVerdicts() {
		return nil
	}
	served, err := s.servedOf(it.SOPInstanceUID)
	if served == nil || err != nil || !it.ReceivedAt.After(served.in.ReceivedAt) {
		return err
	}
	if err := s.markTakenBack(it); err != nil || served.in.Version == it.Version {
		return err
	}
	for _, key := range [][]byte{keyQC(QCDigest, it.Version), keyQC(QCPlace, it.Version), keySplitVersion(it.Version)} {
		if row, err := s.get(key); row != nil || err != nil {
			return err
		}
	}
	s.raiseFurther(it, served.in)
	return nil
}

// markTakenBack marks the questions about the versions that a repeated version has followed. Their
// sender has changed its mind, so only a person may serve them. The repeated version loses its mark.
func (s *state) markTakenBack(it *AddItem) error {
	if able, err := s.reached(EditionRedescribe); !able || err != nil {
		return err
	}
	if it.ReceivedAt.After(s.repeatedAt(it.Version)) {
		s.set(keyRepeated(it.Version), appendTime([]byte{rowVersion}, it.ReceivedAt))
	}
	known, err := s.versionsOf(it.SOPInstanceUID)
	if err != nil {
		return err
	}
	var versions []VersionID
	for _, e := range known.row {
		versions = append(versions, e.version)
	}
	for _, v := range known.sealed {
		versions = append(versions, v.in.Version)
	}
	for _, version := range versions {
		key := keyQC(QCDigest, version)
		row, err := s.get(key)
		if err != nil {
			return err
		} else if row == nil {
			continue
		}
		item, err := decodeQCRow(key, row)
		if err != nil {
			return s.fault(err)
		}
		asked, err := s.version(version)
		if err != nil {
			return err
		}
		if asked != nil && it.ReceivedAt.After(asked.in.ReceivedAt) && item.IsTakenBack != (version != it.Version) {
			item.IsTakenBack = !item.IsTakenBack
			s.set(key, encodeQCRow(item))
		}
	}
	return nil
}

// repeatedAt returns when a version last arrived again, or the zero time. A version that came before that
// can still be on its way from a site that was cut off.
func (s *state) repeatedAt(v VersionID) (at time.Time) {
	if row, _ := s.get(keyRepeated(v)); row != nil { // the state keeps the error
		d := &decoder{b: row}
		d.version(rowVersion)
		at = d.time()
	}
	return at
}

// announceServed lets a study become stable again, so that subscribers get the version served now.
func (s *state) announceServed(in *Instance) error {
	if !s.hasVerdicts() {
		return nil
	}
	return s.addedTo([]seriesName{{in.StudyInstanceUID, in.SeriesInstanceUID}})
}

// CorrectionsSharing returns the corrections whose IDs begin with some bytes, in the order of IDs.
func CorrectionsSharing(ctx context.Context, r *Reader, start []byte) ([]*CorrectionRecord, error) {
	low := append(keyOf(tableCorrection), start...)
	decode := func(_, value []byte) (*CorrectionRecord, error) { return decodeCorrectionRow(value) }
	return collect(eachRowIn(ctx, r, low, after(low), decode))
}
