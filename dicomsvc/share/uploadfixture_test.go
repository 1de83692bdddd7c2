package share_test

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/share"
	"osteon/dicomsvc/share/internal/pieces"
	"osteon/node/config"
	"osteon/node/listen"
	"osteon/node/nodetest"
	"osteon/raft/ring"
)

const (
	httpPort = "127.0.0.1:8080"
	// jobsPass is long enough for each job on uploads to run.
	jobsPass = 70 * time.Second
)

// A hospital is a simulated ring that is used through its HTTP ports.
type hospital struct {
	*door
	ring   *nodetest.Ring
	ports  sync.Map
	tokens map[string]string // by name
}

// inHospital runs a test in a hospital that has a study of patient.
func inHospital(t *testing.T, nodes int, test func(*hospital)) {
	inEmptyHospital(t, nodes, func(h *hospital) {
		h.storeCT(first, patient)
		test(h)
	})
}

func inEmptyHospital(t *testing.T, nodes int, test func(*hospital)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &hospital{tokens: map[string]string{}}
		h.ring = nodetest.New(t, nodetest.Config{
			Seed: 27, LogLevel: slog.LevelDebug,
			Configure: func(_ string, c *config.Config) { c.HTTP.Listen = httpPort },
			Raft:      func(c *ring.Config) { c.CommitWait, c.Heartbeat = 100*time.Millisecond, 4*time.Second },
			Listen: func(node, address string) net.Listener {
				p := &port{calls: make(chan net.Conn)}
				p.open, p.close = context.WithCancel(context.Background())
				h.ports.Store(node+address, p)
				return p
			},
		})
		defer time.Sleep(time.Minute) // for the connections to end
		defer h.ring.Close()
		h.ring.Net.Lines(nodetest.Path{}, nodetest.Path{})
		h.door = &door{T: t, machine: h.ring.Found("a1", "a")}
		if nodes == 3 {
			h.ring.Join("b1", "b")
			h.ring.Join("c1", "c")
		}
		h.ring.AwaitReady()
		for name, rest := range map[string]string{
			"admin": `["admin"]`, "curator": `["curator"]`, "clinician": `["clinician"]`, "operator": `["operator"]`,
			"limited": `["curator"],"issuers":["NORTH"]`,
		} {
			_, text := h.call("a1"+listen.AdminSocket(h.machine.Config().Dir), "", "POST /v1/http-tokens",
				`{"name":"`+name+`","roles":`+rest+`}`)
			h.tokens[name] = decode[struct{ Token string }](h, text).Token
		}
		test(h)
	})
}

// A port is a listener in memory, because sockets do not work in virtual time.
type port struct {
	calls chan net.Conn
	open  context.Context
	close func()
}

func (p *port) Addr() net.Addr { return loopback{}.LocalAddr() }
func (p *port) Close() error   { p.close(); return nil }

func (p *port) Accept() (net.Conn, error) {
	select {
	case c := <-p.calls:
		return loopback{c}, nil
	case <-p.open.Done():
		return nil, net.ErrClosed
	}
}

type loopback struct{ net.Conn }

func (loopback) LocalAddr() net.Addr    { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080} }
func (c loopback) RemoteAddr() net.Addr { return c.LocalAddr() }

// call sends "METHOD PATH" to a port. The status is 0 if the answer is not whole. The functions of
// meanwhile run when the answer has begun, and hold up its rest.
func (h *hospital) call(to, bearer, request, body string, meanwhile ...func()) (int, string) {
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		p, _ := h.ports.Load(to)
		near, far := net.Pipe()
		p.(*port).calls <- far
		return near, nil
	}}
	defer transport.CloseIdleConnections()
	method, path, _ := strings.Cut(request, " ")
	r, _ := http.NewRequest(method, "http://"+httpPort+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+bearer)
	resp, err := transport.RoundTrip(r)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	for _, do := range meanwhile {
		do()
	}
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}

// want calls the current node.
func (h *hospital) want(status int, bearer, request, body string) string {
	h.Helper()
	got, text := h.call(h.machine.Name+httpPort, bearer, request, body)
	if got != status {
		h.Fatalf("%s %.80q at %s: got %d %.300q, want %d", request, body, h.machine.Name, got, text, status)
	}
	return text
}

