//go:build full && long && linux

package main

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/hl7"
)

// A downDestination drops every connection until the upgrade is finalized. Then it keeps the
// messages that it gets, in their order.
type downDestination struct {
	net.Listener
	finalized <-chan struct{}
	called    atomic.Bool // the ring has called in vain

	mu       sync.Mutex
	messages []string
}

func (s *upgradeSide) newDestination() *downDestination {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	s.noError(err)
	s.whole.Cleanup(func() { l.Close() })
	return &downDestination{Listener: l, finalized: s.finalized}
}

func (d *downDestination) Accept() (net.Conn, error) {
	for {
		conn, err := d.Listener.Accept()
		if err != nil {
			return nil, err
		}
		select {
		case <-d.finalized:
			return conn, nil
		default:
			d.called.Store(true)
			conn.Close()
		}
	}
}

func (d *downDestination) keep(message string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.messages = append(d.messages, message)
}

// index returns the position of the first message that contains a text, or -1.
func (d *downDestination) index(text string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.IndexFunc(d.messages, func(m string) bool { return strings.Contains(m, text) })
}

// awaitMessages waits until each text has arrived, and returns the positions of their messages.
// No command prompts the ring, because an admin should not have to after an upgrade.
func (s *upgradeSide) awaitMessages(d *downDestination, texts ...string) (positions []int) {
	s.t.Helper()
	for _, text := range texts {
		s.await(fmt.Sprintf("the destination gets %.70q", text), func() bool {
			return d.index(text) >= 0
		})
		positions = append(positions, d.index(text))
	}
	return positions
}

// awaitSubscribed causes events until the ring calls a new subscriber. A subscription begins a
// moment after its command, and only a call proves that it covers all later events.
func (s *upgradeSide) awaitSubscribed(d *downDestination, cause func(n int)) {
	s.t.Helper()
	n := 0
	s.await("the ring calls the subscriber", func() bool {
		if d.called.Load() {
			return true
		}
		n++
		cause(n)
		return d.called.Load()
	})
}

// A keepingAE gives a destination the data sets of all stores and notifications.
type keepingAE struct {
	reported // accepts every association
	to       *downDestination
}

func (a *keepingAE) Store(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
	data, err := io.ReadAll(r.Data)
	if err != nil {
		return dimse.StoreResponse{Status: dimse.StatusOutOfResources}
	}
	a.to.keep(string(data))
	return dimse.StoreResponse{}
}

// Notify keeps "UID STATUS" for a step, "committed UID" for each instance of a commitment report,
// and the data set for anything else.
func (a *keepingAE) Notify(_ context.Context, r *dimse.NRequest) dimse.NResponse {
	switch {
	case r.SOPClass == dimse.ModalityPerformedStep:
		a.to.keep(r.SOPInstance + " " + r.Dataset.String(dicom.PerformedProcedureStepStatus))
	case r.SOPClass == dimse.StorageCommitmentClass:
		for _, item := range dicom.ItemsOf(r.Dataset, dicom.ReferencedSOPSequence) {
			a.to.keep("committed " + item.String(dicom.ReferencedSOPInstanceUID))
		}
	default:
		data, err := r.Dataset.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err != nil {
			return dimse.NResponse{Status: dimse.StatusProcessingFailure}
		}
		a.to.keep(string(data))
	}
	return dimse.NResponse{}
}

// addAE registers an AE that is down until the upgrade is finalized.
func (s *upgradeSide) addAE(title string, flags ...string) *downDestination {
	s.t.Helper()
	d := s.newDestination()
	go dimse.Serve(s.whole.Context(), d, dimse.ServerConfig{Handler: &keepingAE{to: d}})
	s.command(append([]string{"ae", "add", title, "--address", d.Addr().String()}, flags...)...)
	s.settle()
	return d
}

// serveHL7 accepts every message until the listener is closed.
func (d *downDestination) serveHL7() {
	for conn, err := d.Accept(); err == nil; conn, err = d.Accept() {
		go d.answerHL7(conn)
	}
}

func (d *downDestination) answerHL7(conn net.Conn) {
	defer conn.Close()
	for frames := bufio.NewReader(conn); ; {
		raw, err := hl7.ReadFrame(frames, 1<<20)
		if err != nil {
			return
		}
		message, err := hl7.Parse(raw, hl7.Defaults{})
		if err != nil {
			return
		}
		d.keep(string(raw))
		ack := hl7.Ack(message, hl7.Answer{ControlID: "1", At: time.Now()})
		if hl7.WriteFrame(conn, ack) != nil {
			return
		}
	}
}

// serveWebhook accepts the events that are signed with a key, until the listener is closed.
func (d *downDestination) serveWebhook(key []byte) {
	http.Serve(d, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s.%s.%s",
			r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"), body)
		signature := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
		if err != nil || r.Header.Get("webhook-signature") != signature {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		d.keep(string(body))
	}))
}
