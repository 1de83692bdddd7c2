package dicomsvc

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/load"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// Outcome is what became of a stored object.
type Outcome uint8

const (
	// OutcomeStored: a new instance.
	OutcomeStored Outcome = iota
	// OutcomeIdentical: the same is stored already, byte by byte or in another encoding.
	OutcomeIdentical
	// OutcomeFurtherVersion: other bytes are served under this SOP Instance UID; these are kept beside
	// them until quality control decides.
	OutcomeFurtherVersion
	// OutcomeLimbo: the UID was erased; the object is neither served nor committed.
	OutcomeLimbo
	// OutcomeRejected: the instance was rejected; the object is kept out of sight.
	OutcomeRejected
)

// Warns reports whether the sender is told that queries do not give what it sent.
func (o Outcome) Warns() bool { return o >= OutcomeFurtherVersion }

// String returns the word of the audit record.
func (o Outcome) String() string {
	return [8]string{"stored", "identical", "further version", "limbo", "rejected"}[o&7]
}

// PutRequest is one object on its way in.
type PutRequest struct {
	Principal Principal
	// SOPClassUID and SOPInstanceUID are what the C-STORE command says; empty when nothing does.
	SOPClassUID, SOPInstanceUID string
	// StudyInstanceUID is the study that the object must belong to; empty: any.
	StudyInstanceUID string
	// TransferSyntaxUID is the syntax in which Body is encoded.
	TransferSyntaxUID string
	// Body is the data set, without file meta information.
	Body io.Reader
	// CallingAE is the sender's AE title, kept as provenance.
	CallingAE string
	// Issuer is who issued the Patient ID where the data set does not say (0010,0021). Empty: nobody known.
	Issuer string
	// ClaimedUID is the SOP Instance UID that something beside the data set names, file meta information for
	// instance; it is not held against the data set. Empty: SOPInstanceUID.
	ClaimedUID string
	// Identified, if not nil, is told the data set's own UIDs once they are read. Nothing is stored before it returns.
	Identified func(class, instance string)
}

// PutResult is what Put acknowledged.
type PutResult struct {
	SOPClassUID, SOPInstanceUID, StudyInstanceUID, SeriesInstanceUID string
	Digest                                                           [sha256.Size]byte
	Size                                                             int64
	Outcome                                                          Outcome
	Spooled                                                          bool
	// Comment explains an outcome other than OutcomeStored; it fits an Error Comment (64 characters).
	Comment string
}

// Put stores one object. When it returns without error the bytes are fsynced in the journals that the
// acknowledgement rule demands (design P1, PS3.4 §B.2.3); it streams, and holds neither bulk
// data nor long per-frame functional groups.
//
// Errors: ErrMismatch when the data set's UIDs are not those of the command or of the study asked for,
// ErrMalformed and ErrLimit when it cannot be read, ErrNonPatient when it belongs to no study, ErrResources and ErrFull when it cannot be made safe
// now, ErrDraining, ErrDenied, ErrPoison when the object made the node panic before. The identifying UIDs in
// the result are set as far as they were read.
func (a *Archive) Put(ctx context.Context, req PutRequest) (PutResult, error) {
	growStack(0)
	c := access{act: ActionStore, began: a.cfg.Now()}
	var result PutResult
	survived, err := a.poison.watch(req)
	if err != nil {
		a.meter.Stats().Refused.Add(1)
		c.who = req.Principal
		c.who.Node = a.cfg.Self
		a.record(ctx, &c, err)
		return PutResult{SOPClassUID: req.SOPClassUID, SOPInstanceUID: req.SOPInstanceUID}, err
	}
	defer survived()
	if c.who, err = a.permit(req.Principal, ActionStore); err == nil {
		result, err = a.put(ctx, req)
	} else {
		result = PutResult{SOPClassUID: req.SOPClassUID, SOPInstanceUID: req.SOPInstanceUID}
	}
	if err != nil {
		a.meter.Stats().Refused.Add(1)
	} else {
		c.instances, c.bytes, c.outcome = 1, result.Size, result.Outcome.String()
	}
	c.study = result.StudyInstanceUID
	a.record(ctx, &c, err)
	return result, err
}

// growStack makes the goroutine's stack as long as a store needs it while it is short. Stores that overlap have a new goroutine each, whose stack
// would be copied twice deep inside the catalog, frame by frame: a twentieth of what a small object costs.
//
//go:noinline
func growStack(i int) byte {
	var room [storeStackBytes]byte
	return room[i]
}

