package rescue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// This file finds the instances that the ring hid, so that no other archive shows them. A catalog
// knows all rejections. A table has only those of people, and the rejection notes have the others.

// reasonWords are those of osteon study reject. They name the folders in Config.Rejected.
var reasonWords = map[catalog.Reason]string{
	catalog.RejectedForQuality: "quality", catalog.RejectedForSafety: "safety",
	catalog.RejectedForWorklist: "worklist", catalog.RejectedAsExpired: "expired",
}

// A RejectedStudy counts the instances of a study that were rejected for one reason.
type RejectedStudy struct {
	Study     string `json:"study"`
	Reason    string `json:"reason"`
	Instances int    `json:"instances"`
}

type instanceName struct{ study, uid string }

// A cause is a decision of a person, or a note, that rejects an instance.
type cause struct {
	reason catalog.Reason
	note   instanceName // zero for a person's decision
	// isApplied is set if the catalog has the note or decision, and so knows whether it still counts.
	isApplied bool
}

// rejections holds the causes that the table and the notes give.
type rejections struct {
	causes    map[instanceName][]cause
	read      map[[32]byte]bool     // the versions of key object selections that were read
	counted   map[RejectedStudy]int // the keys have no count
	overruled map[string][]string   // see Report.Overruled
	// unsent holds the notes that would hide an instance which a person has restored.
	unsent  map[instanceName]bool
	expired map[string]bool // see Report.Expired
}

func newRejections() rejections {
	return rejections{map[instanceName][]cause{}, map[[32]byte]bool{}, map[RejectedStudy]int{}, map[string][]string{}, map[instanceName]bool{}, map[string]bool{}}
}

func (rs rejections) add(named catalog.Removal, c cause) {
	for _, uid := range named.Instances {
		name := instanceName{named.Study, uid}
		rs.causes[name] = append(rs.causes[name], c)
	}
}

// isRevoked reports whether a person or another note rejects a note. asking holds the notes that
// wait for the answer, because notes may name each other.
func (rs rejections) isRevoked(note instanceName, asking ...instanceName) bool {
	asking = append(asking, note)
	return slices.ContainsFunc(rs.causes[note], func(c cause) bool {
		return !slices.Contains(asking, c.note) && !rs.isRevoked(c.note, asking...)
	})
}

// isRejectedLater reports whether a note is rejected for a cause that the catalog lacks.
func (rs rejections) isRejectedLater(note instanceName) bool {
	return slices.ContainsFunc(rs.causes[note], func(c cause) bool { return !c.isApplied && c.note != note })
}

func (rs rejections) report(r *Report) {
	if len(rs.overruled) > 0 {
		r.Overruled = rs.overruled
	}
	for _, study := range slices.SortedFunc(maps.Keys(rs.counted), func(a, b RejectedStudy) int {
		return cmp.Or(cmp.Compare(a.Study, b.Study), cmp.Compare(a.Reason, b.Reason))
	}) {
		study.Instances = rs.counted[study]
		r.RejectedStudies = append(r.RejectedStudies, study)
	}
}

// readNote records which instances a rejection note names. It ignores any other instance. As in a
// ring, a note that cannot be parsed rejects nothing.
func (r *run) readNote(ctx context.Context, study string, in *erasure.ManifestInstance, from erasure.Object) error {
	if in.SOPClassUID != backlog.KeyObjectSelection || r.rejections.read[in.Version] {
		return nil
	}
	source := &watched{Object: from}
	header, err := receivedHeader(ctx, in, source, dicom.Limits{})
	if source.failed != nil {
		return source.failed
	}
	if r.rejections.read[in.Version] = true; err != nil {
		r.cfg.Log.Warn("a key object selection cannot be parsed; if it is a rejection note, it rejects nothing", "version", fmt.Sprintf("%x", in.Version[:8]), "err", err)
		return nil
	}
	c := cause{reason: noteReason(header), note: instanceName{study, in.SOPInstanceUID}}
	if c.reason == 0 {
		return nil
	}
	if r.cfg.Catalog != nil {
		_, err := r.cfg.Catalog.Find(ctx, in.Version)
		c.isApplied = err == nil
	}
	r.rejections.add(catalog.Removal{Study: study, Instances: []string{in.SOPInstanceUID}}, c) // a note is hidden too
	for _, named := range backlog.Noted(header) {
		r.rejections.add(named, c)
	}
	return nil
}

func noteReason(header *dicom.Dataset) catalog.Reason {
	title := new(dicom.Dataset)
	dicom.SetItems(title, dicom.ConceptNameCodeSequence, dicom.ItemsOf(header, dicom.ConceptNameCodeSequence)...)
	attributes, _ := title.Encode(nil, dicom.ExplicitVRLittleEndian) // without them there is no reason
	return backlog.NoteReason(&catalog.Instance{SOPClassUID: backlog.KeyObjectSelection, Attributes: attributes})
}

// rejection returns why an instance is rejected, or 0. The catalog overrides the causes that it
// has applied, because a person may have ended them. It does not for a note that was revoked later.
// staysHidden says that the table, or a note that is sent, gives a restored ring the same reason.
func (r *run) rejection(ctx context.Context, study string, in *erasure.ManifestInstance) (reason catalog.Reason, staysHidden bool) {
	shownIn, uid, _, _ := r.table.amended.of(study, in)
	isJudged := false
	if r.cfg.Catalog != nil && uid == in.SOPInstanceUID { // Find ignores the UID that a decision gave
		l, err := r.cfg.Catalog.Find(ctx, in.Version)
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			r.cfg.Log.Warn("rejection not read from the catalog; using the backup and the notes", "err", err)
		}
		reason, isJudged = l.Rejected, err == nil && l.State != catalog.VersionLimbo
	}
	name, rs := instanceName{study, uid}, r.rejections
	causes := slices.Concat(rs.causes[name], rs.causes[instanceName{shownIn, uid}])
	if slices.ContainsFunc(causes, func(c cause) bool { return c.reason == reason && rs.isRejectedLater(c.note) }) {
		reason, isJudged = 0, false
	}
	causes = slices.DeleteFunc(causes, func(c cause) bool { return c.note != name && rs.isRevoked(c.note) })
	for _, c := range causes {
		if !(isJudged && c.isApplied) && isStricter(c.reason, reason) {
			reason = c.reason
		}
	}
	if rs.expired[shownIn] && (r.cfg.Catalog == nil || r.tableNewer) && isStricter(catalog.RejectedAsExpired, reason) {
		reason = catalog.RejectedAsExpired
	}
	for _, c := range causes {
		if c.note == (instanceName{}) || !isStricter(c.reason, reason) {
			continue
		}
		if rs.unsent[c.note] = true; reason == 0 && !slices.Contains(rs.overruled[shownIn], uid) {
			rs.overruled[shownIn] = append(rs.overruled[shownIn], uid)
		}
	}
	// An expired image that arrives again is shown, so a person's decision does not keep it hidden.
	// A deletion that waits has the reason quality too, which does.
	hides := func(c cause) bool {
		return c.reason == reason && (c.note != instanceName{} || reason != catalog.RejectedAsExpired) ||
			reason == catalog.RejectedAsExpired && c.reason == catalog.RejectedForQuality
	}
	return reason, slices.ContainsFunc(causes, hides) &&
		!slices.ContainsFunc(causes, func(c cause) bool { return rs.unsent[c.note] })
}

// isStricter reports whether the reason a hides an instance from more people than b, which may be 0.
func isStricter(a, b catalog.Reason) bool {
	return b == 0 || b.Rule().QualityView && !a.Rule().QualityView
}
