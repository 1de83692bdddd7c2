//go:build full

package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/emersion/go-smtp"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/hl7"
	"osteon/node/idp/idptest"
)

// A guideDevice stands for every scanner, workstation and RIS. Its worklist has one entry.
type guideDevice struct {
	oldPACS
	world *guideWorld
}

func (*guideDevice) Echo(context.Context, *dimse.EchoRequest) uint16 { return dimse.StatusSuccess }

func (d *guideDevice) Store(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
	data, _ := io.ReadAll(r.Data) // a cut object does not decode
	set, err := dicom.Decode(data, r.Syntax, dicom.Limits{})
	if err != nil {
		return dimse.StoreResponse{Status: dimse.StatusCannotUnderstand}
	}
	d.world.note("C-STORE", set.String(dicom.Modality), set.String(dicom.PatientID))
	return dimse.StoreResponse{}
}

// note adds a line to the file in which scripts see what the other systems got.
func (w *guideWorld) note(words ...string) {
	w.append(w.path("received"), strings.Join(words, " ")+"\n")
}

func (w *guideWorld) startDevice() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	w.check(err)
	w.own("DEVICE", l.Addr().String())
	device, ended := &guideDevice{world: w}, make(chan error, 1)
	device.studies = make([][]instance, 1)
	go func() { // ends with the test
		ended <- dimse.Serve(w.t.Context(), l, dimse.ServerConfig{Handler: device, Grace: time.Second})
	}()
	w.t.Cleanup(func() { <-ended })
}

// startWeb starts a receiver of webhooks, which is also a token endpoint and an empty DICOMweb server.
func (w *guideWorld) startWeb(pair tls.Certificate) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.note(r.Method, r.URL.Path, r.Header.Get("Authorization"), string(body))
		if r.URL.Path != "/token" {
			out.WriteHeader(http.StatusNoContent)
			return
		}
		out.Header().Set("Content-Type", "application/json")
		fmt.Fprint(out, `{"access_token": "issued", "token_type": "Bearer", "expires_in": 600}`)
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	w.t.Cleanup(server.Close)
	w.own("WEB", server.Listener.Addr().String())
}

type guideMailbox struct {
	mailbox
	world *guideWorld
}

func (m *guideMailbox) Data(r io.Reader) error {
	text, err := io.ReadAll(r)
	m.world.note(string(text))
	return err
}

func (w *guideWorld) startMail() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	w.check(err)
	w.own("MAIL", l.Addr().String())
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) {
		return &guideMailbox{world: w}, nil
	}))
	go server.Serve(l) // until Close
	w.t.Cleanup(func() { server.Close() })
}

func (w *guideWorld) startProviders() {
	sso, directory := idptest.StartOIDC(w.t), idptest.StartLDAP(w.t)
	w.own("OIDC", strings.TrimPrefix(sso.Issuer, "http://"))
	w.own("LDAP", strings.TrimPrefix(directory.TLSURL, "ldaps://"))
	w.words["OIDC_SECRET"], w.words["LDAP_SECRET"] = sso.SecretFile, directory.SecretFile
	w.words["LDAP_CA"], w.words["PASSWORD"] = directory.CAFile, idptest.Password
}

// sendHL7 sends a message whose segments are separated by spaces, and notes the answer.
func (w *guideWorld) sendHL7(message string) {
	conn, err := net.Dial("tcp", w.machine.HL7)
	w.check(err)
	defer conn.Close()
	w.check(conn.SetDeadline(time.Now().Add(ringPatience)))
	w.check(hl7.WriteFrame(conn, []byte(strings.ReplaceAll(message, " ", "\r")+"\r")))
	answer, err := hl7.ReadFrame(bufio.NewReader(conn), 1<<16)
	w.check(err)
	w.note(string(bytes.ReplaceAll(answer, []byte("\r"), []byte(" "))))
}
