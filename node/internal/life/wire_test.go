package life

import (
	"archive/zip"
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// This file holds the connections to the nodes, and the clients that use them.

const (
	httpPort, dicomPort, hl7Port = "127.0.0.1:8080", "127.0.0.1:11112", "127.0.0.1:2575"
	outsideAddress               = "127.0.0.1:9000"

	ctImage      = "1.2.840.10008.5.1.4.1.1.2"
	patientFind  = "1.2.840.10008.5.1.4.1.2.1.1"
	studyFind    = "1.2.840.10008.5.1.4.1.2.2.1"
	studyMove    = "1.2.840.10008.5.1.4.1.2.2.2"
	studyGet     = "1.2.840.10008.5.1.4.1.2.2.3"
	worklistFind = "1.2.840.10008.5.1.4.31"
	stepClass    = "1.2.840.10008.3.1.2.3.3"
)

// A port is a listener in memory, because sockets do not work in virtual time.
type port struct {
	calls  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newPort() *port { return &port{calls: make(chan net.Conn), closed: make(chan struct{})} }

func (p *port) Addr() net.Addr { return loopback{}.LocalAddr() }
func (p *port) Close() error   { p.once.Do(func() { close(p.closed) }); return nil }

func (p *port) Accept() (net.Conn, error) {
	select {
	case c := <-p.calls:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *port) dial() (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case p.calls <- loopback{far}:
		return loopback{near}, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

type loopback struct{ net.Conn }

func (loopback) LocalAddr() net.Addr    { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080} }
func (c loopback) RemoteAddr() net.Addr { return c.LocalAddr() }

// dial connects to the node at which the hospitals work now.
func (w *world) dial(address string) (net.Conn, error) {
	p, _ := w.ports.Load(w.desk.Name + address)
	return p.(*port).dial()
}

type object = map[string]any

type answer struct {
	code   int
	text   string
	header http.Header
}

// ask sends an HTTP request, which is written as "METHOD PATH". A credential is a token or a cookie.
func (w *world) ask(credential, request string, body any) answer {
	method, path, _ := strings.Cut(request, " ")
	text, raw := body.(string)
	if !raw && body != nil {
		text = string(must(json.Marshal(body)))
	}
	r := must(http.NewRequest(method, "http://"+httpPort+path, strings.NewReader(text)))
	if r.Header.Set("Content-Type", "application/json"); strings.Contains(path, "/dicom-web/") {
		r.Header.Set("Content-Type", "application/dicom+json")
	}
	if strings.HasPrefix(path, "/share/") {
		r.Header.Set("Cookie", credential)
	} else if credential == root {
		r.Header.Set("Authorization", "Bearer "+w.admin)
	} else if credential != "" {
		r.Header.Set("Authorization", "Bearer "+credential)
	}
	w.seen[method+" "+r.URL.Path] = true
	resp := must(w.web.RoundTrip(r))
	defer resp.Body.Close()
	content := must(io.ReadAll(resp.Body))
	if files, err := zip.NewReader(bytes.NewReader(content), int64(len(content))); err == nil {
		content = nil
		for _, f := range files.File {
			content = append(content, must(io.ReadAll(must(f.Open())))...)
		}
	}
	return answer{resp.StatusCode, string(content), resp.Header}
}

// do is ask for a request to the admin API that must succeed.
func (w *world) do(credential, request string, body any) (result object) {
	a := w.ask(credential, strings.Replace(request, " ", " /api/v1", 1), body)
	if a.code >= 300 {
		fail("a proper request is refused", "%s: %d %s", request, a.code, a.text)
	}
	_ = json.Unmarshal([]byte(a.text), &result) // nobody needs the lists
	return result
}

// message sends an HL7 message from a hospital, and waits until the ring has dealt with it.
func (w *world) message(hospital, kind string, segments ...string) {
	conn := must(w.dial(hl7Port))
	defer conn.Close()
	fmt.Fprintf(conn, "\vMSH|^~\\&|HIS|%s|OSTEON||%s||%s|%d|P|2.5||||||UNICODE UTF-8\r%s\r\x1c\r", hospital, time.Now().UTC().Format("20060102150405"), kind, w.next(), strings.Join(segments, "\r"))
	if ack := must(bufio.NewReader(conn).ReadString(0x1c)); !strings.Contains(ack, "MSA|AA") {
		fail("a proper message is refused", "%q", ack)
	}
	w.awaitMessages()
}

func (w *world) awaitMessages() {
	w.await("the message is applied", func() bool {
		time.Sleep(100 * time.Millisecond)
		return !strings.Contains(w.ask(root, "GET /api/v1/hl7/messages?state=waiting", nil).text, `"waiting"`)
	})
}

// associate calls as a hospital's scanner.
func (w *world) associate(hospital, class string, use func(*dimse.Client)) {
	cfg := dul.RequestorConfig{CallingAE: hospital, CalledAE: "OSTEON"}
	classes := []string{class}
	if class == studyGet {
		classes = append(classes, ctImage, storageClass+"88.11", storageClass+"88.59", storageClass+"104.1")
	}
	for i, class := range classes {
		cfg.Contexts = append(cfg.Contexts, dul.ProposedContext{ID: byte(2*i + 1), AbstractSyntax: class, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian}})
		if i > 0 {
			cfg.Roles = append(cfg.Roles, dul.Role{SOPClass: class, SCP: true})
		}
	}
	client := must(dimse.Dial(w.ctx, must(w.dial(dicomPort)), dimse.ClientConfig{Association: cfg}))
	defer client.Close()
	use(client)
	must(0, client.Release(w.ctx))
}

func encode(d *dicom.Dataset) []byte { return must(d.Encode(nil, dicom.ExplicitVRLittleEndian)) }

func (w *world) find(hospital, class string, keys ...any) (found []string) {
	w.associate(hospital, class, func(c *dimse.Client) {
		for d, err := range c.Find(w.ctx, dimse.QueryArgs{SOPClass: class, Identifier: dicom.ItemWith(append(keys, dicom.PatientName, "", dicom.SpecificCharacterSet, "ISO_IR 192")...)}) {
			found = append(found, string(encode(must(d, err))))
		}
	})
	return found
}

func (w *world) get(hospital string, s *study) (text string, isSuccess bool) {
	w.associate(hospital, studyGet, func(c *dimse.Client) {
		q := dimse.QueryArgs{SOPClass: studyGet, Identifier: dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, s.uid)}
		response, err := c.Get(w.ctx, q, func(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
			content, _ := io.ReadAll(r.Data)
			text += "DICM" + string(content)
			return dimse.StoreResponse{}
		}, nil)
		isSuccess = err == nil && response.Status == dimse.StatusSuccess
	})
	return text, isSuccess
}

// image returns an item as a scanner writes it, without an issuer. Its pixels are its token.
func image(it *item, said description, c *chart) *dicom.Dataset {
	it.isImage = true
	d := dicom.ItemWith(
		dicom.SpecificCharacterSet, "ISO_IR 192",
		dicom.SOPClassUID, ctImage, dicom.SOPInstanceUID, it.series+".1", dicom.SeriesInstanceUID, it.series, dicom.StudyInstanceUID, it.study.uid,
		dicom.PatientID, c.id, dicom.PatientName, said.name, dicom.PatientBirthDate, said.born, dicom.PatientSex, said.sex,
		dicom.AccessionNumber, it.study.accession, dicom.StudyDate, it.study.date, dicom.Modality, "CT", dicom.SeriesDescription, it.token,
		dicom.PhotometricInterpretation, "MONOCHROME2", dicom.BurnedInAnnotation, "NO",
	)
	for tag, n := range map[dicom.Tag]int{
		dicom.Rows: 2, dicom.Columns: 4, dicom.SamplesPerPixel: 1, dicom.BitsAllocated: 8, dicom.BitsStored: 8, dicom.HighBit: 7, dicom.PixelRepresentation: 0,
	} {
		d.SetInt(tag, n)
	}
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: []byte(it.token)})
	return d
}

func (w *world) store(it *item, said description, c *chart) {
	file := image(it, said, c)
	if it.study.grouped != "" {
		dicom.SetItems(file, dicom.RequestAttributesSequence, dicom.ItemWith(dicom.AccessionNumber, it.study.accession), dicom.ItemWith(dicom.AccessionNumber, it.study.grouped))
	}
	it.sender, it.sent = cmp.Or(c.issuer, mobile), encode(file)
	if got := w.storeAs(it.sender, file); got != 0 {
		fail("care stops", "the store is answered with %04X", got)
	}
}

func (w *world) storeAs(title string, file *dicom.Dataset) (status uint16) {
	w.associate(title, ctImage, func(client *dimse.Client) {
		args := dimse.StoreArgs{SOPClass: ctImage, SOPInstance: file.String(dicom.SOPInstanceUID), Syntax: dicom.ExplicitVRLittleEndian, Data: bytes.NewReader(encode(file))}
		status = must(client.Store(w.ctx, args)).Status
	})
	return status
}
