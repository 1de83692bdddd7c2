package admin

import (
	"errors"
	"io"
	"net/http"
	"os"
	"time"
)

// A peer on the HTTP port may keep the node waiting for paceGrace, plus one second for each
// paceBytes that it has moved. A slower peer is cut off.
const (
	paceGrace = 30 * time.Second
	paceBytes = 1 << 10
)

// A pace limits the time that the transfers in one direction wait for the peer.
type pace struct {
	now         func() time.Time
	setDeadline func(time.Time) error // fails only where a connection has no deadlines
	moved       int64
	waited      time.Duration
}

func (p *pace) transfer(move func([]byte) (int, error), data []byte, owed int) (int, error) {
	start := p.now()
	p.setDeadline(start.Add(paceGrace + time.Duration((p.moved+int64(owed))/paceBytes)*time.Second - p.waited))
	n, err := move(data)
	p.moved, p.waited = p.moved+int64(n), p.waited+p.now().Sub(start)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		p.setDeadline(time.Time{}) // the node's own work may take any time
	}
	return n, err
}

type pacedBody struct {
	io.ReadCloser
	pace pace
}

func (b *pacedBody) Read(p []byte) (int, error) { return b.pace.transfer(b.ReadCloser.Read, p, 0) }

type pacedWriter struct {
	http.ResponseWriter
	pace pace
}

func (w *pacedWriter) Write(p []byte) (int, error) {
	return w.pace.transfer(w.ResponseWriter.Write, p, len(p))
}

// Unwrap lets http.ResponseController find the connection.
func (w *pacedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// withPace returns w and r with a limit on slow peers.
func withPace(w http.ResponseWriter, r *http.Request, now func() time.Time) (http.ResponseWriter, *http.Request) {
	control := http.NewResponseController(w)
	r = r.WithContext(r.Context()) // a copy, because net/http looks at its own Body again
	r.Body = &pacedBody{r.Body, pace{now: now, setDeadline: control.SetReadDeadline}}
	return &pacedWriter{w, pace{now: now, setDeadline: control.SetWriteDeadline}}, r
}
