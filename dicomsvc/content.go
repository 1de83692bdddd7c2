package dicomsvc

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// contentSum makes the dicom.ContentDigest of a data set that is written to it.
type contentSum struct {
	*io.PipeWriter
	done   chan struct{} // closed once digest and err are good
	digest [sha256.Size]byte
	err    error
}

var errContentEnded = errors.New("nobody asks for the digest any more")

func newContentSum(syntax string) *contentSum {
	r, w := io.Pipe()
	c := &contentSum{PipeWriter: w, done: make(chan struct{})}
	go func() { // ends with the data set, which end or stop ends
		defer close(c.done)
		c.digest, c.err = dicom.ContentDigest(r, syntax)
		r.CloseWithError(c.err) // for whoever still writes
	}()
	return c
}

// end returns the digest of all that was written.
func (c *contentSum) end() ([sha256.Size]byte, error) {
	c.Close()
	<-c.done
	return c.digest, c.err
}

// stop gives the digest up. After end it does nothing.
func (c *contentSum) stop() {
	c.CloseWithError(errContentEnded)
	<-c.done
}

// resent returns the version that is served under a SOP Instance UID, or will be once it is sent again; nil when there is none. What comes now may be the
// same in another encoding.
func (a *Archive) resent(ctx context.Context, known *lookup) *catalog.Located {
	list, err := known.now(ctx)
	if len(list) == 0 || err != nil { // commit looks again, and tells what is wrong
		return nil
	}
	if l := &list[0]; l.Served || len(list) == 1 && l.EndsRejection(a.cfg.Now()) {
		return l
	}
	return nil
}

// sentAgain ends the rejection of an instance that is shown again when it is sent again: the ring takes only the same bytes for that.
func (a *Archive) sentAgain(ctx context.Context, l *catalog.Located, arrival time.Time) error {
	if !l.EndsRejection(arrival) {
		return nil
	}
	what := Removal{Study: l.Instance.StudyInstanceUID, Instances: []string{l.Instance.SOPInstanceUID}}
	return a.decideRemoval(ctx, a.itself(), ActionRestore, what.Study, catalog.Restore{Removal: what})
}

// repeats reports whether what was sent has the content of a stored version, which then is read from beginning to end, is still served and is as safe as
// an acknowledgement promises (design P1). False also when that cannot be found out within contentWait: then both are kept.
func (a *Archive) repeats(ctx context.Context, stored *catalog.Located, sent *contentSum) bool {
	digest, err := sent.end()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, contentWait)
	defer cancel()
	if a.cfg.CatchUp != nil {
		if err := a.cfg.CatchUp(ctx); err != nil { // it may be deleted, of which nobody could tell here
			return false
		}
	}
	if !a.isSafe(ctx, stored) {
		return false
	}
	kept, err := a.contentOf(ctx, stored)
	if err != nil {
		a.cfg.Log.Warn("stored version not compared with what came under its UID, both are kept", "version", stored.Instance.Version, "err", err)
		return false
	}
	now := a.resent(ctx, &lookup{catalog: a.catalog, uid: stored.Instance.SOPInstanceUID})
	if kept != digest || now == nil || now.Instance.Version != stored.Instance.Version {
		return false
	}
	return a.sentAgain(ctx, now, a.cfg.Now()) == nil
}

// contentOf reads a stored version.
func (a *Archive) contentOf(ctx context.Context, l *catalog.Located) (digest [sha256.Size]byte, err error) {
	o, err := a.open(ctx, newInstance(*l))
	if err != nil {
		return digest, err
	}
	defer o.Close()
	sum := newContentSum(l.Instance.TransferSyntaxUID)
	defer sum.stop()
	if _, err := o.WriteStored(sum); err != nil {
		return digest, err
	}
	return sum.end()
}

