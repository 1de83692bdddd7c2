package share

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// deidentified is the dicomweb.Source of one request to a de-identified link. Its UIDs are the new
// ones. Metadata, frames and pictures all come from the de-identified object, so they show no more
// than an export does. Objects that are held back do not exist in it.
type deidentified struct {
	links   *Service
	link    *record
	project *project.Project
	profile []byte   // changes with the profile's rules
	studies []string // the new UIDs of link.Studies
	stored  sync.Map // the stored *retrieve.Instance, by the Digest of the one that is shown
}

func (s *Service) deidentify(ctx context.Context, link *record) (*deidentified, error) {
	p, err := s.cfg.Projects.Open(ctx, link.Profile)
	if err != nil {
		return nil, err
	}
	d := &deidentified{links: s, link: link, project: p}
	for _, uid := range link.Studies {
		d.studies = append(d.studies, p.Cleaner.UID(uid))
	}
	rules, err := json.Marshal(p.Profile)
	d.profile = hash(string(rules))
	return d, err
}

// linkUsing names an active link that needs a profile, or returns "".
func (s *Service) linkUsing(ctx context.Context, profile string) (string, error) {
	for r, err := range links.Scan(ctx, s.cfg.Catalog.Reader, linkIndex, linkIndex) {
		if err != nil {
			return "", err
		}
		if r.Profile == profile && r.state(s.cfg.Now()) == Active {
			return "the link " + r.id(), nil
		}
	}
	return "", nil
}

// A digest names a de-identified object. The link's salt hides the digest of the stored object.
type digest = [sha256.Size]byte

// An entry is what listings need to know about a de-identified object.
type entry struct {
	heldBack   bool
	shown      retrieve.Instance
	attributes []byte // for searches; see searchable
}