func (a *Archive) put(ctx context.Context, req PutRequest) (PutResult, error) {
	result := PutResult{SOPClassUID: req.SOPClassUID, SOPInstanceUID: req.SOPInstanceUID}
	if err := a.backlog.Ready(); err != nil { // before a byte is taken
		return result, err
	}
	in := &intake{source: req.Body, hash: sha256.New(), early: a.intakes.buffer(), meter: &a.meter}
	defer func() { a.intakes.putBuffer(in.early) }()
	scanner := takeScanner(in, req.TransferSyntaxUID, leanLimits)
	defer returnScanner(scanner)
	defer in.abandon()
	sender := a.sender(req.Principal)
	var (
		known  *lookup
		stored *catalog.Located
	)
	// begin opens the journals for an object that is identified, and moves what was held back there.
	begin := func(facts dicom.Facts) error {
		if req.Identified != nil {
			req.Identified(facts.SOPClassUID, facts.SOPInstanceUID)
		}
		in.to = a.store.Begin(ctx, []byte(facts.StudyInstanceUID))
		in.to.WhenDegraded(degraded[sender.Degraded])
		known = &lookup{catalog: a.catalog, uid: facts.SOPInstanceUID}
		if stored = a.resent(ctx, known); stored != nil {
			in.content = newContentSum(req.TransferSyntaxUID)
		}
		if err := in.release(); err != nil {
			return storeError(err)
		}
		return nil
	}
	in.spillAt, in.spill = earlyBytes, func() error {
		facts, err := identify(a.catalog, req, scanner.Partial(), sender.CharacterSet, &result)
		if errors.Is(err, dicom.ErrMissing) {
			return nil // the UIDs may still come
		}
		if err != nil {
			return err
		}
		return begin(facts)
	}
	header, err := scanner.Header()
	if err != nil {
		return result, in.explain(err)
	}
	in.spill = nil
	facts, err := identify(a.catalog, req, header, sender.CharacterSet, &result)
	if err == nil && in.to == nil {
		err = begin(facts)
	}
	if err != nil {
		return result, err
	}
	pixelOffset := scanner.Offset()
	if err := scanner.Rest(); err != nil {
		return result, in.explain(err)
	}
	if err := in.finish(); err != nil {
		return result, err
	}
	if scanner.Syntax().Deflated { // offsets of the inflated stream mean nothing in the stored one
		pixelOffset = in.size
	}
	req.TransferSyntaxUID = scanner.TransferSyntax()
	in.hash.Sum(result.Digest[:0])
	result.Size = in.size
	item, err := backlog.NewItem(facts, catalog.Instance{
		TransferSyntaxUID: req.TransferSyntaxUID, Digest: result.Digest, Size: result.Size, PixelOffset: pixelOffset,
		PatientKey: catalog.PatientKey{Issuer: req.Issuer}, ReceivedAt: a.cfg.Now(), ReceivedBy: a.cfg.Self, CallingAE: req.CallingAE,
	})
	if err != nil {
		return result, err
	}
	other := stored != nil && stored.Instance.Version != item.Instance.Version
	if other && noteReason(&item.Instance) == 0 && a.repeats(ctx, stored, in.content) { // a rejection note that comes again may reject again
		result.Outcome, result.Comment = OutcomeIdentical, "same content already stored in another encoding"
		a.count(result)
		return result, nil
	}
	a.source.Remember(&item.Instance, in.early.Bytes(), scanner.Frames())
	catalogued := a.cfg.Catalogued
	if sender.Ack != catalog.AckDefault {
		catalogued = sender.Ack == catalog.AckCatalogued
	}
	return a.commit(ctx, in.to, known, item, result, catalogued)
}

