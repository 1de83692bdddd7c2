package catalog

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"osteon/erasure/plant"
)

// hold applies a Hold. One on a study that was deleted would promise what nobody can keep.
func (s *state) hold(c Hold) (Result, error) {
	key := keyTarget(tableHold, c.Target, c.ID)
	if len(c.Body) == 0 {
		if known, err := s.get(key); known == nil || err != nil {
			return Result{}, err
		}
		if refusal, err := s.alone(); refusal.Code != CodeOK || err != nil {
			return refusal, err
		}
	}
	if len(c.Body) > 0 {
		study, err := s.study(c.Target)
		if err != nil {
			return Result{}, err
		}
		if gone, err := s.get(keyHash(tableTombstone, s.sealed.keys.hash(c.Target))); err != nil || gone != nil && study == nil {
			return refuse(CodeUnknown, "the study was deleted"), err
		}
	}
	return s.putBody(key, c.Body), s.err
}

// held reports whether any of the studies is held.
func (s *state) held(studies ...string) (bool, error) {
	for _, study := range studies {
		if holds, err := s.keysWith(appendKeyString(keyOf(tableHold), study)); len(holds) > 0 && !plant.Is(plant.HoldOverruled) || err != nil {
			return len(holds) > 0, err
		}
	}
	return false, nil
}

// remove applies a Delete.
func (s *state) remove(c Delete) (Result, error) {
	if refusal, err := s.guard(); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	return s.removeNow(c)
}

// removeNow deletes without asking who wants it.
func (s *state) removeNow(c Delete) (Result, error) {
	parts, refusal, err := s.asShown(c.Removal)
	if err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	byRules, err := s.isByRules(&c)
	named := len(parts)
	if err == nil {
		parts, err = s.withDoubles(parts)
	}
	if err != nil {
		return Result{}, err
	}
	if refusal, err := s.checkDoubles(parts[:named], parts[named:], byRules); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	var all []member
	var limbo []string
	for i := range parts {
		members, err := s.members(&parts[i])
		if err != nil {
			return Result{}, err
		}
		if i < named { // checkDoubles has judged the others
			all = append(all, members...)
		}
		if byRules {
			continue
		}
		kept, err := s.limboOf(&parts[i])
		if err != nil {
			return Result{}, err
		}
		limbo = append(limbo, kept...)
	}
	if refusal, err := s.removalRefusal(&c, byRules, parts, all, len(limbo)); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	if len(all)+len(limbo) > 0 || len(parts) > named {
		if refusal, err := s.spend(); err != nil || refusal.Code != CodeOK {
			return refusal, err
		}
	}
	if err := s.removeLimbos(limbo); err != nil {
		return Result{}, err
	}
	for i := range parts {
		members, err := s.members(&parts[i]) // what one part leaves behind may have changed the next
		if err != nil {
			return Result{}, err
		}
		if err := firstError(s.entomb(&parts[i], c.Why, members), s.removeMembers(parts[i].Study, members), s.forgetDoubles(&parts[i])); err != nil {
			return Result{}, err
		}
	}
	return Result{}, s.change(ChangeDeleted, c.Study, c.Series)
}

// isByRules reports whether the retention rules delete. They judge what they hid: limbo, which was sent again since, and what was rejected for another reason
// they leave to people.
func (s *state) isByRules(c *Delete) (bool, error) {
	if c.Shown || s.by.Kind != PrincipalSystem {
		return false, nil
	}
	return s.reached(4)
}

