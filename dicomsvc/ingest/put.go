package ingest

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/voucher"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/flow"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// An Outcome says how a stored object relates to what the archive already has.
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

// Warns reports whether the sender gets a warning, because queries will not return its object.
func (o Outcome) Warns() bool { return o >= OutcomeFurtherVersion }

// String returns the word of the audit record.
func (o Outcome) String() string {
	return [8]string{"stored", "identical", "further version", "limbo", "rejected"}[o&7]
}

// A PutRequest is one object to be stored.
type PutRequest struct {
	Principal catalog.Principal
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
	// OwnNote marks a rejection note that the archive wrote for a rejection which it has authorized.
	// The limits of the principal are not checked again.
	OwnNote bool
	// Vouched says that Body starts with the voucher of a rescue, which gives the object's first arrival.
	Vouched bool
	// MoveID is the Move Originator Message ID of a C-STORE that names this ring as the originator.
	MoveID uint16
	// LastStudy is that of the sender's previous object. It stands in if Body breaks off in its header.
	LastStudy string

	fetched    bool // a FetchClaim made this request
	refiled    bool // a Refiler made this request
	annotation bool // the principal may only annotate
}

// A PutResult describes the object that Put acknowledged.
type PutResult struct {
	SOPClassUID, SOPInstanceUID, StudyInstanceUID, SeriesInstanceUID string
	Digest                                                           [sha256.Size]byte
	Size                                                             int64
	Outcome                                                          Outcome
	Spooled                                                          bool
	// Comment explains an outcome other than OutcomeStored; it fits an Error Comment (64 characters).
	Comment string

	filedIn string // the study to which a Refiler moved the object
}

