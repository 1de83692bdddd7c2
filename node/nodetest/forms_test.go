package nodetest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// Every kind of image shrinks as expected, and comes back whole, in ranges and in frames: from the
// journals, from the packs, and from the packs without a site.
func TestEveryKindOfImageIsCompressedAndComesBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 240, 3, 1, func(cfg *config.Config) {
			cfg.Survive = place.SurviveSite
			cfg.Seal.Quiet, cfg.Seal.Old = config.Duration(time.Hour), config.Duration(time.Hour)
			cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = 64<<10, 1
		})
		images := dicomtest.Images()
		var objects []*object
		for i, m := range images {
			objects = append(objects, s.storeImage(s.ring.Nodes()[i%3], m, i))
		}
		readAll := func(names ...string) {
			for i, o := range objects {
				for _, name := range names {
					s.wantReadable(name, o)
					s.wantLastFrame(name, o, images[i], uint64(i))
				}
			}
		}
		if err := s.load.Settle(false); err != nil {
			t.Fatal(err)
		}
		s.load.checkForms(t.Context())
		readAll("a1")

		if err := s.node("a1").Node().Archive().Sealer().SealNow(t.Context(), objects[0].study); err != nil {
			t.Fatal(err)
		}
		if err := s.load.Settle(true); err != nil {
			t.Fatal(err)
		}
		s.load.checkForms(t.Context())
		s.load.CheckCompressed(t.Context())
		for i, o := range objects {
			l, err := s.node("a1").Node().Catalog().Find(t.Context(), o.version)
			if err != nil || l.State != catalog.VersionSealed {
				t.Fatalf("%s is not sealed: %v", images[i].Name, err)
			}
			if ratio := float64(len(o.data)) / float64(l.Entry.Size); ratio < images[i].Ratio {
				t.Errorf("%s: compressed %.2f:1, want at least %.2f:1", images[i].Name, ratio, images[i].Ratio)
			}
		}
		readAll("b1")
		s.node("a1").Kill()
		time.Sleep(time.Minute)
		readAll("c1")
	})
}

func (s *scenario) storeImage(at *Node, m dicomtest.Image, number int) *object {
	s.Helper()
	o := &object{study: "2.25.1000", series: "2.25.1000.1", uid: fmt.Sprintf("2.25.7.%d", number), number: 1}
	d := new(dicom.Dataset)
	d.SetStrings(dicom.SOPClassUID, objectClass)
	d.SetStrings(dicom.SOPInstanceUID, o.uid)
	d.SetStrings(dicom.StudyInstanceUID, o.study)
	d.SetStrings(dicom.SeriesInstanceUID, o.series)
	m.AddTo(d, uint64(number))
	var err error
	if o.data, err = d.Encode(nil, m.Syntax); err == nil {
		_, err = at.Node().Archive().Put(s.Context(), ingest.PutRequest{Principal: storePrincipal, TransferSyntaxUID: m.Syntax, Body: bytes.NewReader(o.data)})
	}
	if err != nil {
		s.Fatalf("store %s: %v", m.Name, err)
	}
	o.digest = sha256.Sum256(o.data)
	o.version = catalog.VersionOf(o.uid, m.Syntax, o.digest)
	s.load.mu.Lock()
	defer s.load.mu.Unlock()
	return s.load.remember(o, nil)
}

// wantLastFrame reads the last frame of a multi-frame image through its frame table.
func (s *scenario) wantLastFrame(name string, o *object, m dicomtest.Image, seed uint64) {
	s.Helper()
	if m.Frames < 2 {
		return
	}
	pixels := m.Pixels(seed)
	want := pixels[len(pixels)-len(pixels)/m.Frames:]
	var got []byte
	archive := s.node(name).Node().Archive()
	for in, err := range verdict.Aside(archive.Instances(s.Context(), storePrincipal, query.Selection{SOPInstanceUIDs: []string{o.uid}})) {
		if err != nil {
			s.Fatal(err)
		}
		table, err := archive.Frames(s.Context(), storePrincipal, in)
		if err != nil {
			s.Fatalf("frames of %s at %s: %v", m.Name, name, err)
		}
		extents, err := table.Frame(nil, m.Frames-1)
		if err != nil || len(extents) != 1 {
			s.Fatalf("last frame of %s at %s: %v, %v", m.Name, name, extents, err)
		}
		opened, err := archive.Open(s.Context(), storePrincipal, in)
		if err != nil {
			s.Fatal(err)
		}
		got = make([]byte, extents[0].Length)
		n, _ := opened.ReadAt(got, extents[0].Offset)
		got = got[:n]
		opened.Close()
	}
	if !bytes.Equal(got, want) {
		s.Errorf("the last frame of %s at %s has %d bytes that differ from the %d sent", m.Name, name, len(got), len(want))
	}
}