// removeLimbos removes versions from limbo for good.
func (s *state) removeLimbos(limbo []string) error {
	for _, key := range limbo {
		m, err := s.removeLimbo(key)
		if err == nil {
			err = s.forgetVersion(&m.in)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// removalRefusal tells why instances may not be deleted, with CodeOK when they may.
func (s *state) removalRefusal(c *Delete, byRules bool, parts []Removal, members []member, limbo int) (Result, error) {
	for _, r := range append([]Removal{c.Removal}, parts...) { // a hold on a study keeps what came for it, wherever that is shown
		if held, err := s.held(r.Study); err != nil {
			return Result{}, err
		} else if held {
			return refuse(CodeHeld, "the study is held"), nil
		}
	}
	if len(members)+limbo == 0 {
		uids := append(slices.Clone(c.Instances), c.Series, c.Study)
		if gone, err := s.entombed(uids); err != nil || gone {
			return Result{}, err
		}
		return refuse(CodeUnknown, "there is nothing to delete"), nil
	}
	if c.Shown {
		return Result{}, nil
	}
	for i := range members {
		m, uid := &members[i], members[i].in.SOPInstanceUID
		if !m.served {
			var err error
			if uid, err = s.ownUID(m.in.Version); err != nil {
				return Result{}, err
			}
		}
		rejected, err := s.causes(m.in.StudyInstanceUID, uid)
		if err != nil {
			return Result{}, err
		}
		if uid != "" && len(rejected) == 0 {
			return refuse(CodeShown, "instances that were not rejected would be deleted"), nil
		}
		if byRules && !rejected.expired(s.now.Add(1)) {
			return refuse(CodeShown, "instances that were rejected for another reason than their retention would be deleted"), nil
		}
	}
	return Result{}, nil
}

func (s *state) entombed(uids []string) (bool, error) {
	for _, uid := range uids {
		row, err := s.get(keyHash(tableTombstone, s.sealed.keys.hash(uid)))
		if err != nil || row != nil {
			return row != nil, err
		}
	}
	return false, nil
}

// entomb remembers for ever what was named: what arrives under it later goes to limbo.
func (s *state) entomb(c *Removal, why string, members []member) error {
	level, uids := LevelStudy, []string{c.Study}
	switch {
	case len(c.Instances) > 0:
		level, uids = LevelImage, nil
		for i := range members { // not what somebody named who never sent it
			uids = append(uids, members[i].in.SOPInstanceUID)
		}
		slices.Sort(uids)
		uids = slices.Compact(uids)
	case c.Series != "":
		level, uids = LevelSeries, []string{c.Series}
	}
	for _, uid := range uids {
		if _, err := s.tombstone(Tombstone{UIDHash: s.sealed.keys.hash(uid), Level: level, Reason: why}); err != nil {
			return err
		}
	}
	return nil
}

// removeMembers removes versions of a study and has others take the place of those that were served.
func (s *state) removeMembers(study string, members []member) error {
	if err := s.dropMembers(study, members); err != nil {
		return err
	}
	uids := map[string]bool{} // true: the served version goes
	for i := range members {
		uid := members[i].in.SOPInstanceUID
		uids[uid] = uids[uid] || members[i].served
	}
	for _, uid := range slices.Sorted(maps.Keys(uids)) {
		left, err := s.isLeft(study, uid)
		if err == nil && !left {
			err = s.forgetRejection(study, uid)
		}
		if err != nil {
			return err
		}
		if !uids[uid] {
			continue
		}
		if err := s.succeed(uid); err != nil {
			return err
		}
	}
	if err := s.indexQuality(); err != nil {
		return err
	}
	return s.removeEmptyRows(study)
}

// isLeft reports whether a study has a version of an instance in another series, which stays rejected then.
func (s *state) isLeft(study, uid string) (bool, error) {
	if able, err := s.reached(4); !able || err != nil {
		return false, err
	}
	left, err := s.membersOf(uid)
	return slices.ContainsFunc(left, func(m member) bool { return m.in.StudyInstanceUID == study }), err
}

// dropMembers takes versions of a study out of everything that leads to them.
func (s *state) dropMembers(study string, members []member) error {
	var places []hashPlace
	for i := range members {
		m := &members[i]
		if err := s.uncount(m); err != nil {
			return err
		}
		if m.row != nil {
			if err := s.removeUnsealed(m.row, m.key); err != nil {
				return err
			}
		} else {
			places = append(places, m.at)
			if err := s.removePlaces(m); err != nil {
				return err
			}
		}
		if err := s.forgetVersion(&m.in); err != nil {
			return err
		}
	}
	if err := s.changeSealed(places, func(v *sealedVersion) { *v = sealedVersion{} }); err != nil {
		return err
	}
	if err := s.noteDead(members); err != nil {
		return err
	}
	return s.removeEmptyPacks(study, places)
}

// forgetRejection removes what is noted of the rejection of an instance that is gone, and what it says if it was a note
// itself. What it rejected elsewhere stays rejected.
func (s *state) forgetRejection(study, uid string) error {
	left, err := s.causesAfterDeletion(study, uid)
	if err == nil {
		err = s.setCauses(study, uid, left)
	}
	if err != nil {
		return err
	}
	if head, err := s.get(keyNoteParts(uid)); head == nil || err != nil {
		return err
	}
	parts, err := s.keysWith(keyNoteParts(uid))
	for _, key := range parts {
		s.delete([]byte(key))
	}
	return err
}

// uncount takes a version out of the counts of its study and series.
func (s *state) uncount(m *member) error {
	study, err := s.study(m.in.StudyInstanceUID)
	if err != nil {
		return err
	}
	series, err := s.seriesOf(seriesName{m.in.StudyInstanceUID, m.in.SeriesInstanceUID})
	if err != nil {
		return err
	}
	if study == nil || series == nil {
		return s.fault(fmt.Errorf("%w catalog: a version without its study or series", ErrMalformed))
	}
	s.shrunk[study.uid], s.reshown[study.uid] = true, true
	study.versions--
	study.bytes -= m.in.Size
	series.versions--
	if !m.served {
		uid, err := s.ownUID(m.in.Version)
		if uid == "" || err != nil {
			return err
		}
		return firstError(s.forgetSplit(&m.in), s.setCauses(m.in.StudyInstanceUID, uid, nil))
	}
	rejected, err := s.causes(m.in.StudyInstanceUID, m.in.SOPInstanceUID)
	if err != nil {
		return err
	}
	return s.countSeen(&m.in, rejected.sight(), -1)
}

// removePlaces removes what leads to a sealed version.
func (s *state) removePlaces(m *member) error {
	for _, key := range [][]byte{keyHashUID(s.sealed.keys.hash(m.in.SOPInstanceUID)), keyHashVersion(m.in.Version)} {
		places, err := s.places(key)
		if err != nil {
			return err
		}
		places = slices.DeleteFunc(places, func(p hashPlace) bool { return p == m.at })
		if len(places) == 0 {
			s.delete(key)
			continue
		}
		s.set(key, encodeHashRow(places))
	}
	return nil
}

// forgetVersion removes what is noted of a version and remembers that it was deleted, and when: copies that are as old
// may still be in journals of nodes that are down or cut off.
func (s *state) forgetVersion(in *Instance) error {
	for _, kind := range []QCKind{QCDigest, QCPlace, QCPatient, QCErased} {
		s.delete(keyQC(kind, in.Version))
	}
	s.delete(keyRepeated(in.Version))
	at := s.now
	if in.ReceivedAt.After(at) {
		at = in.ReceivedAt
	}
	s.set(keyDeleted(in.Version), appendTime([]byte{rowVersion}, at))
	n, err := s.count(metaDeleted)
	s.setCount(metaDeleted, n+1)
	return err
}

// wasDeleted reports whether the item is a copy from before the deletion of its version.
func (s *state) wasDeleted(it *AddItem) (bool, error) {
	n, err := s.count(metaDeleted)
	if n == 0 || err != nil {
		return false, err
	}
	row, err := s.get(keyDeleted(it.Version))
	if row == nil || err != nil {
		return false, err
	}
	at, err := decodeDeleted(row)
	if err != nil {
		return false, s.fault(err)
	}
	return !it.ReceivedAt.After(at) && !plant.Is(plant.DeletedCopyAdded), nil
}

func decodeDeleted(b []byte) (time.Time, error) {
	d := &decoder{b: b}
	d.version(rowVersion)
	at := d.time()
	return at, rowError("deleted version", d)
}

func keyDeleted(v VersionID) []byte { return append(keyOf(tableDeleted), v[:]...) }

// removeEmptyPacks removes the packs of places in which no version is left. Their shards may go then; a pack in which
// some are left stays whole until it is sealed anew.
func (s *state) removeEmptyPacks(study string, places []hashPlace) error {
	var numbers []uint32
	for _, p := range places {
		numbers = append(numbers, p.seq)
	}
	slices.Sort(numbers)
	for _, seq := range slices.Compact(numbers) {
		pack, err := s.sealed.pack(seq)
		if err != nil {
			return s.fault(err)
		}
		if empty, err := s.isEmpty(seq, pack); err != nil || !empty {
			if err != nil {
				return err
			}
			continue
		}
		if err := s.removePack(study, seq, pack, "everything in it was deleted"); err != nil {
			return err
		}
	}
	return nil
}

func (s *state) isEmpty(seq uint32, pack *packRow) (bool, error) {
	for _, first := range pack.firsts {
		t, err := s.sealed.table(seq, first)
		if err != nil {
			return false, s.fault(err)
		}
		if slices.ContainsFunc(t.versions, func(v sealedVersion) bool { return !v.gone() }) {
			return false, nil
		}
	}
	return true, nil
}

// removePack removes a pack that nothing leads to any more; why says what became of it.
func (s *state) removePack(study string, seq uint32, pack *packRow, why string) error {
	for _, first := range pack.firsts {
		s.delete(keyInstances(seq, first))
		delete(s.sealed.loaded, hashPlace{seq, first})
	}
	s.delete(keyPack(seq))
	s.delete(keyDead(seq))
	s.delete(keyID(tablePackID, pack.ID))
	delete(s.sealed.packs, seq)
	encode, err := s.encodeRow(pack.Encode)
	if err = firstError(err, s.leaveInCopies(pack), s.countDenseSaved(-pack.DenseSaved)); err != nil {
		return err
	}
	if encode != nil {
		encode.State, encode.Why = EncodeSuperseded, why
		s.putEncode(encode)
	}
	row, err := s.study(study)
	if err != nil {
		return err
	}
	row.packs = slices.DeleteFunc(row.packs, func(p packRef) bool { return p.seq == seq })
	series, err := s.seriesIn(study, "")
	for _, r := range series {
		r.parts = slices.DeleteFunc(r.parts, func(p tablePart) bool { return p.seq == seq })
	}
	return err
}

// succeed makes the oldest version that is left of an instance, in another study then, the one that is served.
func (s *state) succeed(uid string) error {
	members, err := s.membersOf(uid)
	if err != nil {
		return err
	}
	var next *member
	for i := range members {
		m := &members[i]
		if m.served {
			return nil
		}
		split, err := s.get(keySplitVersion(m.in.Version))
		if err != nil {
			return err
		}
		if split == nil && (next == nil || m.olderThan(next)) { // else it is served already, under another UID
			next = m
		}
	}
	if next == nil {
		return nil
	}
	return s.setServed(&found{in: &next.in}, true)
}

func (m *member) olderThan(o *member) bool {
	c := m.in.ReceivedAt.Compare(o.in.ReceivedAt)
	return c < 0 || c == 0 && bytes.Compare(m.in.Version[:], o.in.Version[:]) < 0
}

// forgetSplit ends what a decision made of a further version: that it is served under a UID of its own.
func (s *state) forgetSplit(in *Instance) error {
	uid, err := s.ownUID(in.Version)
	if uid == "" || err != nil {
		return err
	}
	s.delete(keySplitUID(uid))
	s.delete(keySplitVersion(in.Version))
	return s.countSplit(in, uid, -1)
}

// removeEmptyRows removes the series in which no version is left; the row of a study goes with dropGone.
func (s *state) removeEmptyRows(uid string) error {
	all, err := s.seriesIn(uid, "")
	if err != nil {
		return err
	}
	for _, series := range all {
		if series.versions > 0 {
			continue
		}
		name := seriesName{uid, series.uid}
		s.series[name] = nil
		s.delete(append(keyOf(tableOriginal), appendSeriesTarget(nil, name)...))
		if err := s.unplace(name); err != nil {
			return err
		}
	}
	return nil
}

// limboOf returns the keys of the versions in limbo that r names.
func (s *state) limboOf(r *Removal) ([]string, error) {
	keys, err := s.keysWith(keyOf(tableLimbo))
	if err != nil {
		return nil, err
	}
	var found []string
	for _, key := range keys {
		m, err := s.unsealedMember([]byte(key))
		if err != nil {
			return nil, err
		}
		if m.isIn(*r) {
			found = append(found, key)
		}
	}
	return found, nil
}

// removeLimbo removes a version from limbo.
func (s *state) removeLimbo(name string) (member, error) {
	key := []byte(name)
	m, err := s.unsealedMember(key)
	if err != nil {
		return m, err
	}
	value, err := s.get(keyUID(m.in.SOPInstanceUID))
	if err != nil {
		return m, err
	}
	entries, err := decodeUIDRow(value)
	if err != nil {
		return m, s.fault(err)
	}
	entries = slices.DeleteFunc(entries, func(e uidEntry) bool { return e.version == m.in.Version })
	s.set(keyUID(m.in.SOPInstanceUID), encodeUIDRow(entries))
	s.delete(keyUnsealedID(m.in.Version))
	s.delete(key)
	s.delete(keyQC(QCErased, m.in.Version))
	return m, nil
}

// readmit applies a Readmit.
func (s *state) readmit(c Readmit) (Result, error) {
	limbo, err := s.limboOf(&c.Removal)
	if err != nil {
		return Result{}, err
	}
	if len(limbo) == 0 {
		return refuse(CodeUnknown, "no instance of the study was sent again; send the study first"), nil
	}
	for _, key := range limbo {
		m, err := s.removeLimbo(key)
		if err != nil {
			return Result{}, err
		}
		for _, uid := range []string{m.in.SOPInstanceUID, m.in.SeriesInstanceUID, m.in.StudyInstanceUID} {
			if err := s.exhume(uid); err != nil {
				return Result{}, err
			}
		}
	}
	n, err := s.count(metaDeleted)
	s.setCount(metaDeleted, n+1) // nodes look at their journals again
	return Result{}, err
}

// exhume removes the tombstone over a UID.
func (s *state) exhume(uid string) error {
	key := keyHash(tableTombstone, s.sealed.keys.hash(uid))
	if known, err := s.get(key); known == nil || err != nil {
		return err
	}
	n, err := s.count(metaTombstones)
	if err != nil {
		return err
	}
	s.delete(key)
	s.setCount(metaTombstones, n-1)
	s.tombs = int(n) - 1
	return nil
}