// Put stores one object. When it succeeds, the journals that the acknowledgement rule demands have
// synced the bytes (PS3.4 §B.2.3). Put streams: it holds neither bulk data nor long per-frame
// functional groups. After an error, the result has the UIDs that were read so far.
//
// Errors: ErrMismatch if the data set's UIDs differ from those of the request; ErrMalformed or
// ErrLimit if it cannot be read; ErrNonPatient if it belongs to no study; ErrResources or ErrFull
// if it cannot be made safe now; ErrPoison if it has made the node panic before; ErrDraining;
// ErrDenied.
func (s *Service) Put(ctx context.Context, req PutRequest) (PutResult, error) {
	growStack(0)
	result := PutResult{SOPClassUID: req.SOPClassUID, SOPInstanceUID: req.SOPInstanceUID}
	survived, poisoned := s.poison.watch(req)
	if poisoned != nil {
		s.stats.Refused.Add(1)
		s.cfg.Guard.Refuse(ctx, req.Principal, access.Store, poisoned)
		return result, poisoned
	}
	defer survived()
	began := s.cfg.Now()
	if (s.cfg.Guard.IsBulk(req.Principal) || req.MoveID == BackgroundMoveID) && !flow.HasClass(ctx) {
		ctx = flow.InBackground(ctx)
	}
	act := ActionOf(s.cfg.Guard, req.Principal)
	if act == access.Annotate {
		req.annotation, req.Body = true, &annotationBody{source: req.Body}
	}
	c, err := s.cfg.Guard.Begin(req.Principal, act)
	if err == nil {
		result, err = s.put(ctx, req, &c.Patient)
	}
	if err != nil {
		s.stats.Refused.Add(1)
	} else {
		c.Instances, c.Bytes, c.Outcome = 1, result.Size, result.Outcome.String()
		s.stats.Stores.Observe(s.cfg.Now().Sub(began))
	}
	c.Study = cmp.Or(result.filedIn, result.StudyInstanceUID)
	if errors.Is(err, status.ErrBrokeOff) && !req.annotation && s.cfg.Finder.Reach(req.Principal, act).All() {
		s.cfg.Missing.BrokeOff(cmp.Or(c.Study, req.LastStudy), result.SOPInstanceUID)
	}
	c.End(ctx, err)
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

// put stores the object. It sets patient as soon as the header has named one.
func (s *Service) put(ctx context.Context, req PutRequest, patient *catalog.PatientKey) (PutResult, error) {
	result := PutResult{SOPClassUID: req.SOPClassUID, SOPInstanceUID: req.SOPInstanceUID}
	if err := s.cfg.Backlog.Ready(); err != nil { // before a byte is taken
		return result, err
	}
	rescued, err := s.readVoucher(req)
	if err != nil {
		return result, err
	}
	in := &intake{source: req.Body, hash: sha256.New(), early: s.intakes.buffer(), meter: s.cfg.Meter}
	defer func() { s.intakes.putBuffer(in.early) }()
	scanner := dicom.TakeScanner(in, req.TransferSyntaxUID, dicom.LeanLimits)
	defer dicom.ReturnScanner(scanner)
	defer in.abandon()
	sender := s.cfg.Guard.Directory().Sender(req.Principal)
	var (
		known  *lookup
		stored *catalog.Located
		refile Refile
	)
	// begin opens the journals for an object that is identified, and moves what was held back there.
	begin := func(facts dicom.Facts) error {
		if req.Identified != nil {
			req.Identified(facts.SOPClassUID, facts.SOPInstanceUID)
		}
		in.open(s.cfg.Store.Begin(ctx, []byte(facts.StudyInstanceUID)), s.cfg.Compressor, req.TransferSyntaxUID)
		in.to.WhenDegraded(degraded[sender.Degraded])
		known = &lookup{catalog: s.cfg.Catalog, uid: facts.SOPInstanceUID}
		if stored = s.resent(ctx, known); stored != nil {
			in.content = newContentSum(req.TransferSyntaxUID)
		}
		if err := in.release(); err != nil {
			return status.FromStore(err)
		}
		return nil
	}
	in.spillAt, in.spill = earlyBytes, func() error {
		facts, err := identify(s.cfg.Catalog, req, scanner.Partial(), s.charsetOf(scanner.Partial(), &sender, rescued), &result)
		if errors.Is(err, dicom.ErrMissing) {
			return nil // the UIDs may still come
		}
		if err != nil {
			return err
		}
		if refile, err = s.claim(ctx, req, scanner.Partial()); err != nil {
			return err
		}
		if refile != nil {
			return errClaimed
		}
		return begin(facts)
	}
	header, err := scanner.Header()
	if refile != nil {
		return s.putRefiled(ctx, req, refile, in, result, patient)
	}
	if err != nil {
		if uid := scanner.Partial().String(dicom.StudyInstanceUID); in.readErr != nil && dicom.UsableUID(uid) {
			result.StudyInstanceUID = uid
		}
		return result, in.explain(err)
	}
	in.spill = nil
	facts, err := identify(s.cfg.Catalog, req, header, s.charsetOf(header, &sender, rescued), &result)
	if facts.PatientID != "" {
		*patient = catalog.PatientKey{Issuer: cmp.Or(facts.Issuer, req.Issuer), ID: facts.PatientID}
	}
	if err == nil && req.annotation {
		err = checkAnnotation(header) // before the pixel data of an image are read
	}
	if err == nil && in.to == nil {
		if refile, err = s.claim(ctx, req, header); refile != nil {
			return s.putRefiled(ctx, req, refile, in, result, patient)
		}
	}
	if err == nil && in.to == nil {
		err = begin(facts)
	}
	if err != nil {
		return result, err
	}
	pixelOffset := scanner.Offset()
	if in.packed != nil {
		in.packed.ExpectPixels(scanner)
	}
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
	if err := in.end(result.Digest); err != nil {
		return result, err
	}
	if rescued != nil {
		req.CallingAE = rescued.CallingAE // which may mark an annotation
	}
	item, err := backlog.NewItem(facts, catalog.Instance{
		TransferSyntaxUID: req.TransferSyntaxUID, Digest: result.Digest, Size: result.Size, PixelOffset: pixelOffset,
		PatientKey: catalog.PatientKey{Issuer: req.Issuer}, ReceivedAt: s.cfg.Now(), ReceivedBy: s.cfg.Ring.Self(), CallingAE: req.CallingAE,
	})
	apart := false
	if err == nil && rescued != nil {
		apart, err = s.redeem(ctx, req, rescued, facts.Issuer, &item.Instance)
		if facts.PatientID != "" {
			*patient = item.PatientKey
		}
	}
	if err != nil {
		return result, err
	}
	if err := s.admit(ctx, req, scanner, &item); err != nil {
		return result, err
	}
	if req.annotation {
		*patient = item.PatientKey
	}
	if p := req.Principal; item.CallingAE == "" && p.Door == access.DoorDICOMweb && p.Kind != catalog.PrincipalPerson && !req.OwnNote {
		item.CallingAE = catalog.ProgramMark
	}
	other := stored != nil && stored.Instance.Version != item.Instance.Version
	if other && backlog.NoteReason(&item.Instance) == 0 && s.repeats(ctx, stored, in.content, header) { // a rejection note that comes again may reject again
		result.Outcome, result.Comment = OutcomeIdentical, "same content already stored in another encoding"
		s.count(result)
		return result, nil
	}
	s.cfg.Source.Remember(&item.Instance, in.early.Bytes(), scanner.Frames())
	catalogued := s.cfg.Catalogued
	if sender.Ack != catalog.AckDefault {
		catalogued = sender.Ack == catalog.AckCatalogued
	}
	result, err = s.commit(ctx, in.to, known, item, result, catalogued || rescued != nil && s.beginsStudy(ctx, &item.Instance))
	if apart && (result.Outcome == OutcomeStored || result.Outcome == OutcomeIdentical) {
		result.Comment = voucher.KeptApart
	}
	return result, err
}

// identify extracts the facts of an object from its header, notes its UIDs in result, and checks
// that the archive takes an object with these UIDs.
func identify(ring *catalog.Catalog, req PutRequest, header *dicom.Dataset, charset string, result *PutResult) (dicom.Facts, error) {
	if class := header.String(dicom.SOPClassUID); dicom.NonPatient(class) {
		result.SOPClassUID, result.SOPInstanceUID = class, header.String(dicom.SOPInstanceUID)
		return dicom.Facts{}, status.ErrNonPatient
	}
	dicom.NameCharset(header, charset)
	facts, err := dicom.ExtractFacts(header)
	if err != nil {
		return facts, fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	result.SOPClassUID, result.SOPInstanceUID = facts.SOPClassUID, facts.SOPInstanceUID
	result.StudyInstanceUID, result.SeriesInstanceUID = facts.StudyInstanceUID, facts.SeriesInstanceUID
	uids := []string{facts.SOPClassUID, facts.SOPInstanceUID, facts.StudyInstanceUID, facts.SeriesInstanceUID}
	if slices.ContainsFunc(uids, dicom.IrregularUID) && !ring.Reached(catalog.EditionLongUIDs) {
		return facts, fmt.Errorf("%w: a UID is over 64 characters long or ends with a dot: %w", status.ErrResources, catalog.ErrEdition)
	}
	return facts, agree(req, facts)
}

// agree holds the data set against what the request says it is (behaviour 21: never store under one of
// two UIDs).
func agree(req PutRequest, facts dicom.Facts) error {
	switch {
	case req.SOPInstanceUID != "" && req.SOPInstanceUID != facts.SOPInstanceUID:
		return fmt.Errorf("%w: SOP Instance UID (0008,0018) differs from the command's", status.ErrMismatch)
	case req.SOPClassUID != "" && req.SOPClassUID != facts.SOPClassUID:
		return fmt.Errorf("%w: SOP Class UID (0008,0016) differs from the command's", status.ErrMismatch)
	case req.StudyInstanceUID != "" && req.StudyInstanceUID != facts.StudyInstanceUID:
		return fmt.Errorf("%w: Study Instance UID (0020,000D) differs from the request's", status.ErrMismatch)
	}
	return nil
}

// commit makes the object durable, remembers its catalog entry as pending and tells what became of it; where the
// acknowledgement means that too, it waits for the catalog.
func (s *Service) commit(ctx context.Context, to *erasure.Append, known *lookup, item catalog.AddItem, result PutResult, catalogued bool) (PutResult, error) {
	before, err := s.locateAgain(ctx, known, &item.Instance)
	if err != nil && !status.IsNotFound(err) {
		return result, fmt.Errorf("%w: look the instance up: %w", status.ErrResources, err)
	}
	if err := refusedByNote(before, &item.Instance); err != nil {
		return result, err
	}
	if err := s.cfg.Backlog.FollowDeletion(ctx, &item.Instance); err != nil {
		return result, fmt.Errorf("%w: look the instance up: %w", status.ErrResources, err)
	}
	note, err := catalog.EncodeItem(item)
	if err != nil {
		return result, fmt.Errorf("%w: %w", status.ErrLimit, err)
	}
	acked, err := to.Commit(ctx, journal.Key(item.Instance.Version), note)
	if err != nil {
		return result, status.FromStore(err)
	}
	item.Holders, item.Spooled = acked.Holders, acked.Spooled
	prior := s.cfg.Backlog.Add(item)
	result.Spooled = acked.Spooled
	s.cfg.Backlog.AwaitNote(ctx, &item.Instance)
	result.Outcome, result.Comment = s.judge(ctx, known, item.Instance, before, prior)
	if len(before) == 0 && status.IsNotFound(known.err) && backlog.NoteReason(&item.Instance) == 0 { // a note is enforced before it is offered: not one that was deleted meanwhile
		s.cfg.Backlog.MarkUnknown(item.Instance.Version)
	}
	s.count(result)
	if catalogued {
		return result, s.awaitApplied(ctx, s.cfg.Backlog.WhenApplied(item.Instance.Version))
	}
	if s.cfg.Backlog.HoldBack(ctx) {
		s.stats.HeldBack.Add(1)
	}
	return result, nil
}

// awaitApplied returns once the catalog here has an instance (ack: catalogued).
func (s *Service) awaitApplied(ctx context.Context, applied <-chan struct{}) error {
	late := time.NewTimer(cataloguedMax)
	defer late.Stop()
	select {
	case <-applied:
		return nil
	case <-late.C:
		return fmt.Errorf("%w: the object is journalled, but the catalog has not confirmed it in time", status.ErrResources)
	case <-ctx.Done():
		return fmt.Errorf("%w: the object is journalled, but the catalog has not confirmed it: %w", status.ErrResources, ctx.Err())
	}
}

func (s *Service) count(result PutResult) {
	s.stats.StoredBytes.Add(result.Size)
	switch result.Outcome {
	case OutcomeIdentical:
		s.stats.Identical.Add(1)
	case OutcomeFurtherVersion, OutcomeLimbo, OutcomeRejected:
		s.stats.Further.Add(1)
	default:
		s.stats.Stored.Add(1)
	}
}

// degraded is what the policies of a record are to the blob store; the default is the store's own.
var degraded = [...]erasure.Degraded{
	catalog.DegradedDefault: "", catalog.DegradedLocal: erasure.AckLocal, catalog.DegradedRefuse: erasure.AckRefuse,
}

// BackgroundMoveID is the Message ID of a C-MOVE that is background work. The other archive repeats it
// in each C-STORE, so the node that receives them lets them give way.
const BackgroundMoveID = 0x3FFF
