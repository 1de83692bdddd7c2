//go:build long

package dul

import (
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

// A sender with Nagle's algorithm on must not wait for delayed
// acknowledgements: without them 50 messages take over two seconds.
// Behaviour 17.
func TestBehaviour17Nagle(t *testing.T) {
	rc := calling()
	client, server := tcpPair(t)
	done := make(chan error, 1)
	go func() {
		a, err := Accept(context.Background(), server, accepting())
		if err != nil {
			done <- err
			return
		}
		defer a.Close()
		for n := 0; ; n++ {
			in, err := a.Next()
			if err != nil {
				done <- nil
				return
			}
			io.Copy(io.Discard, in)
			if !in.Command {
				a.Send(1, []byte("response"), nil)
			}
		}
	}()
	req, err := Connect(context.Background(), client, rc)
	if err != nil {
		t.Fatal(err)
	}
	client.(*net.TCPConn).SetNoDelay(false)
	const messages = 50
	var took []time.Duration
	for range messages {
		began := time.Now()
		// Two writes a message, as unmodified senders do.
		if err := req.Send(1, []byte("command"), nil); err != nil {
			t.Fatal(err)
		}
		req.conn.Write(dataPDU(pdv{1, 2, strings.Repeat("x", 100)}))
		if _, err := req.Next(); err != nil {
			t.Fatal(err)
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	if median := took[messages/2]; median > 20*time.Millisecond { // a busy machine holds up some
		t.Errorf("half of %d messages took %v and more: acknowledgements are delayed", messages, median)
	}
	client.Close()
	req.Close()
	<-done
}
