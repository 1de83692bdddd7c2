package retrieve

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/verdict"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A description is what the manifest of a pack keeps of an instance's header, so that metadata and
// frames are served without touching its pixels:
//
//	version u8 = 1 | inflated u8 | header bytes uvarint | header | frame table (dicom.FrameTable)
//
// header is the data set up to and including the head of the pixel data element. inflated = 1 says that
// it is the inflated form of a deflated data set, in Explicit VR Little Endian.
const (
	descriptionVersion = 1
	// pixelHeadBytes is the longest element head (PS3.5 §7.1.2).
	pixelHeadBytes = 12
	// descriptionOverhead is what an entry of the cache takes besides its bytes.
	descriptionOverhead = 64
)

var errDescription = errors.New("malformed description")

// description is the decoded form.
type description struct {
	header []byte
	syntax string // of header
	frames *dicom.FrameTable
}

func appendDescription(header []byte, inflated bool, frames *dicom.FrameTable) ([]byte, error) {
	out := append(make([]byte, 0, len(header)+descriptionOverhead), descriptionVersion, 0) // with room for the table of a native image
	if inflated {
		out[1] = 1
	}
	out = binary.AppendUvarint(out, uint64(len(header)))
	out = append(out, header...)
	if frames == nil {
		return out, nil
	}
	return frames.AppendBinary(out)
}

func parseDescription(b []byte, syntax string) (description, error) {
	if len(b) < 2 || b[0] != descriptionVersion {
		return description{}, errDescription
	}
	d := description{syntax: syntax}
	if b[1] == 1 {
		d.syntax = dicom.ExplicitVRLittleEndian
	}
	n, size := binary.Uvarint(b[2:])
	if size <= 0 || n > uint64(len(b)-2-size) {
		return description{}, errDescription
	}
	d.header = b[2+size : 2+size+int(n)]
	if rest := b[2+size+int(n):]; len(rest) > 0 {
		frames, err := dicom.ParseFrameTable(rest)
		if err != nil {
			return description{}, fmt.Errorf("%w: %w", errDescription, err)
		}
		d.frames = frames
	}
	return d, nil
}

// dataset returns the header as a data set with its pixel data element as a reference.
func (d description) dataset(lim dicom.Limits) (*dicom.Dataset, error) {
	header, err := headerOf(bytes.NewReader(d.header), d.syntax, lim)
	if err != nil {
		return nil, err
	}
	if groups := header.Get(dicom.PerFrameFunctionalGroupsSequence); groups != nil && groups.Streamed() {
		groups.ReadItemsFrom(d.header)
	}
	return header, nil
}

// headerOf scans the beginning of a data set: everything before the pixel data, and their element.
func headerOf(r io.Reader, syntax string, lim dicom.Limits) (*dicom.Dataset, error) {
	scanner := dicom.TakeScanner(r, syntax, lim)
	defer dicom.ReturnScanner(scanner)
	header, err := scanner.Header()
	if err != nil {
		return nil, fmt.Errorf("read stored header: %w", err)
	}
	pixel, err := scanner.PixelReference()
	if err != nil {
		return nil, fmt.Errorf("read stored header: %w", err)
	}
	if pixel != nil {
		header.Set(*pixel)
	}
	return header, nil
}

// Described is an instance with its header.
type Described struct {
	Instance *Instance
	// Header is the data set with long values and pixel data as references into Object.Section.
	Header *dicom.Dataset
}

// Header returns the header of an instance, parsed under lim, with its corrections applied. The
// caller may change it.
func (src *Source) Header(ctx context.Context, in *Instance, lim dicom.Limits) (header *dicom.Dataset, err error) {
	if lim == dicom.LeanLimits {
		header, err = src.readHeader(ctx, in, nil)
	} else {
		header, err = src.parseHeader(ctx, in, nil, lim)
	}
	if err != nil {
		return nil, err
	}
	dicom.NameCharset(header, src.cfg.Directory.Charset(&in.located.Instance))
	if in.correction != nil {
		err = in.correction.Apply(header)
	}
	return header, err
}

// StoredHeader returns the header as it was received, under dicom.LeanLimits. If the header names
// no character set, it gets that of its sender. The caller may change it.
func (src *Source) StoredHeader(ctx context.Context, in *Instance) (*dicom.Dataset, error) {
	return src.storedHeader(ctx, in, nil)
}

// storedHeader returns the header as it was received, with the character set named that its text is in. open is the object where somebody
// has it open, else nil.
func (src *Source) storedHeader(ctx context.Context, in *Instance, open *Object) (*dicom.Dataset, error) {
	header, err := src.readHeader(ctx, in, open)
	if err == nil {
		dicom.NameCharset(header, src.cfg.Directory.Charset(&in.located.Instance))
	}
	return header, err
}

