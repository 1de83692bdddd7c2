package erasure

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"testing"

	"osteon/erasure/compress"
	"osteon/erasure/place"
)

// The released functions give the data set, whichever form each copy has.
func TestReleasedOpenersGiveTheDataSet(t *testing.T) {
	m := openStores(t, "abc", testAck)
	data, key, note := testObject(500_000)
	var b bytes.Buffer
	w := compress.NewWriter(&b)
	w.Write(data)
	if _, err := w.Finish(sha256.Sum256(data)); err != nil {
		t.Fatal(err)
	}
	container, damaged := b.Bytes(), bytes.Clone(b.Bytes())
	damaged[len(damaged)/2] ^= 1
	ctx, size, holders := t.Context(), int64(len(data)), []place.NodeID{m.nodes[0].node.ID, m.nodes[1].node.ID}
	check := func(what string, o Object, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		defer o.Close()
		var got bytes.Buffer
		if err := o.CopyRange(ctx, &got, 0, o.Size()); err != nil || !bytes.Equal(got.Bytes(), data) {
			t.Errorf("%s: read %d of %d bytes: %v", what, got.Len(), size, err)
		}
	}
	for name, copies := range map[string][2][]byte{
		"plain": {data, data}, "compressed": {container, container},
		"damaged, then plain": {damaged, data}, "wrong length, then compressed": {data[:1000], container},
	} {
		for i, stored := range copies {
			record := m.nodes[i].journal.Begin()
			record.Write(stored)
			if err := record.Commit(ctx, key, note); err != nil {
				t.Fatal(err)
			}
		}
		o, err := m.nodes[2].OpenElsewhere(ctx, key, size, holders)
		check(name+", OpenElsewhere", o, err)
		for _, s := range m.nodes[1:] {
			o, err = s.OpenJournalled(ctx, key, size, holders)
			check(name+", OpenJournalled", o, err)
		}
		o, err = m.nodes[1].OpenHot(key)
		check(name+", OpenHot", o, err)
		if _, err := m.nodes[2].OpenJournalled(ctx, key, size+1, holders); !errors.Is(err, ErrUnavailable) {
			t.Errorf("%s, another size: %v, want ErrUnavailable", name, err)
		}
	}
}
