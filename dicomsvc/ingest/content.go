package ingest

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/transform"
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
func (s *Service) resent(ctx context.Context, known *lookup) *catalog.Located {
	list, err := known.now(ctx)
	if len(list) == 0 || err != nil { // commit looks again, and tells what is wrong
		return nil
	}
	if l := &list[0]; l.Served || len(list) == 1 && l.EndsRejection(s.cfg.Now()) {
		return l
	}
	return nil
}

// repeats reports whether what was sent has the content of a stored version, which then is read from beginning to end, is still served and is as safe as
// an acknowledgement promises. False also when that cannot be found out within contentWait: then both are kept.
func (s *Service) repeats(ctx context.Context, stored *catalog.Located, sent *contentSum, header *dicom.Dataset) bool {
	digest, err := sent.end()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, contentWait)
	defer cancel()
	if err := s.cfg.Ring.Wait(ctx); err != nil { // it may be deleted, of which nobody could tell here
		return false
	}
	if !s.isSafe(ctx, stored) {
		return false
	}
	kept, err := ContentDigest(ctx, s.cfg.Source, stored)
	if err == nil && kept != digest && transform.IsMarkedReplaced(header) { // it comes back from an export or a send
		kept, err = ReplacedDigest(ctx, s.cfg.Source, stored)
	}
	if err == nil && kept != digest && header.Get(dicom.OriginalAttributesSequence) != nil {
		kept, err = s.foreignDigest(ctx, stored, header)
	}
	if err != nil {
		s.cfg.Log.Warn("comparison of two versions of an instance failed; keeping both", "version", stored.Instance.Version, "err", err)
		return false
	}
	now := s.resent(ctx, &lookup{catalog: s.cfg.Catalog, uid: stored.Instance.SOPInstanceUID})
	if kept != digest || now == nil || now.Instance.Version != stored.Instance.Version {
		return false
	}
	return s.cfg.SentAgain(ctx, now, s.cfg.Now()) == nil
}

// foreignDigest returns the digest that a version has when it leaves under the Patient ID in header.
// It takes the ID from there, because a device may send under another title than it receives. The digest
// is zero if that ID is not the patient's.
func (s *Service) foreignDigest(ctx context.Context, l *catalog.Located, header *dicom.Dataset) (digest [sha256.Size]byte, err error) {
	shown, err := s.cfg.Catalog.Shown(ctx, l.Instance.Version)
	if err != nil {
		return digest, err
	}
	to := catalog.PatientKey{ID: header.String(dicom.PatientID), Issuer: header.String(dicom.IssuerOfPatientID)}
	if isOwn, err := s.cfg.Finder.MayLeaveAs(ctx, shown.Whose.Patient, to); !isOwn || err != nil {
		return digest, err
	}
	in := retrieve.ForReceiver(s.cfg.Source, s.cfg.Source.Shown(shown, false), to)
	if transform.IsMarkedReplaced(header) {
		in = retrieve.AsReplaced(s.cfg.Source, in)
	}
	return digestOf(ctx, s.cfg.Source, in)
}

// ReplacedDigest is ContentDigest for a report with the mark of a replaced one.
func ReplacedDigest(ctx context.Context, source *retrieve.Source, l *catalog.Located) (digest [sha256.Size]byte, err error) {
	return digestOf(ctx, source, retrieve.AsReplaced(source, retrieve.NewInstance(*l)))
}

// ContentDigest reads a stored version whole and returns its dicom.ContentDigest, which does not
// depend on the encoding.
func ContentDigest(ctx context.Context, source *retrieve.Source, l *catalog.Located) (digest [sha256.Size]byte, err error) {
	return digestOf(ctx, source, retrieve.NewInstance(*l))
}

// digestOf returns the dicom.ContentDigest of an instance as it leaves.
func digestOf(ctx context.Context, source *retrieve.Source, in *retrieve.Instance) (digest [sha256.Size]byte, err error) {
	o, err := source.OpenCorrected(retrieve.Uncached(ctx), in)
	if err != nil {
		return digest, err
	}
	defer o.Close()
	sum := newContentSum(in.TransferSyntaxUID)
	defer sum.stop()
	if _, err := o.WriteTo(sum); err != nil {
		return digest, err
	}
	return sum.end()
}

// isSafe reports whether a version survives the loss of a node where there are two: in a pack by the shards that are there now, or in the journals of nodes
// that are up, on two sites where there are two.
func (s *Service) isSafe(ctx context.Context, l *catalog.Located) bool {
	nodes := s.cfg.Ring.Nodes()
	data, up := 0, map[place.NodeID]bool{}
	for _, n := range nodes {
		if n.Data {
			data++
			up[n.ID] = n.Live
		}
	}
	if l.State == catalog.VersionSealed {
		p, err := s.cfg.Catalog.Pack(ctx, l.Pack)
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