// identify extracts the facts of an object from its header, notes its UIDs in result, and checks
// that the archive takes an object with these UIDs.
func identify(ring *catalog.Catalog, req PutRequest, header *dicom.Dataset, charset string, result *PutResult) (dicom.Facts, error) {
	if class := header.String(dicom.SOPClassUID); dicom.NonPatient(class) {
		result.SOPClassUID, result.SOPInstanceUID = class, header.String(dicom.SOPInstanceUID)
		return dicom.Facts{}, ErrNonPatient
	}
	nameCharset(header, charset)
	facts, err := dicom.ExtractFacts(header)
	if err != nil {
		return facts, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	result.SOPClassUID, result.SOPInstanceUID = facts.SOPClassUID, facts.SOPInstanceUID
	result.StudyInstanceUID, result.SeriesInstanceUID = facts.StudyInstanceUID, facts.SeriesInstanceUID
	uids := []string{facts.SOPClassUID, facts.SOPInstanceUID, facts.StudyInstanceUID, facts.SeriesInstanceUID}
	if slices.ContainsFunc(uids, dicom.IrregularUID) && !ring.Reached(catalog.EditionLongUIDs) {
		return facts, fmt.Errorf("%w: a UID is over 64 characters long or ends with a dot: %w", ErrResources, catalog.ErrEdition)
	}
	return facts, agree(req, facts)
}

// agree holds the data set against what the request says it is (behaviour 21: never store under one of
// two UIDs).
func agree(req PutRequest, facts dicom.Facts) error {
	switch {
	case req.SOPInstanceUID != "" && req.SOPInstanceUID != facts.SOPInstanceUID:
		return fmt.Errorf("%w: SOP Instance UID (0008,0018) differs from the command's", ErrMismatch)
	case req.SOPClassUID != "" && req.SOPClassUID != facts.SOPClassUID:
		return fmt.Errorf("%w: SOP Class UID (0008,0016) differs from the command's", ErrMismatch)
	case req.StudyInstanceUID != "" && req.StudyInstanceUID != facts.StudyInstanceUID:
		return fmt.Errorf("%w: Study Instance UID (0020,000D) differs from the request's", ErrMismatch)
	}
	return nil
}

// commit makes the object durable, remembers its catalog entry as pending and tells what became of it; where the
// acknowledgement means that too, it waits for the catalog.
func (a *Archive) commit(ctx context.Context, to *erasure.Append, known *lookup, item catalog.AddItem, result PutResult, catalogued bool) (PutResult, error) {
	before, err := a.locateAgain(ctx, known, &item.Instance)
	if err != nil && !isNotFound(err) {
		return result, fmt.Errorf("%w: look the instance up: %w", ErrResources, err)
	}
	if err := refusedByNote(before, &item.Instance); err != nil {
		return result, err
	}
	if err := a.backlog.FollowDeletion(ctx, &item.Instance); err != nil {
		return result, fmt.Errorf("%w: look the instance up: %w", ErrResources, err)
	}
	note, err := catalog.EncodeItem(item)
	if err != nil {
		return result, fmt.Errorf("%w: %w", ErrLimit, err)
	}
	acked, err := to.Commit(ctx, journal.Key(item.Instance.Version), note)
	if err != nil {
		return result, storeError(err)
	}
	item.Holders, item.Spooled = acked.Holders, acked.Spooled
	prior := a.backlog.Add(item)
	result.Spooled = acked.Spooled
	a.backlog.AwaitNote(ctx, &item.Instance)
	result.Outcome, result.Comment = a.judge(ctx, known, item.Instance, before, prior)
	if len(before) == 0 && isNotFound(known.err) && noteReason(&item.Instance) == 0 { // a note is enforced before it is offered: not one that was deleted meanwhile
		a.backlog.MarkUnknown(item.Instance.Version)
	}
	a.count(result)
	if catalogued {
		return result, a.awaitApplied(ctx, a.backlog.WhenApplied(item.Instance.Version))
	}
	if a.backlog.HoldBack(ctx) {
		a.meter.Stats().HeldBack.Add(1)
	}
	return result, nil
}

// lookup is what the catalog has under the SOP Instance UID of an arrival. A store wants to know that three times, and mostly nothing is applied between.
type lookup struct {
	catalog *catalog.Catalog
	uid     string
	at      catalog.Moment
	list    []catalog.Located
	err     error
}

// now is Locate; the caller must not change the list.
func (l *lookup) now(ctx context.Context) ([]catalog.Located, error) {
	if !l.catalog.Still(l.at) || l.err != nil && !isNotFound(l.err) {
		l.at = l.catalog.Now()
		l.list, l.err = located(l.catalog.Locate(ctx, l.uid))
	}
	return l.list, l.err
}

// locateAgain returns what the catalog has under the SOP Instance UID of an arrival. One that was here before may have been deleted or rejected since: the ring
// is asked then.
func (a *Archive) locateAgain(ctx context.Context, known *lookup, in *catalog.Instance) ([]catalog.Located, error) {
	list, err := known.now(ctx)
	if find(list, in.Version) == nil && !a.backlog.Has(in.Version) || a.fresh(ctx) != nil { // without a quorum what is known here has to do
		return list, err
	}
	return known.now(ctx)
}

// awaitApplied returns once the catalog here has an instance (ack: catalogued, design P1).
func (a *Archive) awaitApplied(ctx context.Context, applied <-chan struct{}) error {
	late := time.NewTimer(cataloguedMax)
	defer late.Stop()
	select {
	case <-applied:
		return nil
	case <-late.C:
		return fmt.Errorf("%w: the object is journalled, but the catalog has not confirmed it in time", ErrResources)
	case <-ctx.Done():
		return fmt.Errorf("%w: the object is journalled, but the catalog has not confirmed it: %w", ErrResources, ctx.Err())
	}
}

func (a *Archive) count(result PutResult) {
	a.meter.Stats().StoredBytes.Add(result.Size)
	switch result.Outcome {
	case OutcomeIdentical:
		a.meter.Stats().Identical.Add(1)
	case OutcomeFurtherVersion, OutcomeLimbo, OutcomeRejected:
		a.meter.Stats().Further.Add(1)
	default:
		a.meter.Stats().Stored.Add(1)
	}
}

// judge says what a version that was just journalled is beside what this node knows under the same SOP
// Instance UID: before is the applied catalog as it was before the commit, prior the versions that waited
// here when it began to wait. The catalog is asked once more, after that: so of two versions that arrive at
// once, one sees the other.
func (a *Archive) judge(ctx context.Context, known *lookup, in catalog.Instance, before []catalog.Located, prior []catalog.VersionID) (Outcome, string) {
	const (
		identical = "identical instance already stored"
		further   = "other content stored under this UID; kept for QC"
		limbo     = "instance was erased before; kept aside for QC"
		rejected  = "instance was rejected before; kept out of sight"
	)
	now, err := known.now(ctx)
	if err != nil && !isNotFound(err) {
		a.cfg.Log.Warn("stored instance not compared with the catalog", "version", in.Version, "err", err)
		now = before
	}
	if k := find(now, in.Version); k != nil && k.State == catalog.VersionLimbo {
		return OutcomeLimbo, limbo
	}
	if noteReason(&in) == 0 && hidden(now, &in) {
		return OutcomeRejected, rejected
	}
	for _, k := range now {
		if k.Served && k.Instance.Version != in.Version {
			return OutcomeFurtherVersion, further
		}
	}
	if k := find(now, in.Version); find(before, in.Version) != nil || k != nil && !sameArrival(k.Instance, in) {
		return OutcomeIdentical, identical
	}
	if slices.ContainsFunc(before, func(l catalog.Located) bool { return l.EndsRejection(in.ReceivedAt) }) {
		return OutcomeFurtherVersion, further // only what was hidden is shown when it is sent again
	}
	uids := []string{in.SOPInstanceUID, in.SeriesInstanceUID, in.StudyInstanceUID}
	if erased, err := a.catalog.Erased(ctx, uids...); err == nil && erased && find(now, in.Version) == nil {
		return OutcomeLimbo, limbo
	}
	switch {
	case len(prior) == 0 || find(now, in.Version) != nil:
		return OutcomeStored, ""
	case prior[0] == in.Version:
		return OutcomeIdentical, identical
	default:
		return OutcomeFurtherVersion, further
	}
}

// sameArrival reports whether what the catalog keeps of a version is of the arrival in, and not of an earlier one
// that was applied between the two looks at it.
func sameArrival(kept, in catalog.Instance) bool {
	return kept.ReceivedBy == in.ReceivedBy && kept.ReceivedAt.Equal(in.ReceivedAt)
}

func find(list []catalog.Located, v catalog.VersionID) *catalog.Located {
	for i := range list {
		if list[i].Instance.Version == v {
			return &list[i]
		}
	}
	return nil
}

// intakes recycles the memory in which headers wait.
type intakes struct{ buffers sync.Pool }

func (p *intakes) buffer() *bytes.Buffer {
	if b, ok := p.buffers.Get().(*bytes.Buffer); ok {
		return b
	}
	return new(bytes.Buffer)
}

// putBuffer takes a buffer back unless an unusual header made it large.
func (p *intakes) putBuffer(b *bytes.Buffer) {
	if b.Cap() <= earlyKeptMax {
		b.Reset()
		p.buffers.Put(b)
	}
}

// intake passes the sender's bytes to the scanner and the same bytes to the hash and, once the study is
// known, to the journals.
type intake struct {
	source  io.Reader
	hash    hash.Hash
	content *contentSum // nil: nothing is stored under the UID
	to      *erasure.Append
	early   *bytes.Buffer // what came before to was known
	size    int64
	meter   *load.Meter // counts for all senders
	readErr error       // the sender's stream broke
	putErr  error       // the journal refused

	// spill tries to identify the object before its header has ended, and sets to if it can. It is
	// called when early passes spillAt, which then doubles.
	spill   func() error
	spillAt int
}

// abandon ends the content digest and gives up the journals' records, unless they were committed.
func (in *intake) abandon() {
	if in.content != nil {
		in.content.stop()
	}
	if in.to != nil {
		in.to.Abort()
	}
}

func (in *intake) Read(p []byte) (int, error) {
	n, err := in.receive(p)
	if n > 0 {
		if perr := in.keep(p[:n]); perr != nil {
			return 0, perr
		}
	}
	return n, err
}

// Skip implements dicom.Skipper: bulk data go from the sender into the memory of the journals without a copy between.
func (in *intake) Skip(n int64) (done int64, err error) {
	if in.to == nil {
		return io.CopyN(io.Discard, in, n)
	}
	fill := func(room []byte) (filled int) {
		for empty := 0; filled < len(room) && err == nil; {
			var more int
			if more, err = in.receive(room[filled:]); more > 0 {
				filled, empty = filled+more, 0
			} else if empty++; empty > emptyReadsMax && err == nil {
				err = io.ErrNoProgress
			}
		}
		return filled
	}
	for done < n && err == nil {
		taken, perr := in.to.Take(n-done, fill, in.digest)
		if done += int64(taken); perr != nil {
			in.putErr = storeError(perr)
			return done, in.putErr
		}
	}
	return done, err
}

// receive reads from the sender once.
func (in *intake) receive(p []byte) (int, error) {
	n, err := in.source.Read(p)
	in.size += int64(n)
	in.meter.Arrive(n)
	if err != nil && err != io.EOF {
		in.readErr = err
	}
	return n, err
}

// digest gives bytes that the journals have to the digests.
func (in *intake) digest(p []byte) {
	in.compare(p)
	in.hash.Write(p)
}

func (in *intake) keep(p []byte) error {
	defer in.hash.Write(p) // last: the journals go to work meanwhile
	if in.to == nil && in.spill != nil && in.early.Len()+len(p) > in.spillAt {
		in.spillAt = min(2*in.spillAt, headerSpillMax)
		if in.putErr = in.spill(); in.putErr != nil {
			return in.putErr
		}
	}
	if in.to == nil {
		if in.early.Len()+len(p) > headerSpillMax {
			in.putErr = fmt.Errorf("%w: more than %d bytes before the study is known", ErrLimit, headerSpillMax)
			return in.putErr
		}
		in.early.Write(p)
		return nil
	}
	in.compare(p)
	if _, err := in.to.Write(p); err != nil {
		in.putErr = storeError(err)
		return in.putErr
	}
	return nil
}

// release moves what was held back into the journals.
func (in *intake) release() error {
	in.compare(in.early.Bytes())
	_, err := in.to.Write(in.early.Bytes())
	return err
}

// compare gives bytes to the content digest, where one is made; it says itself when it cannot be.
func (in *intake) compare(p []byte) {
	if in.content != nil {
		_, _ = in.content.Write(p)
	}
}

// finish reads what the scanner left (a deflated stream may end before its source does).
func (in *intake) finish() error {
	var rest [512]byte
	for {
		switch _, err := in.Read(rest[:]); {
		case err == io.EOF:
			return nil
		case err != nil:
			return in.explain(err)
		}
	}
}

// explain tells a broken sender and a refusing journal from a data set that cannot be understood.
func (in *intake) explain(err error) error {
	switch {
	case in.putErr != nil:
		return in.putErr
	case in.readErr != nil:
		return fmt.Errorf("%w: the sender's stream ended early: %w", ErrMalformed, in.readErr)
	case errors.Is(err, dicom.ErrLimit):
		return fmt.Errorf("%w: %w", ErrLimit, err)
	default:
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
}

// refusedByNote returns ErrRejected for an instance that was rejected so that it may not come back.
func refusedByNote(known []catalog.Located, in *catalog.Instance) error {
	for i := range known {
		l := &known[i]
		if l.Rejected != 0 && l.Instance.StudyInstanceUID == in.StudyInstanceUID && l.Resend() == catalog.ResendRefused {
			return fmt.Errorf("%w: %s", ErrRejected, l.Rejected)
		}
	}
	return nil
}

// hidden reports whether an arrival is of an instance that is rejected and stays so.
func hidden(known []catalog.Located, in *catalog.Instance) bool {
	return slices.ContainsFunc(known, func(l catalog.Located) bool {
		return l.Rejected != 0 && l.Instance.StudyInstanceUID == in.StudyInstanceUID && !l.EndsRejection(in.ReceivedAt)
	})
}
