package hospital_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/prefetch"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

var system = catalog.Principal{Kind: catalog.PrincipalSystem, Name: "test"}

// A hospital is a ring whose node a1 gets all images and messages.
type hospital struct {
	*testing.T
	ring    *nodetest.Ring
	ris     net.Conn
	studies []string
	sent    int
}

// withHospital runs a test on a ring. The first letter of a node's name is its site.
func withHospital(t *testing.T, nodes string, hotBytes int64, test func(*hospital)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &hospital{T: t, ring: nodetest.New(t, nodetest.Config{Seed: 25, Configure: func(_ string, cfg *config.Config) {
			cfg.Journal.HotBytes = hotBytes
		}})}
		defer h.ring.Close()
		first := h.ring.Found("a1", "a")
		for _, name := range strings.Fields(nodes)[1:] {
			h.ring.Join(name, place.SiteID(name[:1]))
		}
		h.ring.AwaitReady()
		services := first.Node().Hospital()
		_, err := services.Senders().Add(t.Context(), system, inbox.Sender{
			Name: "ris", Application: "RIS", Issuer: "NORTH", Issuers: []string{"SOUTH"}, Fields: map[string]string{"site": "PV1-3.4"},
		}, nil)
		h.must(err)
		h.ring.Await("the sender", func() bool { _, ok := services.Senders().Named("ris"); return ok })
		var far net.Conn
		h.ris, far = net.Pipe()
		port := make(port, 1)
		port <- far
		defer h.ris.Close()
		defer close(port)
		go func() { _ = services.Inbox().Serve(t.Context(), port) }() // ends with the port
		test(h)
	})
}

// A port is a listener in memory.
type port chan net.Conn

func (p port) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }
func (p port) Close() error   { return nil }
func (p port) Accept() (net.Conn, error) {
	if c, open := <-p; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (h *hospital) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

// store stores and seals a study of one image. patient is "ID@issuer".
func (h *hospital) store(study, patient, modality, date string, pixelBytes int) {
	h.Helper()
	id, issuer, _ := strings.Cut(patient, "@")
	set := dicom.ItemWith(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.7", dicom.SOPInstanceUID, study+".1.1", dicom.SeriesInstanceUID, study+".1",
		dicom.StudyInstanceUID, study, dicom.Modality, modality, dicom.StudyDate, date, dicom.PatientID, id, dicom.IssuerOfPatientID, issuer)
	set.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: make([]byte, pixelBytes)})
	body, err := set.Encode(nil, dicom.ExplicitVRLittleEndian)
	h.must(err)
	a := h.ring.Node("a1").Node().Archive()
	_, err = a.Put(h.Context(), ingest.PutRequest{Principal: system, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(body)})
	h.must(err)
	h.must(a.Backlog().AwaitStudy(h.Context(), study))
	h.must(a.Sealer().SealNow(h.Context(), study))
	h.studies = append(h.studies, study)
}

func (h *hospital) send(event string, segments ...string) {
	h.Helper()
	h.sent++
	header := fmt.Sprintf(`MSH|^~\&|RIS||OSTEON||||%s|%d|P|2.5.1`, event, h.sent)
	h.must(hl7.WriteFrame(h.ris, []byte(header+"\r"+strings.Join(segments, "\r")+"\r")))
	ack, err := hl7.ReadFrame(bufio.NewReader(h.ris), 1<<20)
	if err != nil || !bytes.Contains(ack, []byte("\rMSA|AA")) {
		h.Fatalf("%s: got %q, %v", event, ack, err)
	}
}

// order sends an ORM for a CT. A patient has one order.
func (h *hospital) order(control, patient, site string, in time.Duration) {
	h.Helper()
	start := h.ring.Node("a1").Clock.Now().Add(in).Format("20060102150405-0700")
	h.send("ORM^O01", "PID|||"+patient, "PV1||O|^^^"+site, "ORC|"+control+"|O"+patient+"|||||^^^"+start,
		"OBR|1|O"+patient+"||1^CT head"+strings.Repeat("|", 20)+"CT")
}

// hot returns the studies that are in the journals of some nodes. It lists a study once for each copy.
func (h *hospital) hot(nodes ...string) string {
	var list []string
	for _, name := range nodes {
		n := h.ring.Node(name).Node()
		for _, study := range h.studies {
			for l, err := range n.Catalog().Served(h.Context(), study, "") {
				h.must(err)
				_, here := n.Archive().Store().Journal().Stat(journal.Key(l.Instance.Version))
				if p, err := n.Catalog().Pack(h.Context(), l.Pack); here || err == nil && n.Archive().Store().Cache().Has(retrieve.ShardsOf(p), l.Entry.Offset, l.Entry.Size) {
					list = append(list, study)
				}
			}
		}
	}
	slices.Sort(list)
	return strings.Join(list, " ")
}

