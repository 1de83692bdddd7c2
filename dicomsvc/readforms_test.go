package dicomsvc_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/compress"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// forms is a ring of three sites with one unsealed instance, whose copies a test replaces.
type forms struct {
	t        *testing.T
	c        *cluster
	data     []byte
	located  catalog.Located
	holders  [2]*member // in the order in which the outsider asks them
	outsider *member
}

func newForms(t *testing.T, adjust func(*dicomsvc.Config)) *forms {
	t.Helper()
	f := &forms{t: t, data: object(t, "1.2", "1.2.1", "1.2.1.1", 700_000, "P1")}
	for i := 1000; i < len(f.data); i++ {
		f.data[i] &= 7 // compressible
	}
	f.c = newCluster(t, []string{"a", "b", "c"}, func(d *dicomsvc.Config, e *erasure.Config) {
		patient(d, e)
		if adjust != nil {
			adjust(d)
		}
	})
	f.c.nodes[0].mustPut(f.data)
	f.c.settled()
	eventually(t, "both holders are listed", func() bool {
		f.located, _ = f.c.nodes[0].located("1.2.1.1")
		return len(f.located.Holders) == 2
	})
	for _, m := range f.c.nodes {
		if i := slices.Index(f.located.Holders, m.place.ID); i >= 0 {
			f.holders[i] = m
		} else {
			f.outsider = m
		}
	}
	return f
}

func (f *forms) key() journal.Key { return journal.Key(f.located.Instance.Version) }

// container compresses data. The trailer names the SHA-256 of claimed.
func (f *forms) container(data, claimed []byte) []byte {
	f.t.Helper()
	var b bytes.Buffer
	w := compress.NewWriter(&b)
	defer w.Close()
	_, err := w.Write(data)
	if err == nil {
		_, err = w.Finish(sha256.Sum256(claimed))
	}
	if err != nil {
		f.t.Fatal(err)
	}
	return b.Bytes()
}

// flippedAt returns b with one bit changed, at so many percent of its length.
func flippedAt(b []byte, percent int) []byte {
	b = bytes.Clone(b)
	b[len(b)*percent/100] ^= 1
	return b
}

// replace makes stored the copy in a node's journal. The journal's own checks of it pass.
func (f *forms) replace(m *member, stored []byte) {
	f.t.Helper()
	j := m.archive.Store().Journal()
	note, err := j.Note(f.key())
	if err != nil {
		f.t.Fatal(err)
	}
	w := j.Begin()
	defer w.Abort()
	if _, err = w.Write(stored); err == nil {
		err = w.Commit(f.t.Context(), f.key(), note)
	}
	// A background read may find the damage first. The journal then lists the copy, and no longer opens it.
	if err != nil || !bytes.Equal(f.storedAt(m), stored) && !slices.Contains(j.Corrupt(), f.key()) {
		f.t.Fatalf("the copy was not replaced: %v", err)
	}
}

// storedAt returns the copy in a node's journal, or nil.
func (f *forms) storedAt(m *member) []byte {
	o, err := m.archive.Store().Journal().OpenObject(f.key())
	if err != nil {
		return nil
	}
	defer o.Close()
	var b bytes.Buffer
	if _, err := o.WriteTo(&b); err != nil {
		return nil
	}
	return b.Bytes()
}

func (f *forms) open(m *member) *retrieve.Object {
	f.t.Helper()
	l, err := m.located("1.2.1.1")
	if err != nil {
		f.t.Fatal(err)
	}
	o, err := m.archive.OpenVersion(f.t.Context(), l)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { o.Close() })
	return o
}

// streamed reads an object as a front end does, which cannot take back what it has sent.
func streamed(o *retrieve.Object) ([]byte, error) {
	var b bytes.Buffer
	_, err := o.WriteTo(struct{ io.Writer }{&b})
	return b.Bytes(), err
}

