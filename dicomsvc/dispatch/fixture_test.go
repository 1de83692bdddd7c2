package dispatch_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"mime"
	"mime/multipart"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/ingest"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

const ctImage = "1.2.840.10008.5.1.4.1.1.2"

var officer = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "officer"}

// A world is a simulated ring with destinations in memory. The nodes' own queues do the sending.
type world struct {
	*testing.T
	ring  *nodetest.Ring
	peers sync.Map // of *destination, by address
	stop  []func()
}

func inWorld(t *testing.T, nodes int, test func(*world)) { inWorldWith(t, nodes, nil, test) }

func inWorldWith(t *testing.T, nodes int, raft func(*ring.Config), test func(*world)) {
	inWorldOf(t, nodes, nodetest.Config{Raft: raft}, test)
}

func inWorldOf(t *testing.T, nodes int, cfg nodetest.Config, test func(*world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t}
		cfg.Seed, cfg.Dial = 27, w.dial
		w.ring = nodetest.New(t, cfg)
		defer func() {
			w.ring.Close()
			for _, stop := range w.stop {
				stop()
			}
		}()
		w.ring.Found("n0", "a")
		for i := 1; i < nodes; i++ {
			w.ring.Join(fmt.Sprint("n", i), "a")
		}
		w.ring.AwaitReady()
		test(w)
	})
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// config describes a queue at a running node.
func (w *world) config() dispatch.Config {
	for _, machine := range w.ring.Nodes() {
		if n := machine.Node(); n != nil {
			a := n.Archive()
			return dispatch.Config{
				Catalog: n.Catalog(), Ring: a.Ring(), Guard: a.Guard(), Queries: a.Queries(), Retrieval: a.Retrieval(),
				Projects: project.New(project.Config{Catalog: n.Catalog(), Ring: a.Ring(), Guard: a.Guard(), Rand: rand.Reader}),
				Now:      time.Now, Log: slog.New(slog.DiscardHandler),
			}
		}
	}
	panic("no node runs")
}

func (w *world) queue() *dispatch.Queue { return dispatch.New(w.config()) }

// store stores the instances STUDY.1.FROM to STUDY.1.TO. pairs are further tags and values.
func (w *world) store(sender, study string, from, to int, pairs ...any) {
	w.Helper()
	for i := from; i <= to; i++ {
		w.put(sender, study, i, pairs...)
	}
	w.must(w.ring.Nodes()[0].Node().Archive().Backlog().AwaitStudy(w.Context(), study))
}

func (w *world) put(sender, study string, i int, pairs ...any) ingest.PutResult {
	w.Helper()
	body, err := dicom.ItemWith(append([]any{
		dicom.SOPClassUID, ctImage, dicom.SOPInstanceUID, fmt.Sprint(study, ".1.", i), dicom.SeriesInstanceUID, study + ".1",
		dicom.StudyInstanceUID, study, dicom.Modality, "CT", dicom.PatientName, "Zimmerli^Quirin", dicom.PatientID, "ZQ-4815",
		dicom.ImageType, `ORIGINAL\PRIMARY`,
	}, pairs...)...).Encode(nil, dicom.ExplicitVRLittleEndian)
	w.must(err)
	body = append(body, "\xe0\x7f\x10\x00OW\x00\x00\x02\x00\x00\x00px"...) // Pixel Data
	result, err := w.ring.Nodes()[0].Node().Archive().Put(w.Context(), ingest.PutRequest{
		Principal: officer, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(body), CallingAE: sender,
	})
	w.must(err)
	return result
}

func (w *world) add(item dispatch.Item) string {
	w.Helper()
	entries, err := w.queue().Add(w.Context(), officer, item)
	w.must(err)
	return entries[0].ID
}

// await returns an entry once it meets a condition.
func (w *world) await(id string, ok func(dispatch.Entry) bool) (e dispatch.Entry) {
	w.Helper()
	for range 600 {
		list, err := w.queue().All().List(w.Context(), officer, dispatch.Filter{IDs: []string{id}})
		w.must(err)
		if e = list.Entries[0].Entry; ok(e) {
			return e
		}
		time.Sleep(500 * time.Millisecond)
	}
	w.Fatalf("the entry stays at %+v", e)
	return e
}

func is(state dispatch.State) func(dispatch.Entry) bool {
	return func(e dispatch.Entry) bool { return e.State == state }
}

// A destination is an AE or a DICOMweb server. Change its behaviour through set.
type destination struct {
	dimse.Unsupported
	conns chan net.Conn
	once  sync.Once

	mu sync.Mutex

	down       bool
	syntax     string        // the only one that the AE takes; empty: any
	refuses    string        // a SOP Instance UID
	refusing   bool          // refuses everything
	retryAfter string        // answers HTTP requests with 429 and this header
	slow       time.Duration // for each object
	banned     string        // a node whose machine is dead
	caller     string        // the node that connected last
	calls      int
	conn       net.Conn
	received   []string // SOP Instance UIDs
	bytes      []byte

	handle http.HandlerFunc // replaces the DICOMweb server
	status uint16           // answers a C-STORE that was taken
	finds  []*dicom.Dataset // the matches of every C-FIND at their level; nil: the AE refuses C-FIND
	aborts bool             // ends the connection at each C-FIND
}