func (h *hospital) api(status int, token, request, body string) string {
	h.Helper()
	return h.want(status, h.tokens[token], strings.Replace(request, " ", " /api/v1", 1), body)
}

func decode[T any](h *hospital, text string) (v T) {
	h.Helper()
	h.must(json.Unmarshal([]byte(text), &v))
	return v
}

// awaited returns the sorted IDs of the uploads for which an erasure waits.
func (h *hospital) awaited() (ids []string) {
	h.Helper()
	type upload struct {
		ID     string
		Erased []string
	}
	for _, u := range decode[[]upload](h, h.api(200, "curator", "GET /uploads", "")) {
		if len(u.Erased) > 0 {
			ids = append(ids, u.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

func (h *hospital) waiting() []share.Upload {
	h.Helper()
	return decode[[]share.Upload](h, h.api(200, "curator", "GET /uploads", ""))
}

func (h *hospital) finds(study string) bool {
	_, text := h.call(h.machine.Name+httpPort, h.tokens["admin"], "GET /dicom-web/studies?StudyInstanceUID="+study, "")
	return strings.Contains(text, study)
}

func piecePath(n *nodetest.Node, upload string) string {
	return n.Config().Dir + "/uploads/" + upload + "/0"
}

// holders returns the nodes with the first piece of an upload, which must be encrypted.
func (h *hospital) holders(upload string) (nodes []*nodetest.Node) {
	for _, n := range h.ring.Nodes() {
		if f, err := n.Disk.Copy().Mount().Open(piecePath(n, upload)); err == nil {
			if content, _ := io.ReadAll(f); bytes.Contains(content, []byte(outsider)) {
				h.Errorf("%s has the upload in the clear", n.Name)
			}
			f.Close()
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// An uploader holds an upload link.
type uploader struct {
	*hospital
	id, secret string
}

func (h *hospital) newLink(request string) uploader {
	h.Helper()
	l := decode[share.NewUploadLink](h, h.api(200, "clinician", "POST /upload-links", request))
	_, secret, _ := strings.Cut(l.URL, "#")
	return uploader{h, l.ID, secret}
}

func (u uploader) do(status int, request, body string) string {
	u.Helper()
	return u.want(status, u.secret, strings.Replace(request, " ", " /share/upload/"+u.id+"/", 1), body)
}

func offerOf(size int) string { return fmt.Sprintf(`{"name":"%s.zip","size":%d}`, outsider, size) }

func (u uploader) begin(size int) string {
	u.Helper()
	return decode[struct{ ID string }](u.hospital, u.do(200, "POST files", offerOf(size))).ID
}

func (u uploader) send(content []byte) (id string) {
	u.Helper()
	id = u.begin(len(content))
	for i, piece := range slices.Collect(slices.Chunk(content, pieces.Bytes)) {
		u.do(200, fmt.Sprint("PUT files/", id, "/", i), string(piece))
	}
	return id
}

const outsider = "MARKEDOUTSIDER"

// image returns a file from another hospital.
func (h *hospital) image(study string, edits ...func(*dicom.Dataset)) []byte {
	return dicomtest.Variant(h.T, "ct-small.dcm", dicom.ExplicitVRLittleEndian, func(set *dicom.Dataset) {
		set.SetStrings(dicom.StudyInstanceUID, study)
		set.SetStrings(dicom.SeriesInstanceUID, study+".1")
		set.SetStrings(dicom.SOPInstanceUID, study+".1.1")
		set.SetStrings(dicom.PatientID, outsider)
		set.SetStrings(dicom.PatientName, patient+"^X")
		for _, edit := range edits {
			edit(set)
		}
	})
}

func (h *hospital) zip(files map[string][]byte) []byte {
	var out bytes.Buffer
	z := zip.NewWriter(&out)
	for name, content := range files {
		w, err := z.CreateHeader(&zip.FileHeader{Name: name})
		h.must(err)
		w.Write(content)
	}
	h.must(z.Close())
	return out.Bytes()
}