// readHeader returns the header as it was received, under leanLimits. The caller may change it.
func (src *Source) readHeader(ctx context.Context, in *Instance, open *Object) (*dicom.Dataset, error) {
	if !hasLongHeader(in) {
		return src.parseHeader(ctx, in, open, dicom.LeanLimits)
	}
	o, err := src.manifests.outlines.load(ctx, outlineKey{version: in.located.Instance.Version}, func() (outline, error) {
		header, err := src.parseHeader(ctx, in, open, dicom.LeanLimits)
		if err != nil {
			return outline{}, err
		}
		return outline{header: header, bytes: memoryOf(header)}, nil
	})
	if err != nil {
		return nil, err
	}
	return o.header.Clone(), nil
}

func (src *Source) parseHeader(ctx context.Context, in *Instance, open *Object, lim dicom.Limits) (*dicom.Dataset, error) {
	if d, ok := src.described(ctx, in); ok {
		return d.dataset(lim)
	}
	o := open
	if o == nil {
		var err error
		if o, err = src.Open(ctx, in); err != nil {
			return nil, err
		}
		defer o.Close()
	}
	return headerOf(headerReader(o), in.TransferSyntaxUID, lim)
}

// headerReader reads an object from its start, in steps that suit the length of its header.
func headerReader(o *Object) io.Reader {
	in := o.instance
	return skipping{&ranged{o: o, n: in.Size, step: min(max(headerStep, in.PixelOffset/8), rangedStep)}}
}

// findFrames takes the frame table from the description of an instance, or else from the object.
func (src *Source) findFrames(ctx context.Context, in *Instance) (*dicom.FrameTable, error) {
	src.Prefetch(ctx, []*Instance{in})
	if d, ok := src.described(ctx, in); ok {
		// An older release stored an empty table for some fragments that can be told apart now.
		if d.frames != nil && (d.frames.Len() > 0 || !d.frames.Encapsulated()) {
			return d.frames, nil
		}
		beginning := dicom.NewScanner(bytes.NewReader(d.header), d.syntax, dicom.LeanLimits)
		if _, err := beginning.PixelReference(); err == nil && beginning.Frames() != nil { // native frames follow from the header
			return beginning.Frames(), nil
		}
	}
	o, err := src.Open(ctx, in)
	if err != nil {
		return nil, err
	}
	defer o.Close()
	scanner := dicom.NewScanner(skipping{&ranged{o: o, n: o.Size()}}, in.TransferSyntaxUID, dicom.LeanLimits)
	if err := scanner.Rest(); err != nil {
		return nil, fmt.Errorf("read stored pixel data: %w", err)
	}
	return scanner.Frames(), nil
}

// described looks an instance up in its pack's manifest, or among those that are in journals only; false when
// it is not there, or the manifest cannot be read: the object itself is the way then.
func (src *Source) described(ctx context.Context, in *Instance) (description, bool) {
	l := in.located
	if l.State != catalog.VersionSealed {
		d, err := parseDescription(src.unsealed.get(l.Instance.Version), in.TransferSyntaxUID)
		return d, err == nil
	}
	series, err := src.manifests.series(ctx, src, seriesKey{pack: l.Pack, series: in.SeriesInstanceUID})
	if err == nil && series.parts[l.Instance.Version] > 0 {
		series, err = src.manifests.series(ctx, src, seriesKey{l.Pack, in.SeriesInstanceUID, series.parts[l.Instance.Version]})
	}
	if errors.Is(err, ErrOutOfReach) {
		return description{}, false
	}
	if err != nil {
		src.cfg.Log.Warn("manifest cannot be read", "pack", l.Pack, "err", err)
		return description{}, false
	}
	raw, ok := series.of[l.Instance.Version]
	if !ok {
		return description{}, false
	}
	d, err := parseDescription(raw, in.TransferSyntaxUID)
	if err != nil {
		src.cfg.Log.Warn("manifest cannot be read", "pack", l.Pack, "err", err)
		return description{}, false
	}
	return d, true
}

// manifestCache keeps the descriptions of the series used last, manifestCacheBytes of them. A series is
// read once however many ask for it at a time.
type manifestCache struct {
	// outlines holds the parsed form of multi-frame objects, whose descriptions are long or missing.
	outlines outlineCache

	mu sync.Mutex

	entries map[seriesKey]*seriesDescriptions
	order   []seriesKey // least recently used first
	bytes   int
	filling map[seriesKey]chan struct{} // closed when the read under way has ended
}

type seriesKey struct {
	pack   place.PackID
	series string
	part   int // from 1, of a series that is too long to keep; 0: the whole series
}

// seriesDescriptions are the descriptions of a series, or of a part of it, by version. Of a series that is too long to keep there are parts
// instead: in which one each version is described.
type seriesDescriptions struct {
	of    map[catalog.VersionID][]byte
	parts map[catalog.VersionID]int
	bytes int
}

