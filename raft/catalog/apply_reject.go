package catalog

import (
	"maps"
	"slices"
	"time"
)

// reject applies a Reject.
func (s *state) reject(c Reject) (Result, error) {
	if c.Reason == RejectedAsExpired { // the first step to a deletion
		if frozen, err := s.frozen(); frozen || err != nil {
			return refuse(CodeFrozen, "deletions are frozen"), err
		}
	}
	if c.Note == "" {
		return s.rejectShown(c)
	}
	uids, err := s.named(&c.Removal)
	if err != nil {
		return Result{}, err
	}
	if len(uids) == 0 {
		return refuse(CodeUnknown, "there is nothing to reject"), nil
	}
	parts, err := s.byStored(c.Study, uids)
	if err != nil {
		return Result{}, err
	}
	fresh := false
	for _, study := range slices.Sorted(maps.Keys(parts)) {
		key := keyNote(c.Note, study, parts[study][0])
		known, err := s.get(key)
		if err != nil {
			return Result{}, err
		}
		if known != nil {
			continue
		}
		fresh = true
		row := &noteRow{reason: c.Reason, noteStudy: c.NoteStudy, study: study, at: s.now, uids: parts[study]}
		s.set(keyNoteParts(c.Note), []byte{rowVersion}) // tells notes from all other instances
		s.set(key, row.encode())
		if err := s.enforceNote(c.Note, row, noted{}); err != nil {
			return Result{}, err
		}
	}
	if !fresh {
		return Result{}, nil
	}
	return Result{}, firstError(s.indexQuality(), s.change(ChangeRejected, c.Study, ""))
}

// rejectShown applies a Reject of somebody who decides without a note.
func (s *state) rejectShown(c Reject) (Result, error) {
	if awaited, err := s.awaitsCopy(&c.Removal); err != nil {
		return Result{}, err
	} else if awaited || c.double {
		return Result{}, firstError(s.hideDoubles(c.Study, c.Instances), s.indexQuality())
	}
	parts, refusal, err := s.asShown(c.Removal)
	if err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	any := false
	for i := range parts {
		uids, err := s.named(&parts[i])
		if err != nil {
			return Result{}, err
		}
		any = any || len(uids) > 0
		if err := s.addCause(parts[i].Study, uids, cause{reason: c.Reason, at: s.now}, noted{}); err != nil {
			return Result{}, err
		}
	}
	if !any {
		return refuse(CodeUnknown, "there is nothing to reject"), nil
	}
	return Result{}, firstError(s.indexQuality(), s.change(ChangeRejected, c.Study, c.Series))
}

// byStored sorts instances that somebody saw in a study by the study in whose rows they are: another one where their series was moved.
func (s *state) byStored(study string, uids []string) (map[string][]string, error) {
	if any, err := s.corrected(); !any || err != nil {
		return map[string][]string{study: uids}, err
	}
	parts := map[string][]string{}
	for _, uid := range uids {
		members, err := s.servedUnder(uid)
		if err != nil {
			return nil, err
		}
		stored := study
		for i := range members {
			in := &members[i].in
			if in.StudyInstanceUID == study {
				continue
			}
			home, err := s.rulings().home(seriesName{in.StudyInstanceUID, in.SeriesInstanceUID})
			if err != nil {
				return nil, s.fault(err)
			}
			if home == study {
				stored = in.StudyInstanceUID
			}
		}
		parts[stored] = append(parts[stored], uid)
	}
	return parts, nil
}

// restoreRejected applies a Restore.
func (s *state) restoreRejected(c Restore) (Result, error) {
	parts, err := s.toRestore(&c.Removal)
	if err != nil {
		return Result{}, err
	}
	if refusal, err := s.refuseDoubles(parts); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	expiredOnly, err := s.reached(4)
	if err != nil {
		return Result{}, err
	}
	expiredOnly = expiredOnly && s.by.Kind == PrincipalSystem // it has not seen what people decide meanwhile
	if err := s.screenHidden(c.Study); err != nil {
		return Result{}, err
	}
	for _, study := range slices.Sorted(maps.Keys(parts)) {
		for _, uid := range parts[study] {
			known, err := s.causes(study, uid)
			if err != nil {
				return Result{}, err
			}
			if len(known) == 0 || expiredOnly && known.unmarked().resend() != ResendRestores {
				continue
			}
			own := slices.DeleteFunc(slices.Clone(known), func(c cause) bool { return c.note != uid && !c.double }) // notes and doubles stay out of sight
			if err := s.setCauses(study, uid, own); err != nil {
				return Result{}, err
			}
		}
	}
	return Result{}, firstError(s.indexQuality(), s.change(ChangeRejected, c.Study, c.Series))
}

