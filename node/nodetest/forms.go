package nodetest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure/compress"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A stored copy has one of two forms: the data set itself, or a compressed container. The checks in
// this file compare the stored bytes with what was sent, without the archive's own readers.

// sentObject returns the object of a version, or nil if the workload did not send it.
func (w *Workload) sentObject(v catalog.VersionID) *object {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.attempted[v]
}

// readRange reads a range that depends on the time, and so crosses other chunks in each call.
func (w *Workload) readRange(from *retrieve.Object, sent *object, name string) error {
	now := int(w.history.now().Microseconds() % 1e9)
	off := (now + int(sent.digest[0])<<12) % len(sent.data)
	got := make([]byte, 1+(now/7+int(sent.digest[1])<<8)%(len(sent.data)-off))
	n, err := from.ReadAt(got, int64(off))
	if err != nil && (err != io.EOF || n < len(got)) {
		return err
	}
	if !bytes.Equal(got, sent.data[off:off+len(got)]) {
		w.fault("%d bytes at offset %d of %s differ at %s", len(got), off, sent, name)
	}
	return nil
}

// checkForms wants every copy in a journal to decode to what was sent, and every pack to count its
// containers and their savings correctly.
func (w *Workload) checkForms(ctx context.Context) {
	lengths := map[catalog.VersionID]int64{}
	note := func(o *object, stored int64) {
		size := int64(len(o.data))
		if other, ok := lengths[o.version]; ok && (other == size) != (stored == size) {
			w.ring.Sometimes("one version both plain and compressed")
		}
		lengths[o.version] = stored
		if stored != size && o.shrinks && stored > size*3/4 {
			w.fault("%s is compressed to %d bytes only", o, stored)
		}
	}
	for _, at := range w.running() {
		j := at.Node().Archive().Store().Journal()
		for _, info := range slices.Collect(j.Keys) {
			if o := w.sentObject(catalog.VersionID(info.Key)); o != nil && w.checkJournalled(j, o, at.Name) {
				note(o, info.Size)
			}
		}
	}

	w.mu.Lock()
	order := slices.Clone(w.order)
	w.mu.Unlock()
	cat := w.running()[0].Node().Catalog()
	counted := map[place.PackID]*catalog.Pack{}
	for _, o := range order {
		l, err := cat.Find(ctx, o.version)
		if err != nil || l.State != catalog.VersionSealed {
			continue
		}
		note(o, l.Entry.Size)
		if counted[l.Pack] == nil {
			counted[l.Pack] = new(catalog.Pack)
		}
		p := counted[l.Pack]
		p.Instances++
		if saved := int64(len(o.data)) - l.Entry.Size; saved != 0 {
			p.Containers++
			p.SavedBytes += saved
		}
	}
	for id, want := range counted {
		p, err := cat.Pack(ctx, id)
		if err != nil || p.Instances != want.Instances || p.Dense {
			continue // it was replaced meanwhile, holds versions that another test sent, or has no containers
		}
		if p.Containers != want.Containers || p.SavedBytes != want.SavedBytes {
			w.fault("pack %s counts %d containers that save %d bytes, want %d and %d", id, p.Containers, p.SavedBytes, want.Containers, want.SavedBytes)
		}
		if p.Containers > 0 && !p.IsCompressed() {
			w.ring.Sometimes("pack with plain and compressed copies")
		}
	}
}

// checkJournalled decodes one copy in a journal. It returns false if the journal cannot give the
// copy: checkCopies judges that.
func (w *Workload) checkJournalled(j *journal.Journal, o *object, name string) bool {
	stored, err := j.OpenObject(journal.Key(o.version))
	if err != nil {
		return false
	}
	var b bytes.Buffer
	if _, err = stored.CopyRange(&b, 0, stored.Size()); errors.Join(err, stored.Close()) != nil {
		return false
	}
	data := b.Bytes()
	if len(data) != len(o.data) {
		stream := compress.NewStream(&b, int64(len(o.data)), o.digest)
		defer stream.Close()
		data, err = io.ReadAll(stream)
	}
	if err != nil || !bytes.Equal(data, o.data) {
		w.fault("the copy of %s in the journal of %s does not decode to what was sent: %v", o, name, err)
	}
	return true
}

// CheckPlain wants no container in any journal or pack, as in a ring whose upgrade is not finalized.
// Nodes may stop while it runs.
func (w *Workload) CheckPlain(ctx context.Context) {
	for _, at := range w.ring.Nodes() {
		n := at.Node()
		if n == nil {
			continue
		}
		for _, info := range slices.Collect(n.Archive().Store().Journal().Keys) {
			if o := w.sentObject(catalog.VersionID(info.Key)); o != nil && info.Size != int64(len(o.data)) {
				w.fault("%s is compressed in the journal of %s before the upgrade is finalized", o, at.Name)
			}
		}
		for p, err := range n.Catalog().AllPacks(ctx) {
			if err == nil && p.Containers > 0 {
				w.fault("pack %s has containers before the upgrade is finalized", p.ID)
			}
		}
	}
}

// CheckCompressed wants every pack that can be read to hold only containers.
func (w *Workload) CheckCompressed(ctx context.Context) {
	for p, err := range w.running()[0].Node().Catalog().AllPacks(ctx) {
		if err != nil {
			w.fault("list the packs: %v", err)
			return
		}
		if !p.IsCompressed() {
			w.fault("pack %s has %d containers among %d versions, want all", p.ID, p.Containers, p.Instances)
		}
	}
}