func (c *manifestCache) series(ctx context.Context, src *Source, key seriesKey) (*seriesDescriptions, error) {
	for {
		s, busy := c.get(key)
		if s != nil {
			return s, nil
		}
		if busy == nil {
			break
		}
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	s, err := src.readSeries(ctx, key)
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.filling[key])
	delete(c.filling, key)
	if err != nil {
		return nil, err
	}
	c.entries[key] = s
	c.order = append(c.order, key)
	c.bytes += s.bytes
	for c.bytes > manifestCacheBytes && len(c.order) > 1 {
		old := c.order[0]
		c.order = c.order[1:]
		c.bytes -= c.entries[old].bytes
		delete(c.entries, old)
	}
	return s, nil
}

// get returns the entry, or what to wait for; neither when the caller is to fill it.
func (c *manifestCache) get(key seriesKey) (*seriesDescriptions, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries, c.filling = map[seriesKey]*seriesDescriptions{}, map[seriesKey]chan struct{}{}
	}
	if s := c.entries[key]; s != nil {
		i := slices.Index(c.order, key)
		c.order = append(slices.Delete(c.order, i, i+1), key)
		return s, nil
	}
	if busy := c.filling[key]; busy != nil {
		return nil, busy
	}
	c.filling[key] = make(chan struct{})
	return nil, nil
}

// errSeriesLong ends the read of a series whose descriptions are too many to keep.
var errSeriesLong = errors.New("series longer than the cache")

func (src *Source) readSeries(ctx context.Context, key seriesKey) (*seriesDescriptions, error) {
	if down := src.Outage(); down.cutsOffManifest(ctx, key.pack) && !down.hasCopy(ctx) {
		return nil, ErrOutOfReach
	}
	p, err := src.lookUpPack(ctx, key.pack)
	if err != nil {
		return nil, err
	}
	pack, err := src.openShared(ctx, p)
	if err != nil {
		return nil, err
	}
	defer pack.Close()
	manifest, err := pack.Manifest(ctx)
	if err != nil {
		return nil, err
	}
	wanted := slices.DeleteFunc(slices.Clone(manifest.Series), func(s erasure.ManifestSeries) bool { return s.SeriesInstanceUID != key.series })
	parts := partsOf(wanted)
	if key.part > len(parts) {
		return nil, fmt.Errorf("%w: part %d of %d", errDescription, key.part, len(parts))
	}
	if key.part > 0 {
		wanted = parts[key.part-1 : key.part]
	}
	out := &seriesDescriptions{of: map[catalog.VersionID][]byte{}, bytes: descriptionOverhead}
	for _, s := range wanted {
		err := pack.SeriesHeaders(ctx, s, func(ordinal int, header []byte) error {
			if out.bytes > manifestCacheBytes {
				return errSeriesLong
			}
			version := catalog.VersionID(manifest.Instances[ordinal].Version)
			out.of[version] = bytes.Clone(header)
			out.bytes += len(header) + descriptionOverhead
			return nil
		})
		if errors.Is(err, errSeriesLong) {
			return indexOf(manifest, parts), nil
		}
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// partsOf cuts series into runs of header groups that are read at once.
func partsOf(series []erasure.ManifestSeries) (parts []erasure.ManifestSeries) {
	for _, s := range series {
		rest := s.Ordinals
		for groups := range slices.Chunk(s.Groups, headerGroupsAtOnce) {
			n := 0
			for _, g := range groups {
				n += g.Instances
			}
			n = min(n, len(rest))
			parts = append(parts, erasure.ManifestSeries{SeriesInstanceUID: s.SeriesInstanceUID, Groups: groups, Ordinals: rest[:n]})
			rest = rest[n:]
		}
	}
	return parts
}

// indexOf says in which part each version is described.
func indexOf(m *erasure.Manifest, parts []erasure.ManifestSeries) *seriesDescriptions {
	out := &seriesDescriptions{parts: map[catalog.VersionID]int{}, bytes: descriptionOverhead}
	for i, part := range parts {
		for _, ordinal := range part.Ordinals {
			out.parts[catalog.VersionID(m.Instances[ordinal].Version)] = i + 1
			out.bytes += descriptionOverhead
		}
	}
	return out
}

// Headers yields the header of each instance, as Header returns it. It prefetches HeadersAtOnce
// at a time, and ends with the first error.
func (src *Source) Headers(ctx context.Context, instances iter.Seq2[*Instance, error], lim dicom.Limits) iter.Seq2[*Described, error] {
	return func(yield func(*Described, error) bool) {
		var next []*Instance
		pass := func() bool {
			src.Prefetch(ctx, next)
			for _, in := range next {
				header, err := src.Header(ctx, in, lim)
				if err != nil {
					yield(nil, err)
					return false
				}
				if !yield(&Described{Instance: in, Header: header}, nil) {
					return false
				}
			}
			next = next[:0]
			return true
		}
		for in, err := range instances {
			if verdict.Is(err) {
				if !yield(nil, err) {
					return
				}
				continue
			} else if err != nil {
				if pass() {
					yield(nil, err)
				}
				return
			}
			if next = append(next, in); len(next) == HeadersAtOnce && !pass() {
				return
			}
		}
		pass()
	}
}