func (h *hospital) status(node string) prefetch.Status {
	return h.ring.Node(node).Node().Hospital().Prefetch().Status()
}

func (h *hospital) awaitStatus(node string, want prefetch.Status) {
	h.Helper()
	h.ring.Await(fmt.Sprintf("%+v at %s", want, node), func() bool { return h.status(node) == want })
}

func TestAnOrderWarmsEarlierStudiesAtItsSite(t *testing.T) {
	withHospital(t, "a1 b1", 64<<20, func(h *hospital) {
		h.store("1.1", "P1@NORTH", "CT", "19990101", 2)
		h.store("1.2", "OLD@NORTH", "CT", "19980101", 2)
		h.store("1.3", "S7@SOUTH", "CT", "19970101", 2)
		h.store("2.1", "P1@SOUTH", "CT", "19990601", 2) // another person with an equal ID
		h.store("2.2", "P1@", "CT", "19990601", 2)
		h.store("2.3", "LATER@NORTH", "CT", "19990101", 2)
		h.store("2.4", "HOME@NORTH", "CT", "19990101", 2)
		h.store("2.5", "OFF@NORTH", "CT", "19990101", 2)
		h.ring.Join("c1", "c") // these nodes have no copy from the time of storing
		h.ring.Join("c2", "c")
		h.ring.AwaitReady()

		h.order("NW", "OFF", "c", 72*time.Hour)
		h.order("CA", "OFF", "c", time.Hour)
		h.order("NW", "LATER", "c", 72*time.Hour)
		h.order("NW", "HOME", "a", time.Hour)
		h.order("NW", "OLD", "c", time.Hour)
		h.send("ADT^A40", "PID|||P1", "MRG|OLD")
		h.send("ADT^A24", "PID|||P1", "PID|||S7^^^SOUTH")
		const want = "1.1 1.2 1.3"
		h.ring.Await("three studies at site c", func() bool { return h.status("c1").Ready+h.status("c2").Ready == 3 })
		if got := h.hot("c1", "c2"); got != want {
			h.Fatalf("site c holds %q, want %q", got, want)
		}

		// The other node takes over from the one that holds more, although it restarts meanwhile.
		lost, heir := "c1", "c2"
		if h.status(heir).Ready > h.status(lost).Ready {
			lost, heir = heir, lost
		}
		h.ring.Node(heir).Kill()
		h.ring.Node(lost).Kill()
		h.ring.Node(heir).Start()
		h.awaitStatus(heir, prefetch.Status{Ready: 3})
		if got := h.hot(heir); got != want {
			h.Fatalf("%s holds %q, want %q", heir, got, want)
		}

		h.ring.Net.Isolate("c")
		a := h.ring.Node(heir).Node().Archive()
		read := 0
		for in, err := range a.Instances(h.Context(), system, query.Selection{StudyInstanceUIDs: strings.Fields(want)}) {
			h.must(err)
			object, err := a.Open(h.Context(), system, in)
			h.must(err)
			_, err = object.WriteTo(io.Discard)
			h.must(err)
			h.must(object.Close())
			read++
		}
		if read != 3 {
			h.Errorf("the island read %d images, want 3", read)
		}
	})
}

func TestTheNearestAppointmentGetsTheSpace(t *testing.T) {
	withHospital(t, "a1", 1<<20, func(h *hospital) {
		h.store("1.1", "NEXT@NORTH", "CT", "19990101", 200<<10)
		h.store("1.2", "NEXT@NORTH", "CT", "19980101", 200<<10)
		h.store("2.1", "LAST@NORTH", "CT", "19990101", 300<<10)
		h.store("2.2", "LAST@NORTH", "CT", "19980101", 300<<10)
		h.order("NW", "LAST", "a", 5*time.Hour)
		h.order("NW", "NEXT", "a", time.Hour)
		h.awaitStatus("a1", prefetch.Status{Ready: 2, Skipped: 2})
		if s := h.status("a1"); !h.ring.Logged("raise journal.hot_bytes") {
			h.Errorf("no warning for %+v", s)
		}
		mux, answer := http.NewServeMux(), httptest.NewRecorder()
		h.ring.Node("a1").Node().Health().Routes(mux)
		mux.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		for _, line := range []string{"ready_studies 2", "waiting_studies 0", "skipped_studies 2"} {
			if !strings.Contains(answer.Body.String(), "\nosteon_prefetch_"+line+"\n") {
				h.Errorf("the metrics lack osteon_prefetch_%s", line)
			}
		}

		h.order("CA", "NEXT", "a", time.Hour)
		h.awaitStatus("a1", prefetch.Status{Ready: 1, Skipped: 1})
		h.ring.SetClocks(30 * time.Hour)
		h.awaitStatus("a1", prefetch.Status{})
	})
}