func (d *destination) set(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

func (d *destination) got() (uids []string) {
	d.set(func() { uids = append(uids, d.received...) })
	return uids
}

func (d *destination) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }
func (d *destination) Close() error   { d.once.Do(func() { close(d.conns) }); return nil }
func (d *destination) Accept() (net.Conn, error) {
	if c, ok := <-d.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (w *world) dial(_ context.Context, node, address string) (net.Conn, error) {
	peer, _ := w.peers.Load(address)
	d := peer.(*destination)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.down || d.banned == node {
		return nil, errors.New("connection refused")
	}
	near, far := net.Pipe()
	d.caller, d.conn = node, far
	d.calls++
	d.conns <- far
	return near, nil
}

// register starts a destination, and registers it. It speaks DICOMweb if its title starts with WEB.
func (w *world) register(title string) *destination { return w.subscribe(title, 0) }

// subscribe is register for an AE that asks for notices.
func (w *world) subscribe(title string, notices catalog.Notices) *destination {
	w.Helper()
	d, address := &destination{conns: make(chan net.Conn, 16)}, strings.ToLower(title)+".invalid:80"
	w.peers.Store(address, d)
	ae := catalog.AE{Title: title, Services: catalog.ServiceStore, Notices: notices}
	var commands []catalog.Command
	if strings.HasPrefix(title, "WEB") {
		server := &http.Server{Handler: d}
		go server.Serve(d)
		w.stop = append(w.stop, func() { server.Close() })
		commands = append(commands, setting.WebPeers.Key(title).Put(setting.WebPeer{URL: "http://" + address}))
	} else {
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error)
		go func() { ended <- dimse.Serve(ctx, d, dimse.ServerConfig{Handler: d}) }()
		w.stop = append(w.stop, func() { cancel(); <-ended })
		ae.Addresses = []string{address}
	}
	w.must(w.ring.Nodes()[0].Node().Member().Do(w.Context(), catalog.Principal{}, append(commands, catalog.PutAE{AE: ae})...))
	for _, n := range w.ring.Nodes() {
		w.ring.Await("the node knows the AE", func() bool { _, ok := n.Node().Archive().Guard().Directory().Lookup(title); return ok })
	}
	return d
}

// take reports whether the destination accepts an object.
func (d *destination) take(uid string, body io.Reader) (ok bool) {
	data, err := io.ReadAll(body)
	var slow time.Duration
	d.set(func() {
		if slow, ok = d.slow, err == nil && !d.refusing && uid != d.refuses && bytes.Contains(data, []byte(uid)); ok {
			d.received, d.bytes = append(d.received, uid), append(d.bytes, data...)
		}
	})
	time.Sleep(slow)
	return ok
}

func (d *destination) Associate(_ context.Context, r *dul.Request) dimse.Decision {
	a := &dul.Acceptance{}
	for _, pc := range r.Contexts {
		result := dul.ContextResult{ID: pc.ID, TransferSyntax: pc.TransferSyntaxes[0]}
		d.set(func() {
			if d.syntax != "" && d.syntax != result.TransferSyntax {
				result.Result = dul.ContextTransferSyntaxes
			}
		})
		a.Contexts = append(a.Contexts, result)
	}
	return dimse.Decision{Acceptance: a}
}

func (d *destination) Store(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
	if !d.take(r.SOPInstance, r.Data) {
		return dimse.StoreResponse{Status: dimse.StatusOutOfResources}
	}
	var answer dimse.StoreResponse
	d.set(func() { answer.Status = d.status })
	return answer
}

// ServeHTTP answers STOW-RS. Like some real servers, it fails a whole request for one bad object.
func (d *destination) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if d.serveOther(w, r) {
		return
	}
	_, params, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	parts, good := multipart.NewReader(r.Body, params["boundary"]), true
	var items []string
	for part, err := parts.NextPart(); err == nil; part, err = parts.NextPart() {
		meta, _, body, err := dicom.ReadPart10(part)
		if good = good && err == nil && d.take(meta.String(dicom.MediaStorageSOPInstanceUID), body); good {
			items = append(items, fmt.Sprintf(`{"00081155":{"vr":"UI","Value":[%q]}}`, meta.String(dicom.MediaStorageSOPInstanceUID)))
		}
	}
	if !good {
		w.WriteHeader(http.StatusBadRequest)
	}
	fmt.Fprintf(w, `{"00081199":{"vr":"SQ","Value":[%s]}}`, strings.Join(items, ","))
}
