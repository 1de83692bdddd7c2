package link

import (
	"context"
	"io"
	"net"
	"testing"
)

// A handler that calls CloseWrite and then Close must not stop the next stream on its line.
func TestALateCloseSparesTheNextStream(t *testing.T) {
	for _, closeWrite := range []bool{false, true} {
		_, a, b := bulkPair(t, BulkTCP)
		ctx, ended, late := testContext(t), make(chan struct{}), make(chan struct{})
		b.Handle(KindJournalRead, func(_ context.Context, s Stream) {
			s.Read(make([]byte, 1))
			s.Write([]byte{1})
			if closeWrite {
				s.CloseWrite()
				<-late // the handler waits for a core; the peer's end is still on the line
			}
			s.Close()
			close(ended)
		})
		first, err := a.OpenStream(ctx, b.Self().Node, ClassBulk, KindJournalRead)
		must(t, err)
		first.Write([]byte{1})
		io.ReadAll(first)
		line := first.(*lineStream).line
		held := &heldConn{Conn: line.out.Conn, until: ended} // the delay between two sites
		line.out.Conn = held
		first.Close()
		restingLines(ctx, a, 1)
		next, err := a.OpenStream(ctx, b.Self().Node, ClassBulk, KindAdmin)
		must(t, err)
		next.Write([]byte{1})
		close(late)
		<-ended
		if _, err = next.Write([]byte{2}); err == nil { // also sends what was held
			next.Read(make([]byte, 1)) // the echo comes behind all frames of the first stream
			_, err = next.Write([]byte{3})
		}
		if err != nil {
			t.Errorf("with CloseWrite %t: %v", closeWrite, err)
		}
		next.Close()
	}
}

// A heldConn keeps back what is written until a channel is closed.
type heldConn struct {
	net.Conn
	until chan struct{}
	held  []byte
}

func (c *heldConn) Write(p []byte) (int, error) {
	c.held = append(c.held, p...)
	select {
	case <-c.until:
		_, err := c.Conn.Write(c.held)
		c.held = nil
		return len(p), err
	default:
		return len(p), nil
	}
}