// toRestore returns the instances that r names by the study in whose rows they are; of a whole study also those that are still to come.
func (s *state) toRestore(r *Removal) (map[string][]string, error) {
	uids, err := s.named(r)
	if err != nil {
		return nil, err
	}
	if len(r.Instances) > 0 {
		return s.byStored(r.Study, uids)
	}
	if r.Series == "" {
		keys, err := s.keysWith(keyRejectionsOf(r.Study))
		if err != nil {
			return nil, err
		}
		uids = nil
		for _, key := range keys {
			uid, _ := keyStringAt([]byte(key), 1)
			uids = append(uids, uid)
		}
	}
	away, err := s.movedAway(r)
	if err != nil {
		return nil, err
	}
	uids = slices.DeleteFunc(uids, func(uid string) bool { return away[uid] })
	parts := map[string][]string{r.Study: uids}
	shown := appendKeyString(keyOf(tableShown), r.Study)
	if r.Series != "" {
		shown = keyShown(r.Study, r.Series, "")
	}
	keys, err := s.keysWith(shown)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		series, _ := keyStringAt([]byte(key), 1)
		stored, _ := keyStringAt([]byte(key), 2)
		moved, err := s.named(&Removal{Study: stored, Series: series})
		if err != nil {
			return nil, err
		}
		parts[stored] = append(parts[stored], moved...)
	}
	return parts, nil
}

// movedAway returns the instances of a study, or of one of its series, that are shown in another one: who restores the study does not mean them.
func (s *state) movedAway(r *Removal) (map[string]bool, error) {
	if able, err := s.reached(4); !able || err != nil {
		return nil, err
	}
	prefix := appendKeyString(keyOf(tableMoved), r.Study)
	if r.Series != "" {
		prefix = appendKeyString(prefix, r.Series)
	}
	keys, err := s.keysWith(prefix)
	if err != nil {
		return nil, err
	}
	away := map[string]bool{}
	for _, key := range keys {
		series, _ := keyStringAt([]byte(key), 1)
		uids, err := s.named(&Removal{Study: r.Study, Series: series})
		if err != nil {
			return nil, err
		}
		for _, uid := range uids {
			away[uid] = true
		}
	}
	return away, nil
}

// named returns the SOP Instance UIDs that r names, in order; those of a study or series as they are now.
func (s *state) named(r *Removal) ([]string, error) {
	uids := slices.Clone(r.Instances)
	if len(uids) == 0 {
		members, err := s.members(r)
		if err != nil {
			return nil, err
		}
		for i := range members {
			uids = append(uids, members[i].in.SOPInstanceUID)
		}
	}
	slices.Sort(uids)
	return slices.Compact(uids), nil
}

// noted are the rejection notes whose state one command has changed: each changes once, whatever notes say of each other.
type noted map[string]bool

// enforceNote makes a part of a note count, unless the note is rejected itself. It hides the note as it does what it names.
func (s *state) enforceNote(note string, row *noteRow, seen noted) error {
	by := cause{note: note, reason: row.reason, at: row.at}
	revoked, err := s.revoked(note, row.noteStudy)
	if err != nil {
		return err
	}
	seen[note] = true
	if err := s.addCause(row.noteStudy, []string{note}, by, seen); err != nil || revoked {
		return err
	}
	return s.addCause(row.study, row.uids, by, seen)
}

// revoked reports whether another note, or an admin, rejects the note.
func (s *state) revoked(note, study string) (bool, error) {
	c, err := s.causes(study, note)
	return slices.ContainsFunc(c, func(c cause) bool { return c.note != note }), err
}

// addCause rejects instances of a study. A rejection note among them counts no longer.
func (s *state) addCause(study string, uids []string, by cause, seen noted) error {
	for _, uid := range uids {
		c, err := s.causes(study, uid)
		if err != nil {
			return err
		}
		if len(c) == maxCauses || slices.ContainsFunc(c, func(c cause) bool { return c.note == by.note && c.reason == by.reason && !c.double }) {
			continue
		}
		if err := s.setCauses(study, uid, append(slices.Clone(c), by)); err != nil {
			return err
		}
		if uid != by.note {
			if err := s.turnNote(uid, seen, false); err != nil {
				return err
			}
		}
	}
	return nil
}

