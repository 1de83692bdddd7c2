package dicomweb

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/retrieve"
)

// newSliceService stores an image of 512 KB. Its clock stands still, so no client counts as fast.
func newSliceService(t *testing.T) (*service, *retrieve.Instance) {
	s := newService(t, func(cfg *Config, _ *fakeArchive) { cfg.Now = func() time.Time { return time.Unix(4e9, 0) } })
	d, pixels := new(dicom.Dataset), make([]byte, 512*1024)
	for i := range pixels {
		pixels[i] = byte(i * i >> 9 % 7)
	}
	for tag, value := range map[dicom.Tag]string{
		dicom.SOPClassUID: "1.2.840.10008.5.1.4.1.1.7", dicom.SOPInstanceUID: "2.25.3", dicom.SeriesInstanceUID: "2.25.2",
		dicom.StudyInstanceUID: "2.25.1", dicom.PhotometricInterpretation: "MONOCHROME2",
	} {
		d.SetStrings(tag, value)
	}
	for tag, value := range map[dicom.Tag]uint16{dicom.Rows: 512, dicom.Columns: 1024, dicom.BitsAllocated: 8, dicom.BitsStored: 8, dicom.HighBit: 7, dicom.SamplesPerPixel: 1} {
		d.Set(dicom.Element{Tag: tag, VR: dicom.US, Value: []byte{byte(value), byte(value >> 8)}})
	}
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: pixels})
	data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err == nil {
		_, err = s.archive.Put(t.Context(), ingest.PutRequest{TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data)})
	}
	if err != nil {
		t.Fatal(err)
	}
	return s, s.archive.item(&retrieve.Instance{SOPInstanceUID: "2.25.3"}).in
}

// decoded returns the body without its coding, and without the random boundary.
func (r *response) decoded(t *testing.T) []byte {
	t.Helper()
	body, err := io.Reader(bytes.NewReader(r.body)), error(nil)
	switch r.Header.Get("Content-Encoding") {
	case "gzip":
		body, err = gzip.NewReader(body)
	case "zstd":
		body, err = zstd.NewReader(body, zstd.WithDecoderConcurrency(1))
	}
	if err != nil {
		t.Fatal(err)
	}
	plain, err := io.ReadAll(body)
	if err != nil {
		t.Fatal(err)
	}
	if _, boundary, ok := strings.Cut(r.Header.Get("Content-Type"), "boundary="); ok {
		return bytes.ReplaceAll(plain, []byte(boundary), nil)
	}
	return plain
}

func TestPixelsTravelCompressed(t *testing.T) {
	s, in := newSliceService(t)
	const parts = `multipart/related; type="application/octet-stream"`
	for _, tt := range []struct{ path, accept string }{
		{urlOf(in) + "/frames/1", parts + "; transfer-syntax=*"},
		{urlOf(in) + "/frames/1", mediaOctets},
		{urlOf(in) + "/bulkdata/7FE00010", mediaOctets},
		{urlOf(in) + "/bulkdata/7FE00010", parts},
		{urlOf(in), mediaDICOM},
		{"/studies/2.25.1", `multipart/related; type="application/dicom"`},
		{"/studies/2.25.1/bulkdata", parts},
		{"/studies/2.25.1/pixeldata", parts},
	} {
		plain := s.get(t, tt.path, "Accept", tt.accept).want(t, 200)
		for offered, want := range map[string]string{
			"gzip, deflate, br, zstd": "zstd", "gzip, deflate": "gzip", "*": "gzip", "ZSTD;q=0.5": "zstd",
			"zstd;q=0, gzip": "gzip", "identity": "", "br": "", "gzip;q=0": "",
		} {
			r := s.get(t, tt.path, "Accept", tt.accept, "Accept-Encoding", offered).want(t, 200)
			if got := r.Header.Get("Content-Encoding"); got != want || want != "" && len(r.body) > len(plain.body)/2 {
				t.Errorf("%s with %q: got %d bytes in %q, want %q", tt.path, offered, len(r.body), got, want)
			}
			if !bytes.Equal(r.decoded(t), plain.decoded(t)) || !strings.Contains(strings.Join(r.Header.Values("Vary"), ","), "Accept-Encoding") {
				t.Errorf("%s with %q: the body differs, or Vary is %q", tt.path, offered, r.Header.Values("Vary"))
			}
			again := s.get(t, tt.path, "Accept", tt.accept, "Accept-Encoding", offered, "If-None-Match", r.Header.Get("ETag")).want(t, 304)
			if tag := strings.TrimPrefix(r.Header.Get("ETag"), "W/"); want != "" && again.Header.Get("ETag") != weak(tag) {
				t.Errorf("%s with %q: the tag %s became %s", tt.path, offered, r.Header.Get("ETag"), again.Header.Get("ETag"))
			}
		}
	}
	for _, tt := range []struct{ path, accept string }{
		{urlOf(in) + "/frames/1", "image/jls"}, {urlOf(in) + "/rendered", "image/png"}, {"/studies/2.25.1", mediaZIP},
	} {
		if got := s.get(t, tt.path, "Accept", tt.accept, "Accept-Encoding", "gzip").want(t, 200).Header.Get("Content-Encoding"); got != "" {
			t.Errorf("%s as %s is compressed again, with %s", tt.path, tt.accept, got)
		}
	}
}