// checkReads reads an object in each way.
func (f *forms) checkReads(what string, o *retrieve.Object) {
	f.t.Helper()
	if got, err := streamed(o); err != nil || !bytes.Equal(got, f.data) {
		f.t.Errorf("%s: streamed %d of %d bytes: %v", what, len(got), len(f.data), err)
	}
	buffer := bytes.NewBufferString("before")
	if n, err := o.WriteTo(buffer); err != nil || n != int64(len(f.data)) || buffer.String() != "before"+string(f.data) {
		f.t.Errorf("%s: buffered %d of %d bytes: %v", what, n, len(f.data), err)
	}
	for _, r := range [][2]int{{0, 10}, {150_001, 400_000}, {len(f.data) - 7, 7}} {
		got := make([]byte, r[1])
		if _, err := o.ReadAt(got, int64(r[0])); err != nil || !bytes.Equal(got, f.data[r[0]:][:r[1]]) {
			f.t.Errorf("%s: %d bytes at %d differ: %v", what, r[1], r[0], err)
		}
	}
}

// A read continues in a copy of any form when the copy that it opened is damaged or goes away.
func TestReadChangesBetweenForms(t *testing.T) {
	t.Parallel()
	f := newForms(t, nil)
	good := f.container(f.data, f.data)
	for name, copies := range map[string][2][]byte{
		"both compressed":          {good, good},
		"damaged, then plain":      {flippedAt(good, 60), f.data},
		"damaged, then compressed": {flippedAt(good, 60), good},
		"damaged at the start":     {flippedAt(good, 0), good},
		"truncated":                {good[:len(good)/2], good},
		"damaged in two places":    {flippedAt(good, 70), flippedAt(good, 30)},
	} {
		f.replace(f.holders[0], copies[0])
		f.replace(f.holders[1], copies[1])
		f.checkReads(name, f.open(f.outsider))
		s, err := f.outsider.archive.Source().ReadWithout(t.Context(), "1.2", func(id place.NodeID) bool { return id == f.outsider.place.ID })
		if err != nil || s.Versions != 1 {
			t.Errorf("%s: drill: %+v, %v", name, s, err)
		}
	}
	for name, copies := range map[string][2][]byte{"plain": {f.data, good}, "compressed": {good, f.data}} {
		f.replace(f.holders[0], copies[0])
		f.replace(f.holders[1], copies[1])
		o := f.open(f.outsider)
		f.replace(f.holders[0], copies[1])
		f.checkReads("the "+name+" copy was replaced", o)
		f.replace(f.holders[0], copies[0])
		f.c.separate(f.holders[0], true)
		f.checkReads("the "+name+" copy is out of reach", o)
		f.c.separate(f.holders[0], false)
	}
}

// A damaged container in a journal is fetched again from the other holder, and stays compressed.
func TestDamagedContainerIsFetchedAgain(t *testing.T) {
	t.Parallel()
	f := newForms(t, nil)
	good := f.container(f.data, f.data)
	f.replace(f.holders[0], flippedAt(good, 60))
	f.replace(f.holders[1], good)
	f.checkReads("at the damaged holder", f.open(f.holders[0]))
	f.holders[0].archive.Backlog().NewUpkeep().Do(t.Context())
	eventually(t, "the copy is good again", func() bool { return bytes.Equal(f.storedAt(f.holders[0]), good) })
}

// No client gets all bytes of an object unless they are the ones that were received.
func TestWrongContainerIsNotDeliveredWhole(t *testing.T) {
	t.Parallel()
	f := newForms(t, nil)
	good, other := f.container(f.data, f.data), flippedAt(f.data, 10)
	for name, copies := range map[string][2][]byte{
		"both damaged":              {flippedAt(good, 60), flippedAt(good, 60)},
		"another object, then good": {f.container(other, other), good},
		"damaged, then wrong plain": {flippedAt(good, 30), flippedAt(f.data, 90)},
	} {
		f.replace(f.holders[0], copies[0])
		f.replace(f.holders[1], copies[1])
		got, err := streamed(f.open(f.outsider))
		if !errors.Is(err, status.ErrCorrupt) || len(got) >= len(f.data) {
			t.Errorf("%s: %v after %d of %d bytes, want ErrCorrupt and some withheld", name, err, len(got), len(f.data))
		}
	}
	f = newForms(t, nil) // the repair of that damage must not mend the next copy
	good, other = f.container(f.data, f.data), flippedAt(f.data, 10)
	// The wrong copy is gone when the read starts again, so only the bytes that were sent are wrong.
	f.replace(f.holders[0], f.container(other, other))
	f.replace(f.holders[1], good)
	w := &hookedWriter{first: func() { f.replace(f.holders[0], good) }}
	if _, err := f.open(f.outsider).WriteTo(w); !errors.Is(err, status.ErrCorrupt) || w.n >= len(f.data) {
		t.Errorf("wrong copy replaced: %v after %d of %d bytes, want ErrCorrupt and some withheld", err, w.n, len(f.data))
	}
}

