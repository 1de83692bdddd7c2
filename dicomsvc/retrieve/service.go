package retrieve

import (
	"context"
	"errors"
	"fmt"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/erasure"
	"osteon/erasure/flow"
	"osteon/raft/catalog"
)

// Config is what a Service is made with. All fields are required.
type Config struct {
	Source *Source
	Guard  *access.Guard
	Meter  *load.Meter
	Now    func() time.Time
	// OnColdRead is called when p opens an instance of a study from its pack, and the cache keeps
	// that. It must not block.
	OnColdRead func(p catalog.Principal, study string)
}

// A Service reads instances for a principal, with their corrections applied. Every method checks
// that the principal may retrieve. It is safe for concurrent use.
type Service struct {
	cfg    Config
	source *Source
}

// New returns a Service.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, source: cfg.Source}
}

// Open opens the bytes of a found instance: a journal or hot copy here or at its holders, else any k
// shards. Errors: ErrDenied, ErrUnavailable when too little of it can be reached, ErrNotFound when it is
// gone since it was found. ctx bounds every read of the object.
func (s *Service) Open(ctx context.Context, p catalog.Principal, in *Instance) (*Object, error) {
	ctx, err := s.beginRead(ctx, p)
	if err != nil {
		return nil, err
	}
	began := s.cfg.Now()
	o, err := s.source.Open(ctx, in)
	if err != nil {
		return nil, err
	}
	o.reading, o.began, o.opener = s.cfg.Meter, began, s
	if o.isAwaited = !flow.IsBackground(ctx); o.isAwaited {
		s.cfg.Meter.BeginRead()
	}
	if from, ok := o.from.(*anyCopy); ok && from.cold && erasure.IntentOf(ctx) == (erasure.Intent{Ahead: true, Keep: true}) {
		s.cfg.OnColdRead(p, in.shownIn)
	}
	if in.correction == nil {
		return o, nil
	}
	if o.leaves, err = s.source.correct(ctx, o); err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}

// Header returns the data set of an instance with long values and pixel data as dicom.Bulk references
// into Object.Section.
func (s *Service) Header(ctx context.Context, p catalog.Principal, in *Instance) (*dicom.Dataset, error) {
	ctx, err := s.beginRead(Glance(ctx), p)
	if err != nil {
		return nil, err
	}
	return s.source.Header(ctx, in, dicom.Limits{})
}

// Frames returns where the frames of an instance are, for Object.Section; nil for one without pixels.
func (s *Service) Frames(ctx context.Context, p catalog.Principal, in *Instance) (*dicom.FrameTable, error) {
	ctx, err := s.beginRead(ctx, p)
	if err != nil {
		return nil, err
	}
	if in.Frames <= 1 && in.PixelOffset <= erasure.HeaderBytesMax {
		return s.source.findFrames(ctx, in) // cheap, and too many to cache
	}
	o, err := s.source.manifests.outlines.load(ctx, outlineKey{version: in.located.Instance.Version, frames: true}, func() (outline, error) {
		frames, err := s.source.findFrames(ctx, in)
		return framesOutline(frames), err
	})
	return o.frames, err
}

// OpenFrames makes a new instance of some frames, from 0 and ascending, of a stored one (PS3.4 §Y.3.3), in the transfer syntax to: that in which it is stored when it is
// compressed, or one that Rewrite could give it. asked is the key that named the frames, for the Frame Extraction Sequence. The same frames of the same instance have the same
// UID each time. Close the object when the new instance is written. Errors: those of Open and Rewrite, and ErrConflict when the instance lacks the frames.
func (s *Service) OpenFrames(ctx context.Context, p catalog.Principal, codecs pixel.Codecs, in *Instance, frames []int, asked dicom.Element, to string) (o *Object, uid string, cut *transform.Rewritten, err error) {
	table, err := s.Frames(ctx, p, in)
	if err != nil {
		return nil, "", nil, err
	}
	if table == nil || frames[len(frames)-1] >= table.Len() {
		return nil, "", nil, fmt.Errorf("%w: another version of the instance is served now, without these frames", status.ErrConflict)
	}
	ctx = s.source.For(ctx, p, s.cfg.Guard.IsBulk(p))
	header, err := s.source.readHeader(ctx, in, nil)
	if err == nil && in.correction != nil {
		err = in.correction.Apply(header)
	}
	if err != nil {
		return nil, "", nil, err
	}
	if o, err = s.source.Open(ctx, in); err != nil {
		return nil, "", nil, err
	}
	uid = dicom.DeriveUID(in.SOPInstanceUID, string(in.Digest[:]), fmt.Sprint(frames))
	x := transform.Extraction{Frames: frames, Asked: asked, SourceUID: in.SOPInstanceUID, UID: uid, From: in.TransferSyntaxUID, To: to}
	if cut, err = transform.ExtractFrames(ctx, codecs, header, table, o.Section, x); err != nil {
		o.Close()
		return nil, "", nil, err
	}
	return o, uid, cut, nil
}

// OpenWithoutBulkData returns an instance without its bulk data (PS3.4 Annex Z) and without what follows the pixel data, in the transfer
// syntax to: that in which it is stored unless that is deflated, or any with Little Endian. Nothing else changes but for corrections. It is made
// of what Headers reads. The object, which bare needs to be written, is nil where that is all; else close it. Errors: those of Open, and ErrUnsupported.
func (s *Service) OpenWithoutBulkData(ctx context.Context, p catalog.Principal, in *Instance, to string) (o *Object, bare *transform.Rewritten, err error) {
	if ctx, err = s.beginRead(ctx, p); err != nil {
		return nil, nil, err
	}
	s.source.Prefetch(ctx, []*Instance{in})
	header, err := s.source.readHeader(ctx, in, nil)
	if err == nil && in.correction != nil {
		err = in.correction.Apply(header)
	}
	if err != nil {
		return nil, nil, err
	}
	var read dicom.Sections
	if transform.RemoveBulkData(header, in.TransferSyntaxUID, to) {
		if o, err = s.source.Open(ctx, in); err != nil {
			return nil, nil, err
		}
		read = o.Section
	}
	if bare, err = transform.EncodeHeader(header, read, in.TransferSyntaxUID, to); err != nil {
		if o != nil {
			o.Close()
		}
		return nil, nil, err
	}
	return o, bare, nil
}

// beginRead checks that p may read an instance, and returns the context for that. It records only a
// denial: the call that listed the instance has recorded the retrieval.
func (s *Service) beginRead(ctx context.Context, p catalog.Principal) (context.Context, error) {
	if err := s.cfg.Guard.Authorize(ctx, p, access.Retrieve); err != nil {
		return ctx, err
	}
	return s.source.For(ctx, p, s.cfg.Guard.IsBulk(p)), nil
}