// turnNote makes what the note uid says count, or count no longer. It does nothing when uid is no note.
func (s *state) turnNote(uid string, seen noted, on bool) error {
	if seen[uid] {
		return nil
	}
	head, err := s.get(keyNoteParts(uid))
	if head == nil || err != nil {
		return err
	}
	keys, err := s.keysWith(keyNoteParts(uid))
	if err != nil {
		return err
	}
	seen[uid] = true
	for _, key := range keys[1:] { // behind the head
		value, err := s.get([]byte(key))
		if err != nil {
			return err
		}
		row, err := decodeNoteRow(value)
		if err != nil {
			return s.fault(err)
		}
		if on {
			err = s.addCause(row.study, row.uids, cause{note: uid, reason: row.reason, at: row.at}, seen)
		} else {
			err = s.dropCause(row.study, row.uids, uid, seen)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// dropCause takes back what a note did to instances of a study. A note among them that nothing else rejects counts again.
func (s *state) dropCause(study string, uids []string, note string, seen noted) error {
	isClosed, err := s.reached(EditionClosed)
	if err != nil {
		return err
	}
	for _, uid := range uids {
		if uid == note && isClosed { // a note that names itself stays hidden
			continue
		}
		c, err := s.causes(study, uid)
		if err != nil {
			return err
		}
		left := slices.DeleteFunc(slices.Clone(c), func(c cause) bool { return c.note == note })
		if len(left) == len(c) {
			continue
		}
		if err := s.setCauses(study, uid, left); err != nil {
			return err
		}
		if len(left) == 0 || left[0].note == uid && len(left) == 1 { // nothing else rejects it
			if err := s.turnNote(uid, seen, true); err != nil {
				return err
			}
		}
	}
	return nil
}

// causes returns why an instance is rejected, none when it is not.
func (s *state) causes(study, uid string) (causes, error) {
	if s.rejects < 0 {
		n, err := s.count(metaRejections)
		if err != nil {
			return nil, err
		}
		s.rejects = int(n)
	}
	if s.rejects == 0 {
		return nil, nil
	}
	row, err := s.get(keyRejection(study, uid))
	if err != nil {
		return nil, err
	}
	c, err := decodeCauses(row)
	if err != nil {
		return nil, s.fault(err)
	}
	return c, nil
}

// setCauses writes why an instance is rejected and moves it between the counts of those who see it.
func (s *state) setCauses(study, uid string, now causes) error {
	before, err := s.causes(study, uid)
	if err != nil {
		return err
	}
	if err := s.countRejection(len(before) > 0, len(now) > 0); err != nil {
		return err
	}
	s.set(keyRejection(study, uid), now.encode())
	if before.sight() == now.sight() {
		return nil
	}
	members, err := s.servedUnder(uid)
	if err != nil {
		return err
	}
	for i := range members {
		m := &members[i]
		if m.in.StudyInstanceUID != study {
			continue
		}
		s.reshown[study] = true
		if err := s.countSeen(&m.in, before.sight(), -1); err != nil {
			return err
		}
		if err := s.countSeen(&m.in, now.sight(), 1); err != nil {
			return err
		}
	}
	return nil
}

func (s *state) countRejection(before, now bool) error {
	switch {
	case before == now:
		return nil
	case now:
		s.rejects++
	default:
		s.rejects--
	}
	s.setCount(metaRejections, uint64(s.rejects))
	return s.err
}

// again takes note of an instance that arrived once more. Where its rejection ends with that, it ends. What is offered
// a second time, by another holder or after a restart, is no arrival: it is as old as the one that is known.
func (s *state) again(it *AddItem, known time.Time) error {
	c, err := s.causes(it.StudyInstanceUID, it.SOPInstanceUID)
	if err = firstError(err, s.askAgain(it, known)); err != nil || !c.endsWith(it.ReceivedAt) || it.ReceivedAt.Equal(known) {
		return err
	}
	return firstError(s.setCauses(it.StudyInstanceUID, it.SOPInstanceUID, nil), s.indexQuality())
}

// endsWith reports whether the instance is rejected, and is no longer when it arrives at a moment.
func (c causes) endsWith(arrival time.Time) bool {
	return len(c) > 0 && c.resend() == ResendRestores && arrival.After(c[len(c)-1].at)
}

// countSeen adds a served instance to the counts of those who see it, or takes it out of them. The caller calls indexQuality
// before the command ends.
func (s *state) countSeen(in *Instance, by sight, n int) error {
	if by == seenByAll && n < 0 && s.rejects > 0 || by == seenByQuality {
		s.searched[in.StudyInstanceUID] = true
	}
	switch by {
	case seenByAll:
		return s.countShown(in, n > 0)
	case seenByQuality:
		return s.countQuality(in, n)
	}
	return nil
}

// countDecided is countShown for an instance that may be rejected.
func (s *state) countDecided(in *Instance, served bool) error {
	rejected, err := s.causes(in.StudyInstanceUID, in.SOPInstanceUID)
	if err != nil {
		return err
	}
	n := 1
	if !served {
		n = -1
	}
	if err := s.countSeen(in, rejected.sight(), n); err != nil {
		return err
	}
	return s.indexQuality()
}

func keyRejection(study, uid string) []byte {
	return appendKeyString(appendKeyString(keyOf(tableRejection), study), uid)
}

func keyRejectionsOf(study string) []byte { return appendKeyString(keyOf(tableRejection), study) }

func keyNoteParts(note string) []byte { return appendKeyString(keyOf(tableNote), note) }

func keyNote(note, study, first string) []byte {
	return appendKeyString(appendKeyString(keyNoteParts(note), study), first)
}
