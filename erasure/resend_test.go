package erasure

import (
	"bytes"
	"testing"
	"time"

	"osteon/erasure/journal"
	"osteon/raft/link"
)

// A resend can replace a journal record by one in another form while the first store still looks
// for a second holder. That holder must accept the record that is there now.
func TestLaterPartnerTakesAReplacedRecord(t *testing.T) {
	t.Parallel()
	m := openStores(t, "ab", Ack{Wait: time.Minute, SecondAfter: time.Minute})
	own, other := m.nodes[0], m.nodes[1]
	key, first, second := journal.Key{1}, randomBytes(1, 3000), randomBytes(2, 1000)
	w := own.journal.Begin()
	if _, err := w.Write(second); err != nil {
		t.Fatal(err)
	}
	if err := w.Commit(t.Context(), key, nil); err != nil {
		t.Fatal(err)
	}
	r := replication{store: own.Store, ctx: t.Context(), key: key, size: int64(len(first)), sum: checksum(first)}
	if err := r.copy(own.startPartner(t.Context(), other.node, link.ClassBulk)); err != nil {
		t.Fatal(err)
	}
	object, err := other.journal.OpenObject(key)
	if err != nil {
		t.Fatal(err)
	}
	defer object.Close()
	var got bytes.Buffer
	if _, err := object.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), second) {
		t.Errorf("the partner has %d bytes: %v", got.Len(), err)
	}
}
