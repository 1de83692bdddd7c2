//go:build full

package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"image"
	_ "image/png"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"osteon/dicomsvc/codec/codectest"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest/corpus"
)

// codecPair starts a ring of a1, which has osteon-codec, and b1, which has not. While the file named exists, every worker of a1 crashes.
func codecPair(t *testing.T) (r *testRing, a, b *served, crash string) {
	t.Helper()
	dir := t.TempDir()
	crash = filepath.Join(dir, "crash")
	program := filepath.Join(dir, "osteon-codec")
	script := fmt.Sprintf("#!/bin/sh\n[ $# = 0 ] && [ -e %s ] && kill -SEGV $$\nexec %s \"$@\"\n", crash, codectest.Program(t))
	syscall.ForkLock.RLock() // else a process that another test starts meanwhile may have it open when a1 runs it
	err := os.WriteFile(program, []byte(script), 0o700)
	syscall.ForkLock.RUnlock()
	if err != nil {
		t.Fatal(err)
	}
	r = &testRing{t: t, dir: dir}
	a, b = newServed(t, dir, "a1", "a"), newServed(t, dir, "b1", "b")
	for s, path := range map[*served]string{a: program, b: "off"} {
		s.config = filepath.Join(dir, s.ID+".yaml")
		if err := os.WriteFile(s.config, []byte("codec: {path: "+path+"}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	must(t, nil, append([]string{"init", "--name", "a1", "--site", "a"}, a.flags()...)...)
	a.serve(t)
	r.awaitReady(&a.testNode)
	must(t, nil, append([]string{"join", newToken(t, &a.testNode), "--name", "b1", "--site", "b"}, b.flags()...)...)
	b.serve(t)
	r.awaitReady(&b.testNode)
	return r, a, b, crash
}

// shownPage is an answer over HTTP.
type shownPage struct {
	status int
	kind   string
	body   []byte
}

func ask(t *testing.T, n *served, path, accept string) shownPage {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), ringPatience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, "GET", "http://"+n.HTTP+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", accept)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatalf("%s at %s: %v", path, n.ID, err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatalf("%s at %s: %v", path, n.ID, err)
	}
	return shownPage{res.StatusCode, res.Header.Get("Content-Type"), body}
}

// giant is a JPEG 2000 image of 100 bytes that says it has 8000 x 8000 pixels (B17).
func giant(t *testing.T, like instance) instance {
	t.Helper()
	set, err := dicom.Decode(like.data, like.syntax, dicom.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	s := dicom.NewScanner(bytes.NewReader(like.data), like.syntax, dicom.Limits{})
	if err := s.Rest(); err != nil {
		t.Fatal(err)
	}
	extents, err := s.Frames().Frame(nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	stream := bytes.Clone(like.data[extents[0].Offset:][:extents[0].Length])
	for _, at := range []int{8, 12, 24, 28} { // SIZ: the image, the tile (ISO 15444-1 §A.5.1)
		binary.BigEndian.PutUint32(stream[at:], 8000)
	}
	out := like
	out.study, out.uid = like.study+".17", like.uid+".17"
	set.Remove(dicom.PixelData)
	set.SetStrings(dicom.StudyInstanceUID, out.study)
	set.SetStrings(dicom.SeriesInstanceUID, out.study+".1")
	set.SetStrings(dicom.SOPInstanceUID, out.uid)
	set.SetInt(dicom.Rows, 8000)
	set.SetInt(dicom.Columns, 8000)
	out.series = out.study + ".1"
	if out.data, err = set.Encode(nil, like.syntax); err != nil {
		t.Fatal(err)
	}
	item := func(tag dicom.Tag, b []byte) {
		out.data = append(dicom.AppendElementHeader(out.data, true, false, tag, 0, uint32(len(b))), b...)
	}
	out.data = dicom.AppendElementHeader(out.data, true, false, dicom.PixelData, dicom.OB, 0xFFFFFFFF)
	item(dicom.Item, nil)
	item(dicom.Item, stream[:len(stream)&^1])
	item(dicom.SequenceDelimitationItem, nil)
	out.digest = sha256.Sum256(out.data)
	return out
}

// TestPixelsOfTheRing: a node with osteon-codec shows and decodes JPEG 2000 and HTJ2K, one without serves them as stored and says 406 to the rest; a worker
// that crashes and an image that claims a thousand times its bytes cost their own request alone.
// Behaviours 37, 65. Row B17.
func TestPixelsOfTheRing(t *testing.T) {
	t.Parallel()
	r, a, b, crash := codecPair(t)
	const explicit = `multipart/related; type="application/octet-stream"; transfer-syntax=1.2.840.10008.1.2.1`
	var some instance
	for _, name := range []string{"ct-jpeg2000.dcm", "ct-htj2k.dcm"} {
		in, err := fileInstance(corpus.Sample(t, name))
		if err != nil {
			t.Fatal(err)
		}
		r.mustStore(&b.testNode, in)
		r.awaitApplied(&a.testNode, &b.testNode)
		some = in
		path := "/dicom-web/studies/" + in.study + "/series/" + in.series + "/instances/" + in.uid
		shown := ask(t, a, path+"/rendered", "image/png")
		m, _, err := image.Decode(bytes.NewReader(shown.body))
		if shown.status != 200 || err != nil || m.Bounds().Dx() != 512 {
			t.Errorf("%s: rendered at a1: %d %.300s, %v", name, shown.status, shown.body, err)
		}
		if got := ask(t, b, path+"/rendered", "image/png"); got.status != http.StatusNotAcceptable {
			t.Errorf("%s: rendered without a codec: %d", name, got.status)
		}
		if got := ask(t, b, path+"/frames/1", `multipart/related; type="application/octet-stream"; transfer-syntax=*`); got.status != 200 || !bytes.Contains(got.body, []byte(in.syntax)) {
			t.Errorf("%s: the stored frame without a codec: %d %.300s", name, got.status, got.body)
		}
		if got := ask(t, a, path+"/frames/1", `multipart/related; type="image/jls"`); got.status != 200 && !dicom.SyntaxOf(in.syntax).Lossy() {
			t.Errorf("%s: the frame as JPEG-LS: %d %.300s", name, got.status, got.body)
		}
		if dicom.SyntaxOf(in.syntax).Lossy() {
			continue
		}
		if got := ask(t, a, path+"/frames/1", explicit); got.status != 200 || len(got.body) < 512*512*2 {
			t.Errorf("%s: the frame decoded at a1: %d, %d bytes", name, got.status, len(got.body))
		}
		if got := ask(t, b, path+"/frames/1", explicit); got.status != http.StatusNotAcceptable {
			t.Errorf("%s: the frame decoded without a codec: %d", name, got.status)
		}
		if err := os.WriteFile(crash, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := ask(t, a, path+"/rendered", "image/png"); got.status != http.StatusNotAcceptable || !strings.Contains(string(got.body), "segmentation fault") {
			t.Errorf("%s: rendered by a worker that crashes: %d %.300s", name, got.status, got.body)
		}
		if err := os.Remove(crash); err != nil {
			t.Fatal(err)
		}
		if got := ask(t, a, path+"/rendered?viewport=64,64", "image/png"); got.status != 200 {
			t.Errorf("%s: rendered after the crash: %d %.300s", name, got.status, got.body)
		}
	}
	bomb := giant(t, some)
	r.mustStore(&a.testNode, bomb)
	got := ask(t, a, "/dicom-web/studies/"+bomb.study+"/series/"+bomb.series+"/instances/"+bomb.uid+"/rendered", "image/jpeg")
	if got.status != 200 && got.status != http.StatusNotAcceptable && got.status != http.StatusRequestEntityTooLarge {
		t.Errorf("an image that claims 8000 x 8000 pixels in %d bytes: %d %.300s", len(bomb.data), got.status, got.body)
	}
	r.checkReadable(&a.testNode, some)
	if rss := rssOf(t, a.PID); rss > 1<<30 {
		t.Errorf("the node holds %d MiB", rss>>20)
	}
}
