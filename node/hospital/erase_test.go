package hospital_test

import (
	"bufio"
	"bytes"
	"crypto/ed25519"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/ingest"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

var officer = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "officer"}

// An erasing is a ring of one node with two approvers, no delay, and an open HL7 connection.
type erasing struct {
	*testing.T
	ring    *nodetest.Ring
	machine *nodetest.Node
	conn    net.Conn
	count   byte // of requests and messages
}

func (e *erasing) must(err error) {
	e.Helper()
	if err != nil {
		e.Fatal(err)
	}
}

func approverKey(n byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{n + 1}, ed25519.SeedSize))
}

// approve makes a request, has both approvers sign it, and waits until it is done.
func (e *erasing) approve(r catalog.Request) {
	e.Helper()
	n := e.machine.Node()
	e.count++
	r.ID, r.Why = [16]byte{1, e.count}, "test"
	e.must(n.Archive().Request(e.Context(), officer, r))
	for i := range byte(2) {
		a := catalog.AnswerRequest{ID: r.ID, Approver: fmt.Sprint("approver ", i)}
		copy(a.Signature[:], ed25519.Sign(approverKey(i), catalog.SignedBytes(r.Text(n.Catalog().RingTag()))))
		e.must(n.Archive().AnswerRequest(e.Context(), officer, a))
	}
	e.ring.Await("the request is done", func() bool {
		got, err := n.Catalog().Request(e.Context(), r.ID)
		return err == nil && got.State == catalog.RequestDone
	})
}

func (e *erasing) image(study string, of catalog.PatientKey) {
	e.Helper()
	body, err := dicom.ItemWith(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.7", dicom.SOPInstanceUID, study+".1.1",
		dicom.SeriesInstanceUID, study+".1", dicom.StudyInstanceUID, study, dicom.Modality, "OT", dicom.PatientID, of.ID,
	).Encode(nil, dicom.ExplicitVRLittleEndian)
	e.must(err)
	a := e.machine.Node().Archive()
	_, err = a.Put(e.Context(), ingest.PutRequest{Principal: officer, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(body), Issuer: of.Issuer})
	e.must(err)
	e.must(a.Backlog().AwaitStudy(e.Context(), study))
}

// send sends a message, and waits until the log has it in a state.
func (e *erasing) send(kind string, state inbox.State, segments ...string) {
	e.Helper()
	e.count++
	id := fmt.Sprint("C", e.count)
	text := "MSH|^~\\&|RIS|WARD|OSTEON||20260102030405||" + kind + "|" + id + "|P|2.5.1\r" + strings.Join(segments, "\r")
	e.must(hl7.WriteFrame(e.conn, []byte(text)))
	ack, err := hl7.ReadFrame(bufio.NewReader(e.conn), 1<<20)
	e.must(err)
	e.ring.Await(fmt.Sprintf("the message with the answer %q is %s", ack, state), func() bool {
		found, _, err := e.machine.Node().Hospital().Inbox().Log(e.Context(), officer, inbox.Filter{ControlID: id, State: state})
		return err == nil && len(found) > 0
	})
}

// holding returns the kinds of work records that contain any of the texts.
func (e *erasing) holding(texts ...string) (kinds []catalog.WorkKind) {
	for kind := catalog.WorkHL7Message; kind != 0; kind++ {
		for w, err := range e.machine.Node().Catalog().WorkBetween(e.Context(), kind, "", "") {
			e.must(err)
			if slices.ContainsFunc(texts, func(s string) bool { return strings.Contains(w.Key+w.Index+string(w.Body), s) }) {
				kinds = append(kinds, kind)
				break
			}
		}
	}
	return kinds
}

// onePipe is a listener in memory.
type onePipe struct {
	conns chan net.Conn
	once  sync.Once
}

