package link

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

func TestEachClassTakesItsTransport(t *testing.T) {
	for _, tt := range []struct {
		bulk  Bulk
		class Class
		tcp   bool
	}{
		{BulkAuto, ClassShard, false}, {BulkAuto, ClassBulk, true},
		{BulkQUIC, ClassShard, false}, {BulkQUIC, ClassBulk, false},
		{BulkTCP, ClassShard, true}, {BulkTCP, ClassBulk, true},
	} {
		t.Run(fmt.Sprintf("%v/%v", tt.bulk, tt.class), func(t *testing.T) {
			_, a, b := bulkPair(t, tt.bulk)
			ctx := testContext(t)
			if tt.bulk == BulkAuto { // with a resting line, a slow TCP handshake cannot decide the test
				for {
					if s, err := a.openLine(ctx, b.Self().Node, KindAdmin); err == nil || ctx.Err() != nil {
						must(t, err)
						must(t, s.Close())
						break
					}
				}
				restingLines(ctx, a, 1)
			}
			s, err := a.OpenStream(ctx, b.Self().Node, tt.class, KindAdmin)
			must(t, err)
			if _, tcp := s.(*lineStream); tcp != tt.tcp {
				t.Errorf("the stream is a %T", s)
			}
			must(t, s.Close())
			if got, err := roundTrip(ctx, a, b.Self().Node, tt.class, KindAdmin, "x"); got != "x" || err != nil {
				t.Fatalf("echo: %q, %v", got, err)
			}
			for _, c := range b.conns() {
				if c.hello.Class != ClassBulk {
					t.Errorf("the hello names class %v, and older releases expect bulk", c.hello.Class)
				}
			}
		})
	}
}

// Shard streams whose receiver has stopped reading, as on a stalled disk, fill their windows. Raft,
// calls, gossip and further shards must still pass.
func TestStalledShardsHoldUpNothingElse(t *testing.T) {
	_, a, b := bulkPair(t, BulkAuto)
	ctx, to := testContext(t), b.Self().Node
	b.Handle(KindShardWrite, func(ctx context.Context, s Stream) { <-ctx.Done(); Abort(s) })
	b.HandleCall(KindForward, func(_ context.Context, _ Peer, request []byte) ([]byte, error) { return request, nil })
	heard := make(chan struct{}, 1)
	b.HandleDatagram(func(Peer, []byte) { heard <- struct{}{} })
	window := make([]byte, windowStreamInitial)
	for i := range 4 {
		s, err := a.OpenStream(ctx, to, ClassShard, KindShardWrite)
		must(t, err)
		defer Abort(s)
		must(t, s.SetWriteDeadline(time.Now().Add(30*time.Second)))
		if _, err := s.Write(window); err != nil {
			t.Fatalf("shard %d waits for the stalled ones: %v", i, err)
		}
		must(t, s.SetWriteDeadline(time.Now().Add(10*time.Millisecond)))
		if _, err := s.Write(window); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("a write beyond the window: %v, want a deadline", err)
		}
	}
	text := strings.Repeat("x", 100_000)
	for _, class := range []Class{ClassRaft, ClassBulk, ClassShard} {
		if got, err := roundTrip(ctx, a, to, class, KindAdmin, text); got != text || err != nil {
			t.Errorf("class %v: %d bytes, %v", class, len(got), err)
		}
	}
	_, err := a.Call(ctx, to, KindForward, []byte(text))
	must(t, err)
	must(t, a.SendDatagram(to, []byte("ping")))
	select {
	case <-heard:
	case <-ctx.Done():
		t.Error("the datagram did not arrive")
	}
}