// entryOf decides once for each revision of an instance whether it is shown, and as what.
func (d *deidentified) entryOf(ctx context.Context, p catalog.Principal, in *retrieve.Instance) (*entry, error) {
	patient, err := d.project.Revision(ctx, in.ShownIn())
	if err != nil {
		return nil, err
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%x %x %x %x", d.link.Salt, d.profile, in.Revision(), patient))
	return d.links.caches.Load().entries.Load(ctx, listingLimits, key, func() (*entry, int, error) {
		e, err := d.newEntry(ctx, p, in, key)
		if _, held := errors.AsType[*deid.HeldBack](err); held {
			return &entry{heldBack: true}, entryBytes, nil
		} else if err != nil {
			return nil, 0, err
		}
		return e, entryBytes + cap(e.attributes), nil
	})
}

func (d *deidentified) newEntry(ctx context.Context, p catalog.Principal, in *retrieve.Instance, key digest) (*entry, error) {
	cleaner := d.project.Cleaner
	header, err := d.links.cfg.Archive.Source().Header(ctx, in, dicom.LeanLimits)
	if err != nil {
		return nil, err
	}
	outcome, err := d.project.Header(ctx, in, header)
	if err != nil {
		return nil, err
	}
	e := &entry{shown: retrieve.Instance{
		StudyInstanceUID: cleaner.UID(in.ShownIn()), SeriesInstanceUID: cleaner.UID(in.SeriesInstanceUID), SOPInstanceUID: cleaner.UID(in.SOPInstanceUID),
		SOPClassUID: in.SOPClassUID, TransferSyntaxUID: in.TransferSyntaxUID, Frames: in.Frames, Digest: key,
	}}
	// For these objects, only the pixel data tell whether they can leave and in which syntax.
	if syntax := dicom.SyntaxOf(in.TransferSyntaxUID); outcome.Masked || syntax.Deflated || syntax.Video {
		o := &object{ctx: ctx, source: d, who: p, stored: in, key: key}
		defer o.Close()
		if err := o.Fetch(); err != nil {
			return nil, err
		}
		e.shown.TransferSyntaxUID = o.cleaned.Syntax
	}
	e.attributes, err = searchable(header, &e.shown)
	return e, err
}

// entries yields the entries of the stored instances that sel names by their original UIDs.
// It leaves out replaced reports, because de-identification removes all that tells versions apart.
// sel.Filter gets each instance as it is shown.
func (d *deidentified) entries(ctx context.Context, p catalog.Principal, sel query.Selection) iter.Seq2[*entry, error] {
	return func(yield func(*entry, error) bool) {
		versions := reports.Marker{Source: d.links.cfg.Archive, Who: p}
		stored := sel
		stored.Filter = nil
		for offer, err := range d.links.cfg.Archive.Queries().Offers(ctx, p, stored) {
			in := offer.Instance
			var e *entry
			if err == nil {
				var successor string
				if successor, err = versions.Successor(ctx, in); successor != "" {
					continue
				}
			}
			if err == nil {
				e, err = d.entryOf(ctx, p, in)
			}
			if err == nil && !e.heldBack {
				if sel.Filter != nil && !sel.Filter(&e.shown) {
					continue
				}
				offer.Count(ctx)
				d.stored.Store(e.shown.Digest, in)
			}
			if !yield(e, err) || err != nil && !verdict.Is(err) {
				return
			}
		}
	}
}

// heldBack counts the objects of the link that are not shown.
func (d *deidentified) heldBack(ctx context.Context, p catalog.Principal) (n int, err error) {
	for e, err := range verdict.Aside(d.entries(access.Undisclosed(ctx), p, query.Selection{StudyInstanceUIDs: d.link.Studies})) {
		if err != nil {
			return 0, err
		}
		if e.heldBack {
			n++
		}
	}
	return n, nil
}

// original translates a selection. ok is false if it can select nothing.
func (d *deidentified) original(ctx context.Context, p catalog.Principal, sel query.Selection) (out query.Selection, ok bool, err error) {
	for i, uid := range d.studies {
		if slices.Contains(sel.StudyInstanceUIDs, uid) {
			out.StudyInstanceUIDs = append(out.StudyInstanceUIDs, d.link.Studies[i])
		}
	}
	if len(out.StudyInstanceUIDs) == 0 {
		return out, false, nil
	}
	uids := slices.Concat(sel.SeriesInstanceUIDs, sel.SOPInstanceUIDs)
	for i := range uids {
		if uids[i], err = d.originalUID(ctx, p, out.StudyInstanceUIDs, uids[i]); uids[i] == "" || err != nil {
			return out, false, err
		}
	}
	out.SeriesInstanceUIDs, out.SOPInstanceUIDs = uids[:len(sel.SeriesInstanceUIDs)], uids[len(sel.SeriesInstanceUIDs):]
	out.Filter, out.Judged = sel.Filter, sel.Judged
	return out, true, nil
}

// originalUID returns the stored UID of a series or an instance in some studies, or "".
func (d *deidentified) originalUID(ctx context.Context, p catalog.Principal, studies []string, uid string) (found string, err error) {
	keyOf := func(uid string) digest { return sha256.Sum256([]byte(d.link.id() + uid)) }
	originals := &d.links.caches.Load().originals
	if known, ok := originals.Get(keyOf(uid)); ok && d.project.Cleaner.UID(known) == uid {
		return known, nil
	}
	for in, err := range verdict.Aside(d.links.cfg.Archive.Instances(access.Undisclosed(ctx), p, query.Selection{StudyInstanceUIDs: studies})) {
		if err != nil {
			return "", err
		}
		for _, original := range []string{in.SeriesInstanceUID, in.SOPInstanceUID} {
			shown := d.project.Cleaner.UID(original)
			if originals.Add(listingLimits, keyOf(shown), original, originalBytes); shown == uid {
				found = original
			}
		}
	}
	return found, nil
}

func (d *deidentified) Instances(ctx context.Context, p catalog.Principal, sel query.Selection) iter.Seq2[*retrieve.Instance, error] {
	return func(yield func(*retrieve.Instance, error) bool) {
		original, ok, err := d.original(ctx, p, sel)
		if err != nil {
			yield(nil, err)
		}
		if !ok {
			return
		}
		for e, err := range d.entries(ctx, p, original) {
			if err != nil {
				if !yield(nil, err) || !verdict.Is(err) {
					return
				}
			} else if shown := e.shown; !e.heldBack && !yield(&shown, nil) {
				return
			}
		}
	}
}

func (d *deidentified) object(ctx context.Context, p catalog.Principal, in *retrieve.Instance) (*object, error) {
	stored, ok := d.stored.Load(in.Digest)
	if !ok {
		return nil, status.ErrNotFound
	}
	return &object{ctx: ctx, source: d, who: p, stored: stored.(*retrieve.Instance), key: in.Digest, syntax: in.TransferSyntaxUID}, nil
}

func (d *deidentified) Headers(ctx context.Context, p catalog.Principal, sel query.Selection) iter.Seq2[*retrieve.Described, error] {
	return func(yield func(*retrieve.Described, error) bool) {
		for in, err := range d.Instances(ctx, p, sel) {
			var o *object
			var header *dicom.Dataset
			if err == nil {
				o, err = d.object(ctx, p, in)
			}
			if err == nil {
				header, err = o.header(len(sel.SOPInstanceUIDs) > 0)
				o.Close()
			}
			if !yield(&retrieve.Described{Instance: in, Header: header}, err) || err != nil && !verdict.Is(err) {
				return
			}
		}
	}
}

func (d *deidentified) Frames(ctx context.Context, p catalog.Principal, in *retrieve.Instance) (*dicom.FrameTable, error) {
	o, err := d.object(ctx, p, in)
	if err != nil {
		return nil, err
	}
	defer o.Close()
	c, err := o.content()
	return c.frames, err
}

func (d *deidentified) Open(ctx context.Context, p catalog.Principal, in *retrieve.Instance) (dicomweb.Object, error) {
	o, err := d.object(ctx, p, in)
	if err != nil {
		return nil, err
	}
	if c, ok := d.links.caches.Load().contents.Get(o.key); ok {
		o.size = c.size
	} else if err := o.Fetch(); err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}