func (p *onePipe) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }
func (p *onePipe) Close() error   { p.once.Do(func() { close(p.conns) }); return nil }
func (p *onePipe) Accept() (net.Conn, error) {
	if c, ok := <-p.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func newErasing(t *testing.T, ring *nodetest.Ring) *erasing {
	e := &erasing{T: t, ring: ring, machine: ring.Found("a1", "a")}
	ring.AwaitReady()
	n := e.machine.Node()
	for i := range byte(2) {
		admit := catalog.Request{ID: [16]byte{2, i}, Kind: catalog.AdmitApprover, Approver: catalog.Approver{Name: fmt.Sprint("approver ", i)}, Why: "test"}
		copy(admit.Approver.Key[:], approverKey(i).Public().(ed25519.PublicKey))
		e.must(n.Archive().Request(t.Context(), officer, admit))
	}
	e.approve(catalog.Request{Kind: catalog.SetLimits, Limits: catalog.Limits{PerDay: 1000}})
	_, err := n.Hospital().Senders().Add(t.Context(), officer, inbox.Sender{Name: "ris", Application: "RIS", Issuer: "N", Issuers: []string{"S"}}, nil)
	e.must(err)
	ring.Await("the sender", func() bool { _, ok := n.Hospital().Senders().Named("ris"); return ok })
	return e.connect()
}

// connect opens an HL7 connection to the machine.
func (e *erasing) connect() *erasing {
	t, n := e.T, e.machine.Node()
	near, far := net.Pipe()
	p, ended := &onePipe{conns: make(chan net.Conn, 1)}, make(chan error)
	p.conns <- far
	go func() { ended <- n.Hospital().Inbox().Serve(t.Context(), p) }()
	t.Cleanup(func() { e.must(<-ended) })
	e.conn = near
	return e
}

func TestErasureRemovesThePatientFromHL7AndIdentityRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := nodetest.New(t, nodetest.Config{Seed: 25})
		defer ring.Close()
		e := newErasing(t, ring)
		n, ctx := e.machine.Node(), t.Context()
		key := func(id, issuer string) catalog.PatientKey { return catalog.PatientKey{ID: id, Issuer: issuer} }
		gone, west, east := key("GONE", "N"), key("STAYS", "W"), key("STAYS", "E")

		e.send("ADT^A08", inbox.Applied, "PID|||FORMER||Vanish^Vera")
		e.send("ADT^A40", inbox.Applied, "PID|||GONE||Vanish^Vera", "MRG|FORMER")
		e.send("ADT^A08", inbox.Applied, "PID|||GONE||Vanish^Vera")
		e.send("ADT^A08", inbox.Applied, "PID|||OTHER||Remain^Rex")
		e.send("ORU^R01", inbox.Applied, "PID|||GONE||Vanish^Vera", "OBR|1|||71020^Chest||||||||||||||ACC9|||||||F", "OBX|1|TX|||Vanish is well.")
		e.send("ADT^A08", inbox.Refused, "PID|||GONE^^^UNTRUSTED||Vanish^Vera")
		e.send("ADT^A08", inbox.Applied, "PID|||FORMER^^^S||Namesake^Ned")
		e.image("1.2.1", gone)
		e.image("1.2.2", gone)
		for _, other := range []catalog.PatientKey{west, east} {
			_, err := n.Archive().Identities().Link(ctx, officer, identity.Change{Patient: gone, Other: other, Why: "Vanish says so"})
			e.must(err)
		}
		e.must(n.Archive().Identities().Raise(ctx, identity.Doubt{Kind: identity.IDTaken, Patients: []catalog.PatientKey{west, gone}, Why: "Vanish?"}))
		e.must(n.Archive().Ring().Propose(ctx, catalog.PutWork{
			Kind: catalog.WorkOutbound, Key: "event ris images 1 0", Index: "r ris", Change: [16]byte{1},
			Body: []byte(`{"version":1,"receiver":"ris","study":"1.2.2","refused":"2000-01-01T00:00:00Z","reason":"AE: Vanish is unknown"}`),
		}))
		patient := []string{"GONE", "Vanish", "ACC9"}
		all := []catalog.WorkKind{
			catalog.WorkHL7Message, catalog.WorkHL7Part, catalog.WorkIdentity, catalog.WorkReport, catalog.WorkLink, catalog.WorkDoubt, catalog.WorkOutbound,
		}

		e.approve(catalog.Request{Kind: catalog.EraseStudies, Studies: []string{"1.2.1"}})
		time.Sleep(20 * time.Second)
		if got := e.holding(patient...); !slices.Equal(got, all) {
			t.Fatalf("while one study is left, the patient is in the kinds %v; want %v", got, all)
		}

		e.approve(catalog.Request{Kind: catalog.EraseStudies, Studies: []string{"1.2.2"}})
		time.Sleep(20 * time.Second)
		if got := e.holding(patient...); len(got) > 0 {
			t.Errorf("the erased patient is still in work records of the kinds %v", got)
		}
		if got := e.holding("FORMER^^^N", `"id":"FORMER","issuer":"N"`, `"issuer":"N","id":"FORMER"`); len(got) > 0 {
			t.Errorf("the ID that was merged into the erased patient is still in the kinds %v", got)
		}
		if got, want := e.holding("Remain"), []catalog.WorkKind{catalog.WorkHL7Part, catalog.WorkIdentity}; !slices.Equal(got, want) {
			t.Errorf("another patient is in the kinds %v; want %v", got, want)
		}
		if got, want := e.holding("Namesake"), []catalog.WorkKind{catalog.WorkHL7Part, catalog.WorkIdentity}; !slices.Equal(got, want) {
			t.Errorf("the same ID of another issuer is in the kinds %v; want %v", got, want)
		}
		if got, err := n.Archive().Identities().Linked(ctx, west); err != nil || !slices.Equal(got, []catalog.PatientKey{west, east}) {
			t.Errorf("the identities that were linked through the erased one: got %v, %v; want both", got, err)
		}
	})
}

