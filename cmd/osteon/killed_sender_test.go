package main

import (
	"io"
	"net"
	"sync/atomic"
	"testing"

	"osteon/dicomsvc/dicom"
)

// F08: a node that dies between its acknowledgement and the arrival of the response has the object; the sender, who
// does not know, sends it again, and there is one.
func TestF08KilledBeforeTheResponseArrives(t *testing.T) {
	t.Parallel()
	r := startRing(t, 3, 1)
	n := r.nodes[0]
	in := noiseInstance(8, 1, 1, 200_000, 8)
	relay := startOneWay(t, n.DIMSE)
	through := *n
	through.DIMSE = relay.address()
	sent := make(chan error, 1)
	go func() { // ends when the relay is cut
		_, err := store(t.Context(), &through, in)
		sent <- err
	}()
	r.eventually("another node knows the object", func() bool {
		found, err := find(t.Context(), r.nodes[1], "IMAGE", map[dicom.Tag]string{
			dicom.StudyInstanceUID: in.study, dicom.SeriesInstanceUID: in.series, dicom.SOPInstanceUID: in.uid,
		})
		return err == nil && len(found) == 1
	})
	r.kill(n)
	relay.cut()
	if err := <-sent; err == nil {
		t.Fatal("the sender got a response through a relay that lets none pass")
	}
	r.start(n)
	r.awaitReady(n)
	r.mustStore(n, in)
	r.awaitApplied(r.nodes...)
	for _, m := range r.nodes {
		r.checkReadable(m, in)
		found, err := find(t.Context(), m, "IMAGE", map[dicom.Tag]string{
			dicom.StudyInstanceUID: in.study, dicom.SeriesInstanceUID: in.series, dicom.SOPInstanceUID: "",
		})
		if err != nil || len(found) != 1 {
			t.Errorf("%s lists %d instances (%v), want 1", m.ID, len(found), err)
		}
	}
}

// oneWay is a relay that passes everything to the node, and back only until the association stands.
type oneWay struct {
	listener net.Listener
	conns    atomic.Pointer[[2]net.Conn]
}

func startOneWay(t *testing.T, to string) *oneWay {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o := &oneWay{listener: l}
	done := make(chan struct{})
	go func() { // ends when the listener and the connections are closed
		defer close(done)
		client, err := l.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", to)
		if err != nil {
			client.Close()
			return
		}
		o.conns.Store(&[2]net.Conn{client, server})
		go func() { // ends with either connection
			answer := make([]byte, 64<<10)
			if read, err := server.Read(answer); err == nil { // A-ASSOCIATE-AC
				_, _ = client.Write(answer[:read])
			}
			_, _ = io.Copy(io.Discard, server)
		}()
		_, _ = io.Copy(server, client)
	}()
	t.Cleanup(func() {
		l.Close()
		o.cut()
		<-done
	})
	return o
}

func (o *oneWay) address() string { return o.listener.Addr().String() }

func (o *oneWay) cut() {
	if conns := o.conns.Load(); conns != nil {
		conns[0].Close()
		conns[1].Close()
	}
}