// hookedWriter counts bytes, and calls first before it takes any.
type hookedWriter struct {
	first func()
	n     int
}

func (w *hookedWriter) Write(p []byte) (int, error) {
	if w.n == 0 {
		w.first()
	}
	w.n += len(p)
	return len(p), nil
}

// Only the SHA-256 finds a container that is consistent in itself but holds other bytes.
func TestHashedReadsOfContainers(t *testing.T) {
	t.Parallel()
	for _, setting := range []bool{false, true} {
		f := newForms(t, func(d *dicomsvc.Config) { d.HashReads = setting })
		m := f.holders[0]
		f.replace(m, f.container(flippedAt(f.data, 50), f.data))
		o := f.open(m)
		if _, err := streamed(o); errors.Is(err, status.ErrCorrupt) != setting {
			t.Errorf("HashReads %t: %v", setting, err)
		}
		o.RequireHash()
		if got, err := streamed(o); !errors.Is(err, status.ErrCorrupt) || len(got) >= len(f.data) {
			t.Errorf("RequireHash: %v after %d bytes, want ErrCorrupt and some withheld", err, len(got))
		}
		s, err := m.archive.Source().ReadWithout(t.Context(), "1.2", func(place.NodeID) bool { return false })
		if err != nil || s.Failed != 1 {
			t.Errorf("drill: %+v, %v, want one failure", s, err)
		}
	}
}

// seal seals the instance, and waits until both holders have made hot copies of their records.
func (f *forms) seal() {
	f.t.Helper()
	if err := f.outsider.archive.Sealer().SealNow(f.t.Context(), "1.2"); err != nil {
		f.t.Fatal(err)
	}
	for _, m := range f.holders {
		eventually(f.t, "the record is released", func() bool { return m.archive.Store().Journal().Stats().Released == 1 })
	}
}

// A read that began in plain journal records continues in the compressed pack.
func TestReadFollowsPlainCopyIntoContainer(t *testing.T) {
	t.Parallel()
	f := newForms(t, nil)
	for _, m := range f.holders {
		f.replace(m, f.data)
	}
	o := f.open(f.outsider)
	f.seal()
	for _, m := range f.holders {
		m.archive.Store().Journal().Drop(f.key())
	}
	if o.Container() != nil || f.open(f.outsider).Container() == nil {
		t.Fatal("want plain records and a compressed pack")
	}
	f.checkReads("after the seal", o)
}

// A warmed study stays compressed. If a hot copy is damaged, the pack serves the read and the copy goes.
func TestHotCopyIsAContainer(t *testing.T) {
	t.Parallel()
	f := newForms(t, nil)
	f.seal()
	m := f.outsider
	if _, err := m.archive.Warmer().Warm(t.Context(), "1.2"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the study is warm", func() bool { return m.archive.Warmer().Status().Brought == 1 })
	if cached := m.archive.Warmer().Status().CachedBytes; cached == 0 || cached > int64(len(f.data)/2) {
		t.Fatalf("the cache has %d of %d bytes, want the container that was received", cached, len(f.data))
	}
	f.checkReads("cached copy", f.open(m))
	m = f.holders[0]
	eventually(t, "the record is a hot copy", func() bool { return m.archive.Warmer().Status().Instances == 1 })
	hot := f.storedAt(m)
	f.checkReads("hot copy", f.open(m))
	f.replace(m, flippedAt(hot, 60))
	f.checkReads("damaged hot copy", f.open(m))
	if f.storedAt(m) != nil {
		t.Error("the damaged hot copy is still served")
	}
}
