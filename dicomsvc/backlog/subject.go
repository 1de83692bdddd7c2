package backlog

import (
	"cmp"
	"maps"
	"slices"

	"osteon/raft/catalog"
)

// A Subject says what a read is about: the listed instances, or else the listed studies. If it
// lists both, the read also learns whether the studies exist, and whose they are.
type Subject struct {
	Studies, Instances []string
	// Outline means that the read needs only the existence and the patient of each study. Such a
	// read decides what is retrieved or allowed, so it never uses an outdated draft.
	Outline bool
}

// AboutStudy returns the subject of a read that needs all instances of a study.
func AboutStudy(uid string) Subject { return Subject{Studies: []string{uid}} }

// OutlineOf returns the subject of a read that needs only a study's existence and its patient.
func OutlineOf(uid string) Subject { return Subject{Studies: []string{uid}, Outline: true} }

// isNamed reports whether the subject lists any study or instance.
func (s Subject) isNamed() bool { return len(s.Studies)+len(s.Instances) > 0 }

// concerns reports whether anything waits of a subject.
func (s *pendingSet) concerns(about Subject) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(about.Instances) > 0 {
		return slices.ContainsFunc(about.Instances, func(uid string) bool {
			return s.firstOf(uid) != nil || s.overflow.hasUID(uid)
		})
	}
	return slices.ContainsFunc(about.Studies, func(uid string) bool {
		if s.byStudy[uid] != nil {
			return true
		}
		_, waits := s.overflow.lastOf(uid)
		return waits
	})
}

// itemsOf returns the items of a subject and all others under their SOP Instance UIDs, since the
// first version of a UID is served. It adds the first item of each study, which decides the study's
// patient. They come in the order of arrival. fits is false when the subject has more than most
// instances.
func (p *pendingSnapshot) itemsOf(about Subject, most int) (items []catalog.AddItem, fits bool, err error) {
	uids, err := p.instancesOf(about, most)
	if err != nil || len(uids) > most {
		return nil, false, err
	}
	err = p.addFirstOf(about.Studies, uids)
	for known := 0; known < len(uids) && err == nil; {
		known = len(uids)
		if items, err = p.itemsUnder(uids); err == nil {
			err = p.addFirstOf(studiesOf(items), uids)
		}
	}
	return items, err == nil, err
}

// withStudiesOf returns some items together with the first item of each study that waits under one
// of some Patient IDs. The results are those of itemsOf.
func (p *pendingSnapshot) withStudiesOf(patients map[string]bool, items []catalog.AddItem, most int) (_ []catalog.AddItem, fits bool, _ error) {
	uids, studies := map[string]bool{}, map[string]bool{}
	for _, e := range p.inMemory {
		if patients[e.Item.PatientKey.ID] {
			studies[e.Item.StudyInstanceUID] = true
		}
	}
	if p.overflow != nil {
		for id := range patients {
			err := p.overflow.EachStudyOf(id, func(study string) bool { studies[study] = true; return len(studies) <= most })
			if err != nil {
				return nil, false, err
			}
		}
	}
	for i := range items {
		uids[items[i].SOPInstanceUID] = true
	}
	known := len(uids)
	if err := p.addFirstOf(slices.Collect(maps.Keys(studies)), uids); err != nil || len(studies) > most {
		return nil, false, err
	}
	if len(uids) == known {
		return items, true, nil
	}
	return p.itemsOf(Subject{Instances: slices.Collect(maps.Keys(uids))}, most)
}

// addFirstOf adds the SOP Instance UID of each study's oldest item to uids.
func (p *pendingSnapshot) addFirstOf(studies []string, uids map[string]bool) error {
	left := setOf(studies)
	for _, e := range p.inMemory {
		if left[e.Item.StudyInstanceUID] {
			uids[e.Item.SOPInstanceUID] = true
			delete(left, e.Item.StudyInstanceUID)
		}
	}
	if p.overflow == nil {
		return nil
	}
	for study := range left {
		if err := p.overflow.EachOf(study, func(uid string) bool { uids[uid] = true; return false }); err != nil {
			return err
		}
	}
	return nil
}

// studiesOf returns the Study Instance UIDs of some items, each once.
func studiesOf(items []catalog.AddItem) (studies []string) {
	for i := range items {
		studies = append(studies, items[i].StudyInstanceUID)
	}
	slices.Sort(studies)
	return slices.Compact(studies)
}

// itemsUnder returns the items under some SOP Instance UIDs, in the order of arrival.
func (p *pendingSnapshot) itemsUnder(uids map[string]bool) (items []catalog.AddItem, _ error) {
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
				return nil, err
			}
			for _, number := range numbers {
				e, err := p.overflow.Get(number)
				if err != nil {
					return nil, err
				}
				found = append(found, e)
			}
		}
	}
	slices.SortFunc(found, func(a, b catalog.Queued) int { return cmp.Compare(a.Number, b.Number) })
	for _, e := range found {
		items = append(items, *e.Item)
	}
	return items, nil
}

// instancesOf returns the SOP Instance UIDs of a subject. It may stop once it has more than most.
func (p *pendingSnapshot) instancesOf(about Subject, most int) (map[string]bool, error) {
	uids, studies := setOf(about.Instances), setOf(about.Studies)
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

func setOf(uids []string) map[string]bool {
	set := make(map[string]bool, len(uids))
	for _, uid := range uids {
		set[uid] = true
	}
	return set
}
