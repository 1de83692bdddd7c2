package dicomsvc

import (
	"cmp"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// subject is what a read is about: the instances where it names any, else the studies.
type subject struct {
	studies, instances []string
	// outline: the read wants to know that the studies are there, and whose, but not all their instances.
	// It decides what is retrieved or allowed, so an old draft will not do.
	outline bool
}

func aboutStudy(uid string) subject { return subject{studies: []string{uid}} }

func outlineOf(uid string) subject { return subject{studies: []string{uid}, outline: true} }

// subjectOf returns what a query names by UIDs.
func subjectOf(q *Query) (about subject) {
	for _, k := range q.Keys {
		switch {
		case slices.Contains(k.Values, "*"):
		case k.Tag == keyStudy.tag && q.Level != LevelPatient:
			about.studies = k.Values
		case k.Tag == dicom.SOPInstanceUID && q.Level == LevelImage:
			about.instances = k.Values
		}
	}
	return about
}

// concerns reports whether anything waits of a subject.
func (s *pendingSet) concerns(about subject) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(about.instances) > 0 {
		return slices.ContainsFunc(about.instances, func(uid string) bool {
			return s.firstOf(uid) != nil || s.overflow.hasUID(uid)
		})
	}
	return slices.ContainsFunc(about.studies, func(uid string) bool {
		if s.byStudy[uid] != nil {
			return true
		}
		_, waits := s.overflow.lastOf(uid)
		return waits
	})
}

// itemsOf returns the items of a subject and all others under their SOP Instance UIDs, since the
// first version of a UID is served. They come in the order of arrival. fits is false when the
// subject has more than most instances.
func (p *pendingSnapshot) itemsOf(about subject, most int) (items []catalog.AddItem, fits bool, err error) {
	uids, err := p.instancesOf(about, most)
	if err != nil || len(uids) > most {
		return nil, false, err
	}
	var found []catalog.Queued
	for _, e := range p.inMemory {
		if uids[e.Item.SOPInstanceUID] {
			found = append(found, e)
		}
	}
	if p.overflow != nil {
		for uid := range uids {
			numbers, _, err := p.overflow.Under(uid)
			if err != nil {
				return nil, false, err
			}
			for _, number := range numbers {
				e, err := p.overflow.Get(number)
				if err != nil {
					return nil, false, err
				}
				found = append(found, e)
			}
		}
	}
	slices.SortFunc(found, func(a, b catalog.Queued) int { return cmp.Compare(a.Number, b.Number) })
	for _, e := range found {
		items = append(items, *e.Item)
	}
	return items, true, nil
}

// instancesOf returns the SOP Instance UIDs of a subject. It may stop once it has more than most.
func (p *pendingSnapshot) instancesOf(about subject, most int) (map[string]bool, error) {
	uids, studies := set(about.instances), set(about.studies)
	if len(uids) > 0 {
		return uids, nil
	}
	for _, e := range p.inMemory {
		if studies[e.Item.StudyInstanceUID] {
			uids[e.Item.SOPInstanceUID] = true
		}
	}
	if p.overflow == nil {
		return uids, nil
	}
	for study := range studies {
		err := p.overflow.EachOf(study, func(uid string) bool {
			uids[uid] = true
			return len(uids) <= most
		})
		if err != nil {
			return nil, err
		}
	}
	return uids, nil
}
