package verify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/handover"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/peer"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// compare compares one study. If part of it is missing, both sides are asked again, because the
// source may have dropped an instance or the job may have copied it meanwhile.
func (r *report) compare(ctx context.Context, source peer.Archive, study listed, inList bool) (*finding, error) {
	if !dicom.UsableUID(study.uid) {
		f := &finding{study: study, studies: 1}
		f.note(Missing, "", "", "the study has no usable UID, so it cannot be retrieved; export it at the source, and import the files")
		return f, nil
	}
	f, err := r.compareOnce(ctx, source, study, inList)
	if err == nil && f.here > 0 && slices.ContainsFunc(f.differences, func(d Difference) bool { return d.Kind == Missing }) {
		return r.compareOnce(ctx, source, study, inList)
	}
	return f, err
}

func (r *report) compareOnce(ctx context.Context, source peer.Archive, study listed, inList bool) (*finding, error) {
	c := &comparison{finding: finding{study: study, studies: 1}, source: r.req.Source, nodes: r.cfg.Ring.Nodes()}
	failure, err := r.patiently(ctx, func() (err error) {
		c.contents, c.copied, err = describe(ctx, source, study.uid)
		return err
	})
	if err != nil {
		return nil, err
	}
	if c.record, c.inLedger, err = r.ledger.Study(ctx, r.req.Source, study.uid); err != nil {
		return nil, err
	}
	reader, done, err := r.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(study.uid))
	if err != nil {
		return nil, err
	}
	defer done()
	if err := c.readRing(ctx, reader); err != nil {
		return nil, err
	}
	if c.erased {
		c.study = listed{uid: study.uid} // the report must not name an erased patient
	}
	switch absent := errors.Is(failure, remote.ErrNoStudy); {
	case absent && !inList && len(c.held) > 0:
		c.studies = 0
		c.note(OnlyHere, "", "", "the source no longer lists the study; the ring keeps its copy")
	case absent && !inList:
		c.studies = 0
		c.note(Gone, "", "", "the source listed the study earlier and no longer has it; it is not in the ring")
	case absent:
		c.note(Unreadable, "", "", "the source lists the study, but does not find it by its UID")
	case failure != nil:
		c.note(Unreadable, "", "", "the source does not list the instances: "+failure.Error())
	default:
		if !inList {
			c.note(Unproven, "", "", "the source has the study, but left it out of its list, so it may leave out others; if the study is new, repeat the report")
		}
		if err = c.run(ctx); err == nil && len(c.held) > 0 {
			err = r.compareKnowledge(ctx, c)
		}
	}
	return &c.finding, err
}

// A comparison holds both sides of one study.
type comparison struct {
	finding
	source   string
	contents remote.Contents
	copied   handover.Copy
	record   ledger.Study
	inLedger bool
	erased   bool // the whole study was deleted or erased in the ring
	// rejectedThere holds the instances that a source that is a ring has rejected.
	rejectedThere map[string]bool

	reader *catalog.Reader
	nodes  []place.Node
	// held are the ring's versions of the study's instances, by SOP Instance UID.
	held     map[string][]catalog.Located
	packs    map[place.PackID]place.Survive
	unsealed int
	// strangers counts the instances that the source neither lists nor has sent.
	strangers int
	// weak counts the instances that survive less than a site, by what they survive.
	weak map[place.Survive]int
}

func (c *comparison) readRing(ctx context.Context, reader *catalog.Reader) error {
	c.reader, c.held = reader, map[string][]catalog.Located{}
	c.packs, c.weak = map[place.PackID]place.Survive{}, map[place.Survive]int{}
	for l, err := range reader.Versions(ctx, c.study.uid, "") {
		if status.IsNotFound(err) {
			break
		}
		if err != nil {
			return err
		}
		if uid := l.Instance.SOPInstanceUID; l.State != catalog.VersionLimbo {
			c.held[uid] = append(c.held[uid], l)
		}
	}
	erased, err := reader.Erased(ctx, c.study.uid)
	c.erased = erased && len(c.held) == 0
	return err
}