// The journal keeps a message after the catalog has it, and a node offers it again after a restart.
func TestAnErasedRefusedMessageDoesNotComeBackFromTheJournal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := nodetest.New(t, nodetest.Config{Seed: 25})
		defer ring.Close()
		e := newErasing(t, ring)
		e.send("ADT^A08", inbox.Refused, "PID|||GONE^^^UNTRUSTED||Vanish^Vera")
		e.image("1.2.1", catalog.PatientKey{ID: "GONE", Issuer: "N"})
		e.image("1.2.2", catalog.PatientKey{ID: "STAYS", Issuer: "N"}) // keeps the journal's segment
		e.approve(catalog.Request{Kind: catalog.EraseStudies, Studies: []string{"1.2.1"}})
		ring.Await("the message is erased", func() bool { return len(e.holding("Vanish")) == 0 })

		e.machine.Stop()
		e.machine.Start()
		ring.AwaitReady()
		time.Sleep(time.Minute)
		if got := e.holding("Vanish"); len(got) > 0 {
			t.Errorf("the erased patient is back in work records of the kinds %v", got)
		}
	})
}

// A node that was cut off offers its copy of a message before it has learnt of the erasure.
func TestAnErasedMessageDoesNotComeBackFromAnIsland(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := nodetest.New(t, nodetest.Config{Seed: 26})
		defer ring.Close()
		e := newErasing(t, ring)
		ring.Join("b1", "b")
		island := (&erasing{T: t, ring: ring, machine: ring.Join("c1", "c"), count: e.count}).connect()
		ring.Join("c2", "c") // holds the second copy
		ring.AwaitReady()
		time.Sleep(20 * time.Second)
		ring.Net.Isolate("c")
		time.Sleep(20 * time.Second)
		island.send("ADT^A08", inbox.Waiting, "PID|||GONE||Vanish^Vera")
		e.send("ADT^A08", inbox.Applied, "PID|||GONE||Vanish^Vera")
		e.image("1.2.1", catalog.PatientKey{ID: "GONE", Issuer: "N"})
		e.approve(catalog.Request{Kind: catalog.EraseStudies, Studies: []string{"1.2.1"}})
		ring.Await("the message is erased", func() bool { return len(e.holding("Vanish")) == 0 })

		ring.Net.Heal()
		time.Sleep(time.Minute)
		if got := e.holding("Vanish"); len(got) > 0 {
			t.Errorf("the erased patient is back in work records of the kinds %v", got)
		}
	})
}
