package retrieve

import (
	"bytes"
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// unsealedHeaders keeps descriptions of instances that are in journals only: of those that were stored here last, and of others that were asked
// for. A series that has just arrived is looked at without its journal being read.
type unsealedHeaders struct {
	mu sync.Mutex

	of    map[catalog.VersionID][]byte
	order []catalog.VersionID // oldest first, forgotten ones too
	bytes int
}

// headBytes is how much of a data set its description has, 0 when none is kept: it is deflated, or too long.
func headBytes(in *catalog.Instance) int64 {
	n := min(in.PixelOffset+pixelHeadBytes, in.Size)
	if in.PixelOffset == 0 { // without pixel data
		n = in.Size
	}
	if n > unsealedHeaderMax || dicom.SyntaxOf(in.TransferSyntaxUID).Deflated {
		return 0
	}
	return n
}

// keep describes an instance by the beginning of its data set; frames is nil where that is not known.
func (u *unsealedHeaders) keep(in *catalog.Instance, beginning []byte, frames *dicom.FrameTable) {
	n := headBytes(in)
	if n == 0 || n > int64(len(beginning)) {
		return
	}
	d, err := appendDescription(beginning[:n], false, frames)
	if err != nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.of == nil {
		u.of = map[catalog.VersionID][]byte{}
	}
	if _, known := u.of[in.Version]; known {
		return
	}
	u.of[in.Version] = d
	u.order = append(u.order, in.Version)
	u.bytes += cap(d) + descriptionOverhead
	for u.bytes > unsealedHeadersBytes {
		u.bytes -= cap(u.of[u.order[0]]) + descriptionOverhead
		delete(u.of, u.order[0])
		u.order = u.order[1:]
	}
}

// forget drops the descriptions of versions that were sealed: their manifests have them.
func (u *unsealedHeaders) forget(versions []catalog.VersionID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, v := range versions {
		u.bytes -= cap(u.of[v])
		delete(u.of, v)
	}
	for len(u.order) > 0 && u.of[u.order[0]] == nil {
		u.bytes -= descriptionOverhead
		u.order = u.order[1:]
	}
}

// get returns a description, nil when there is none.
func (u *unsealedHeaders) get(version catalog.VersionID) []byte {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.of[version]
}

// Prefetch caches the headers of those instances that are not sealed yet. It reads them in
// parallel, because each read from another node's journal takes a round trip; pass at most
// HeadersAtOnce. It ignores errors, which the later read of that header reports.
func (src *Source) Prefetch(ctx context.Context, list []*Instance) {
	var reads errgroup.Group
	for _, in := range list {
		stored := &in.located.Instance
		n := headBytes(stored)
		if in.located.State == catalog.VersionSealed || n == 0 || src.unsealed.get(stored.Version) != nil {
			continue
		}
		reads.Go(func() error {
			o, err := src.Open(ctx, in)
			if err != nil {
				return nil
			}
			defer o.Close()
			var beginning bytes.Buffer
			if err := o.from.CopyRange(ctx, &beginning, 0, n); err == nil {
				src.unsealed.keep(stored, beginning.Bytes(), nil)
			}
			return nil
		})
	}
	_ = reads.Wait() // none of them returns an error
}

// Remember caches the header and the frame table of an instance that has just arrived, which saves
// its first reader a pass over the journal. beginning is the start of its data set; frames is nil
// if it has no pixel data.
func (src *Source) Remember(in *catalog.Instance, beginning []byte, frames *dicom.FrameTable) {
	src.unsealed.keep(in, beginning, frames)
	if frames != nil && in.Frames > 1 {
		src.manifests.outlines.add(outlineKey{version: in.Version, frames: true}, framesOutline(frames))
	}
}

// Forget drops the cached headers of versions that were sealed.
func (src *Source) Forget(versions []catalog.VersionID) { src.unsealed.forget(versions) }