func (c *comparison) run(ctx context.Context) error {
	c.instances = max(c.contents.Count, len(c.contents.Instances))
	if c.erased {
		c.deleted = max(c.instances, 1)
		c.instances = c.deleted
		c.note(Deleted, "", "", "the study was deleted in the ring, and is not copied again")
		return nil
	}
	if d := c.copied.Dossier; d != nil {
		c.rejectedThere = map[string]bool{}
		for _, uid := range slices.Concat(slices.Collect(maps.Values(d.Rejected))...) {
			c.rejectedThere[uid] = true
		}
	}
	unlisted := maps.Clone(c.held)
	for _, in := range c.contents.Instances {
		delete(unlisted, in.UID)
		if err := c.instance(ctx, in); err != nil {
			return err
		}
	}
	c.foldMissing()
	for _, uid := range slices.Sorted(maps.Keys(unlisted)) {
		in := unlisted[uid][0].Instance
		if c.contents.Doubt == "" {
			c.note(OnlyHere, in.SeriesInstanceUID, uid, "the ring has the instance, and the source does not list it")
		} else if err := c.judge(ctx, remote.Instance{Series: in.SeriesInstanceUID, UID: uid}, unlisted[uid]); err != nil {
			return err
		}
	}
	if c.contents.Doubt != "" {
		for _, versions := range unlisted {
			if c.isForeign(versions) {
				c.strangers++
			}
		}
		c.settleDoubt()
	}
	if c.unsealed > 0 {
		c.note(Unsealed, "", "", fmt.Sprintf("instances that are not sealed yet: %d; repeat the report in a few minutes", c.unsealed))
	}
	for _, survives := range slices.Sorted(maps.Keys(c.weak)) {
		c.note(Weak, "", "", fmt.Sprintf("instances that would not survive the loss of a site: %d; with the nodes that are up they survive %s; run osteon doctor",
			c.weak[survives], survives.Phrase()))
	}
	return nil
}

// instance looks for one instance of the source.
func (c *comparison) instance(ctx context.Context, in remote.Instance) error {
	if versions := c.held[in.UID]; len(versions) > 0 {
		return c.judge(ctx, in, versions)
	}
	versions, err := c.reader.Locate(ctx, in.UID)
	if err != nil && !status.IsNotFound(err) {
		return err
	}
	if i := slices.IndexFunc(versions, func(l catalog.Located) bool { return l.State != catalog.VersionLimbo }); i >= 0 {
		c.note(Differs, in.Series, in.UID, fmt.Sprintf("the ring has this UID in another study, %s; send the instance to the ring, and decide in osteon qc list",
			versions[i].Instance.StudyInstanceUID))
		return nil
	}
	erased, err := c.reader.Erased(ctx, in.UID, in.Series, c.study.uid)
	if erased {
		c.deleted++
		c.note(Deleted, in.Series, in.UID, "the instance was deleted in the ring, and is not copied again")
	} else {
		c.note(Missing, in.Series, in.UID, c.whyMissing())
	}
	return err
}

func (c *comparison) whyMissing() string {
	switch {
	case c.copied.Dossier != nil && len(c.held) > 0 && c.record.State != ledger.Waiting && c.record.Why == "":
		return "it has not been copied; if the source has restored it, run osteon study restore --instance here; then run osteon ae fetch"
	case !c.inLedger:
		return "no migration has listed the study yet"
	case c.record.State == ledger.Copied:
		return "the source did not list it when the study was copied"
	case c.record.Why != "":
		return "the last try to copy the study failed: " + c.record.Why
	}
	return "the study is waiting to be copied"
}

// foldMissing makes one difference of a study that nobody has tried to copy. A report in the middle
// of a migration would otherwise have a row for each of millions of instances.
func (c *comparison) foldMissing() {
	n := len(c.differences)
	if n < 2 || c.here > 0 || c.record.Why != "" || slices.ContainsFunc(c.differences, func(d Difference) bool { return d.Kind != Missing }) {
		return
	}
	c.differences = nil
	c.note(Missing, "", "", fmt.Sprintf("all %d instances are missing: %s", c.instances, c.whyMissing()))
}