// Nobody knows whether a client has counted the plain or the compressed bytes.
func TestACompressedAnswerIsNoBaseForARange(t *testing.T) {
	s, in := newSliceService(t)
	header := []string{"Accept", mediaDICOM, "Accept-Encoding", "gzip"}
	whole := s.get(t, urlOf(in), header...).want(t, 200)
	s.get(t, urlOf(in), append(header, "Range", "bytes=1000-", "If-Range", whole.Header.Get("ETag"))...).want(t, 200)
	if rest := s.get(t, urlOf(in), append(header, "Range", "bytes=1000-")...).want(t, 206); !bytes.Equal(rest.body, whole.decoded(t)[1000:]) {
		t.Errorf("a range has %d bytes in %q", len(rest.body), rest.Header.Get("Content-Encoding"))
	}
}

func TestHTTP10KeepsItsContentLength(t *testing.T) {
	s, in := newSliceService(t)
	conn, err := net.Dial("tcp", s.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET /dicom-web%s HTTP/1.0\r\nHost: localhost\r\nAccept: %s\r\nAccept-Encoding: gzip\r\n\r\n", urlOf(in), mediaDICOM)
	if r, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || r.ContentLength < 512*1024 {
		t.Errorf("got %+v, %v", r, err)
	}
}

func TestAFastConnectionGetsPlainPixels(t *testing.T) {
	s, in := newSliceService(t)
	fast := httptest.NewUnstartedServer(s.Config.Handler)
	fast.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return WithLineRate(ctx, func() int64 { return 110e6 })
	}
	fast.Start()
	defer fast.Close()
	url, header := fast.URL+"/dicom-web"+urlOf(in), []string{"Accept", mediaDICOM, "Accept-Encoding", "gzip"}
	if r := s.get(t, url, header...).want(t, 200); r.ContentLength < 512*1024 {
		t.Errorf("got %d bytes in %q", r.ContentLength, r.Header.Get("Content-Encoding"))
	}
	if r := s.get(t, url, append(header, "X-Forwarded-For", "192.0.2.7")...).want(t, 200); r.Header.Get("Content-Encoding") != "gzip" {
		t.Error("a client behind a proxy counts as being as fast as the proxy")
	}
}

func TestCompressorsAreBounded(t *testing.T) {
	s, in := newSliceService(t)
	packing := s.Config.Handler.(*Server).encoder.packing
	if !packing.TryAcquire(packersMax - 1) {
		t.Fatal("a compressor is in use")
	}
	coding := func() string {
		return s.get(t, urlOf(in), "Accept-Encoding", "zstd").want(t, 200).Header.Get("Content-Encoding")
	}
	if first, second := coding(), coding(); first != "zstd" || second != "zstd" {
		t.Errorf("got %q and %q, want the last compressor twice", first, second)
	}
	if !packing.TryAcquire(1) || coding() != "" {
		t.Error("got one compressor too many")
	}
}
