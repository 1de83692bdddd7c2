package flow

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/raft/link"
)

type pipeEnd struct{ net.Conn }

func (pipeEnd) CloseWrite() error { return errors.ErrUnsupported }
func (pipeEnd) Peer() link.Peer   { return link.Peer{Site: "far"} }

// A wire is a Mesh with one stream, whose other end the test holds.
type wire struct {
	near, far net.Conn
	opened    link.Kind
	handlers  map[link.Kind]func(context.Context, link.Stream)
}

func newWire(s *Scheduler, isKnown bool) (*wire, Mesh) {
	w := &wire{handlers: map[link.Kind]func(context.Context, link.Stream){}}
	w.near, w.far = net.Pipe()
	return w, s.Wrap(MeshConfig{Mesh: w, Site: "near", IsKnown: func() bool { return isKnown }, Now: time.Now})
}

func (w *wire) OpenStream(_ context.Context, _ place.NodeID, _ link.Class, kind link.Kind) (link.Stream, error) {
	w.opened = kind
	return pipeEnd{w.near}, nil
}

func (w *wire) Handle(kind link.Kind, handler func(context.Context, link.Stream)) {
	w.handlers[kind] = handler
}

const someKind link.Kind = 7

func open(t *testing.T, ctx context.Context, m Mesh) link.Stream {
	st, err := m.OpenStream(ctx, place.NodeID{}, 0, someKind)
	if err != nil {
		t.Fatal(err)
	}
	return st
}

func TestTheBytesOfAPacedStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, m := newWire(new(Scheduler), true)
		var sent bytes.Buffer
		go io.Copy(&sent, w.far)
		st := open(t, InBackground(t.Context()), m)
		st.Write([]byte("question"))
		go w.far.Write([]byte("\x01\x03\x00\x06\x00\x00\x00answer"))
		got, _ := io.ReadAll(io.LimitReader(st, 6))
		st.Close()
		synctest.Wait()
		want, _ := os.ReadFile("testdata/paced-v1.golden")
		if string(got) != "answer" || !bytes.Equal(sent.Bytes(), want) || w.opened != 19 {
			t.Errorf("read %q; sent %q as kind %d, want %q", got, sent.Bytes(), w.opened, want)
		}
	})
}

func TestStoresAndOlderRingsUsePlainStreams(t *testing.T) {
	for isKnown, class := range map[bool]Class{true: Store, false: Background} {
		w, m := newWire(new(Scheduler), isKnown)
		if open(t, With(t.Context(), func() Class { return class }), m); w.opened != someKind {
			t.Errorf("class %d, known %t: opened kind %d", class, isKnown, w.opened)
		}
	}
}

// connect returns the opener's end of a stream that handler serves at another site.
func connect(t *testing.T, ctx context.Context, from, to *Scheduler, handler func(context.Context, link.Stream)) link.Stream {
	w, m := newWire(from, true)
	other, served := newWire(to, true)
	served.Handle(someKind, handler)
	go other.handlers[link.KindPaced](t.Context(), pipeEnd{w.far})
	return open(t, ctx, m)
}

func TestEveryByteArrivesInOrder(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random, class := rand.New(rand.NewPCG(seed, 0)), Class(1+seed%3)
			sent, got := make([]byte, random.IntN(1<<20)), make(chan []byte)
			rand.NewChaCha8([32]byte{byte(seed)}).Read(sent)
			ctx := With(t.Context(), func() Class { return class })
			st := connect(t, ctx, new(Scheduler), new(Scheduler), func(ctx context.Context, st link.Stream) {
				defer st.Close()
				if ClassOf(ctx) != class {
					t.Errorf("the handler has class %d, want %d", ClassOf(ctx), class)
				}
				all, _ := io.ReadAll(st)
				got <- all
			})
			for rest := sent; len(rest) > 0; time.Sleep(time.Duration(random.IntN(900)) * time.Millisecond) {
				n, _ := st.Write(rest[:1+random.IntN(len(rest))])
				rest = rest[n:]
			}
			if st.Close(); !bytes.Equal(<-got, sent) {
				t.Errorf("seed %d: other bytes arrived", seed)
			}
		})
	}
}

func TestALimitHoldsAtEitherEnd(t *testing.T) {
	for _, d := range []Direction{Out, In} {
		synctest.Test(t, func(t *testing.T) {
			var ends [2]Scheduler
			ends[d].SetLimit(d, 100_000)
			st := connect(t, InBackground(t.Context()), &ends[Out], &ends[In], func(_ context.Context, st link.Stream) {
				defer st.Close()
				io.Copy(io.Discard, st)
			})
			began := time.Now()
			st.SetDeadline(began.Add(2 * time.Second)) // begins again with each frame
			_, err := st.Write(make([]byte, 1_000_000))
			took := time.Since(began)
			st.Close()
			if time.Sleep(time.Minute); err != nil || took < 9*time.Second || took > 11*time.Second {
				t.Errorf("direction %d: %v after %s, want 10 s", d, err, took)
			}
		})
	}
}

func TestAWriteToASilentPeerEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, m := newWire(new(Scheduler), true)
		go io.Copy(io.Discard, w.far)
		st := open(t, t.Context(), m)
		defer st.Close()
		st.SetDeadline(time.Now().Add(time.Second))
		if _, err := st.Write(make([]byte, 4<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}

func FuzzPacedStream(f *testing.F) {
	golden, _ := os.ReadFile("testdata/paced-v1.golden")
	f.Add(golden)
	f.Fuzz(func(t *testing.T, sent []byte) {
		w, m := newWire(new(Scheduler), true)
		m.Handle(someKind, func(ctx context.Context, st link.Stream) {
			defer st.Close()
			if got, _ := io.ReadAll(st); len(got) > len(sent) || ClassOf(ctx) >= classes {
				t.Errorf("read %d of %d bytes in class %d", len(got), len(sent), ClassOf(ctx))
			}
		})
		go io.Copy(io.Discard, w.far)
		go func() {
			w.far.Write(sent)
			w.far.Close()
		}()
		w.handlers[link.KindPaced](t.Context(), pipeEnd{w.near})
	})
}