// isSafe reports whether a version survives the loss of a node where there are two: in a pack by the shards that are there now, or in the journals of nodes
// that are up, on two sites where there are two.
func (a *Archive) isSafe(ctx context.Context, l *catalog.Located) bool {
	nodes := a.cfg.Topology()
	data, up := 0, map[place.NodeID]bool{}
	for _, n := range nodes {
		if n.Data {
			data++
			up[n.ID] = n.Live
		}
	}
	if l.State == catalog.VersionSealed {
		p, err := a.catalog.Pack(ctx, l.Pack)
		return err == nil && (data < 2 || place.Survives(p.Geometry, place.Lost(nodes).Strike(p.Placement), func(id place.NodeID) bool { return up[id] }).Meets(place.SurviveNode))
	}
	holders := 0
	for _, id := range l.Holders {
		if up[id] {
			holders++
		}
	}
	return !l.Spooled && holders >= min(2, data)
}

// contentLoop answers, at the ring's leader, the questions of quality control about versions that say what the served one says: they came at the same
// moment as that one, on an island, or while it could not be read. An answer that was undone is not given again.
func (a *Archive) contentLoop(ctx context.Context) {
	next := map[catalog.VersionID]time.Time{} // when a version is compared again
	for range ticks(ctx, contentTick) {
		if a.cfg.Leads == nil || !a.cfg.Leads() {
			clear(next)
			continue
		}
		if err := a.answerRepeated(ctx, next); err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("versions in quality control not compared, will be tried again", "err", err)
		}
	}
}

// answerRepeated compares up to contentAtOnce versions.
func (a *Archive) answerRepeated(ctx context.Context, next map[catalog.VersionID]time.Time) error {
	var items []catalog.QCItem
	for item, err := range a.catalog.QC(ctx) {
		if err != nil {
			return err
		}
		if item.Kind == catalog.QCDigest && !a.cfg.Now().Before(next[item.Version]) {
			if items = append(items, item); len(items) == contentAtOnce {
				break
			}
		}
	}
	if len(next) > contentKnownMax {
		clear(next)
	}
	undone, err := a.answersUndone(ctx, items)
	if err != nil {
		return err
	}
	for _, item := range items {
		if undone[item.Version] {
			next[item.Version] = endOfTime
			continue
		}
		same, err := a.sameContent(ctx, item.Served, item.Version)
		if err == nil && same {
			err = a.sentAgainAs(ctx, item.Version)
		}
		if err == nil && same {
			_, err = a.Settle(ctx, a.itself(), item, AnswerKeep, "the same content in another encoding")
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		next[item.Version] = endOfTime
		var odd *dicom.ParseError // it will not be easier to read
		if err != nil && !errors.As(err, &odd) {
			a.cfg.Log.Debug("a question of quality control stays open", "version", item.Version, "err", err)
			next[item.Version] = a.cfg.Now().Add(contentAgain)
		}
	}
	return nil
}

// sentAgainAs is sentAgain for an instance that was sent again as another version.
func (a *Archive) sentAgainAs(ctx context.Context, v catalog.VersionID) error {
	l, err := a.catalog.Find(ctx, v)
	if err != nil {
		return err
	}
	return a.sentAgain(ctx, &l, l.Instance.ReceivedAt)
}

// answersUndone returns the versions about which somebody has taken an answer back, this node's or a person's: people decide about them.
func (a *Archive) answersUndone(ctx context.Context, items []catalog.QCItem) (map[catalog.VersionID]bool, error) {
	if len(items) == 0 {
		return nil, nil
	}
	undone := map[catalog.VersionID]bool{}
	all, err := a.catalog.Corrections(ctx)
	for _, c := range all {
		if c.QC == catalog.QCDigest && c.Undone() {
			undone[c.Version] = true
		}
	}
	return undone, err
}

// sameContent reads two versions.
func (a *Archive) sameContent(ctx context.Context, one, other catalog.VersionID) (bool, error) {
	var digests [2][sha256.Size]byte
	for i, v := range []catalog.VersionID{one, other} {
		l, err := a.catalog.Find(ctx, v)
		if err != nil {
			return false, err
		}
		if digests[i], err = a.contentOf(ctx, &l); err != nil {
			return false, err
		}
	}
	return digests[0] == digests[1], nil
}
