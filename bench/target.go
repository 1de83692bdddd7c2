package bench

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"sync"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// Target is an archive under load.
type Target struct {
	Name string
	// DIMSE is host:port; AET the title it is called by, CallingAE ours (default OSTEONBENCH).
	DIMSE, AET, CallingAE string
	// Web is the root of its DICOMweb services, http://127.0.0.1:8104/dicom-web; Token a bearer token for it.
	Web, Token string
	// PIDs are the archive's processes on this machine, whose processor time and memory are reported.
	PIDs []int
	// Metrics are the URLs of its nodes' /metrics, for the bytes that go from node to node.
	Metrics []string
}

const defaultCallingAE = "OSTEONBENCH"

// associate opens an association; the caller closes the client.
func (t Target) associate(ctx context.Context, contexts []dul.ProposedContext, roles ...dul.Role) (*dimse.Client, error) {
	conn, err := t.dial(ctx)
	if err != nil {
		return nil, err
	}
	return dimse.Dial(ctx, conn, dimse.ClientConfig{Association: t.requestor(contexts, roles...)})
}

func (t Target) dial(ctx context.Context) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, "tcp", t.DIMSE)
}

func (t Target) requestor(contexts []dul.ProposedContext, roles ...dul.Role) dul.RequestorConfig {
	return dul.RequestorConfig{CallingAE: cmp.Or(t.CallingAE, defaultCallingAE), CalledAE: t.AET, Contexts: contexts, Roles: roles}
}

// client returns an HTTP client with as many connections as there are workers.
func (t Target) client(workers int) *http.Client {
	return &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: workers, MaxConnsPerHost: workers, DisableCompression: true,
		ReadBufferSize: transferBytes, WriteBufferSize: transferBytes}}
}

// transferBytes is what the client reads and writes at once. With the 4 and 8 KiB of Go's library its system calls would be what is measured.
const transferBytes = 256 << 10

var transfers = sync.Pool{New: func() any { return new([transferBytes]byte) }}

// pour is io.Copy in pieces of transferBytes.
func pour(w io.Writer, r io.Reader) (int64, error) {
	buf := transfers.Get().(*[transferBytes]byte)
	defer transfers.Put(buf)
	return io.CopyBuffer(struct{ io.Writer }{w}, struct{ io.Reader }{r}, buf[:])
}

func (t Target) authorize(r *http.Request) {
	if t.Token != "" {
		r.Header.Set("Authorization", "Bearer "+t.Token)
	}
}