// judge examines an instance that the ring has. All its versions must be safe, because any of them
// may be the source's.
func (c *comparison) judge(ctx context.Context, in remote.Instance, versions []catalog.Located) error {
	c.here++
	sealed, weakest, disputed := true, place.SurviveSite, false
	for _, l := range versions {
		if len(versions) > 1 {
			open, err := c.reader.InQC(ctx, l.Instance.Version)
			if disputed = disputed || open; err != nil {
				return err
			}
		}
		if l.State != catalog.VersionSealed {
			sealed = false
			continue
		}
		survives, err := c.survives(ctx, l.Pack)
		if err != nil {
			return err
		}
		if !survives.Meets(weakest) {
			weakest = survives
		}
	}
	switch {
	case !sealed:
		c.unsealed++
	case weakest != place.SurviveSite:
		c.weak[weakest]++
	default:
		c.sealed++
	}
	switch {
	case disputed:
		c.note(Disputed, in.Series, in.UID, "the ring has several versions of the instance; choose one in osteon qc list")
	case in.Class != "" && !slices.ContainsFunc(versions, func(l catalog.Located) bool { return l.Instance.SOPClassUID == in.Class }):
		c.note(Differs, in.Series, in.UID, fmt.Sprintf("the SOP class is %s at the source, and %s in the ring", in.Class, versions[0].Instance.SOPClassUID))
	case versions[0].Rejected != 0 && c.copied.Dossier != nil && !c.rejectedThere[in.UID]:
		c.note(Lacking, in.Series, in.UID, "the source shows the instance, and the ring has rejected it; run osteon study restore here, or reject it there")
	case versions[0].Rejected != 0:
		c.note(Rejected, in.Series, in.UID, "the instance is stored, but was rejected in the ring")
	default:
		c.candidates = append(c.candidates, pick{study: c.study, series: in.Series, instance: in.UID, foreign: c.isForeign(versions)})
	}
	return nil
}

// isForeign reports whether all versions of an instance came from other senders than the source.
func (c *comparison) isForeign(versions []catalog.Located) bool {
	return !slices.ContainsFunc(versions, func(l catalog.Located) bool { return l.Instance.CallingAE == c.source })
}

// survives returns what a pack survives on the nodes that are up, without its lost shards.
func (c *comparison) survives(ctx context.Context, id place.PackID) (place.Survive, error) {
	if known, ok := c.packs[id]; ok {
		return known, nil
	}
	pack, err := c.reader.Pack(ctx, id)
	if status.IsNotFound(err) { // it was sealed anew a moment ago
		return place.SurviveNone, nil
	}
	if err != nil {
		return "", err
	}
	c.packs[id] = place.Survives(pack.Geometry, place.Lost(c.nodes).Strike(pack.Placement), func(id place.NodeID) bool {
		return slices.ContainsFunc(c.nodes, func(n place.Node) bool { return n.ID == id && n.Live })
	})
	return c.packs[id], nil
}

// settleDoubt judges a study whose instances the source does not list completely. An
// instance from another sender proves nothing, because it may have been added in the ring.
func (c *comparison) settleDoubt() {
	count, have := c.contents.Count, c.here+c.deleted
	c.instances = max(c.instances, have)
	switch {
	case count == 0 && len(c.contents.Instances) == 0 && c.seriesAgree():
		c.note(Empty, "", "", "the source has no instance of the study")
	case count > have:
		c.note(Missing, "", "", fmt.Sprintf("the source counts %d instances, and the ring has %d: %s", count, have, c.whyMissing()))
	case count == have && c.strangers == 0 && c.seriesAgree():
	case c.record.State == ledger.Copied && count <= max(c.record.Instances, have-c.strangers) && c.seriesAgree():
		c.note(Counted, "", "", c.contents.Doubt+"; the migration retrieved the whole study")
	default:
		c.note(Unproven, "", "", c.contents.Doubt+"; only a migration of the whole study can show that nothing is missing")
	}
}

// seriesAgree reports whether no series has fewer instances in the ring than the source counts.
func (c *comparison) seriesAgree() bool {
	have := map[string]int{}
	for _, versions := range c.held {
		have[versions[0].Instance.SeriesInstanceUID]++
	}
	for _, d := range c.differences {
		if d.Kind == Deleted {
			have[d.Series]++
		}
	}
	for series, n := range c.contents.SeriesCounts {
		if have[series] < n {
			return false
		}
	}
	return true
}
