package dicomsvc_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// slopeBytesMax is the most that a slope takes if the pixel method stores it.
const slopeBytesMax = 40_000

// slope returns an image of 512 KiB that the pixel method shrinks and zstd does not. A private
// value of headerBytes lies between its UIDs and its pixels.
func slope(t *testing.T, sop string, headerBytes int) []byte {
	const side = 512
	d := decoded(t, object(t, "1.2.3", "1.2.3.1", sop, 0, "P1"), dicom.ExplicitVRLittleEndian)
	d.Set(dicom.Element{Tag: dicom.NewTag(0x0029, 0x1001), VR: dicom.OB, Value: make([]byte, headerBytes)})
	d.SetInt(dicom.Rows, side)
	d.SetInt(dicom.Columns, side)
	d.SetInt(dicom.BitsAllocated, 16)
	var pixels []byte
	for y := range side {
		for x := range side {
			pixels = binary.LittleEndian.AppendUint16(pixels, uint16(x*x*x+y*y*y))
		}
	}
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OW, Value: pixels})
	return encoded(t, d, dicom.ExplicitVRLittleEndian)
}

// storedLengths returns the lengths of an instance's journal records, or of its copy in a pack once
// it is sealed. It also checks that every node serves the instance as it was sent.
func (c *cluster) storedLengths(sop string, sent []byte) (lengths []int64) {
	c.t.Helper()
	c.settled()
	l, err := c.nodes[0].located(sop)
	if err != nil || l.Instance.Size != int64(len(sent)) {
		c.t.Fatalf("%s: %d of %d bytes in the catalog: %v", sop, l.Instance.Size, len(sent), err)
	}
	for _, m := range c.nodes {
		if got, err := m.fetch(sop); err != nil || !bytes.Equal(got, sent) {
			c.t.Errorf("%s: node %s serves other bytes: %v", sop, m.place.Name, err)
		}
		if record, ok := m.archive.Store().Journal().Stat(journal.Key(l.Instance.Version)); ok {
			lengths = append(lengths, record.Size)
		}
	}
	if l.State == catalog.VersionSealed {
		return []int64{l.Entry.Size}
	}
	if len(lengths) != 2 {
		c.t.Fatalf("%s: %d journal records, want 2", sop, len(lengths))
	}
	return lengths
}

func (c *cluster) wantForm(sop string, sent []byte, compressed bool) {
	c.t.Helper()
	for _, n := range c.storedLengths(sop, sent) {
		if compressed && n > slopeBytesMax || !compressed && n != int64(len(sent)) {
			c.t.Errorf("%s: %d bytes are stored in %d, want compressed: %t", sop, len(sent), n, compressed)
		}
	}
}

func (m *member) sealSlopes() {
	m.t.Helper()
	if err := m.archive.Sealer().SealNow(m.t.Context(), "1.2.3"); err != nil {
		m.t.Fatal(err)
	}
}

// Both journals and the pack get the compressed form, however long the header is. The sealer holds
// no copy.
func TestObjectsAreCompressedOnArrival(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, patient)
	sent := map[string][]byte{}
	for i, header := range []int{2, 125_000, 520_000, 2 << 20} {
		sop := fmt.Sprint("1.2.3.1.", i)
		sent[sop] = slope(t, sop, header)
		c.nodes[0].mustPut(sent[sop])
		c.wantForm(sop, sent[sop], true)
	}
	for _, m := range c.nodes {
		if m.archive.Store().Journal().Stats().Objects == 0 {
			m.sealSlopes()
		}
	}
	for sop, b := range sent {
		if l, err := c.nodes[0].located(sop); err != nil || l.State != catalog.VersionSealed {
			t.Errorf("%s is not sealed: %v", sop, err)
		}
		c.wantForm(sop, b, true)
	}
}

// Nothing is compressed before the upgrade is finalized. What is still in the journals then is
// compressed when it is sealed.
func TestCompressionWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b"}, patient)
	c.edition.Store(catalog.EditionCompressed - 1)
	early, late := slope(t, "1.2.3.1.1", 2), slope(t, "1.2.3.1.2", 2)
	c.nodes[0].mustPut(early)
	c.nodes[0].sealSlopes()
	c.nodes[0].mustPut(late)
	c.wantForm("1.2.3.1.1", early, false)
	c.wantForm("1.2.3.1.2", late, false)
	c.edition.Store(catalog.EditionCompressed)
	c.nodes[0].sealSlopes()
	c.wantForm("1.2.3.1.1", early, false)
	c.wantForm("1.2.3.1.2", late, true)
}

// A node with compression off makes no container, but seals and serves those of other nodes.
func TestCompressionCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
		patient(cfg, e)
		cfg.Uncompressed = e.Site == "a"
	})
	plain, packed := slope(t, "1.2.3.1.1", 2), slope(t, "1.2.3.1.2", 2)
	c.nodes[0].mustPut(plain)
	c.nodes[1].mustPut(packed)
	for range 2 {
		c.wantForm("1.2.3.1.1", plain, false)
		c.wantForm("1.2.3.1.2", packed, true)
		c.nodes[0].sealSlopes()
	}
}

// The sealer's own container has a wrong byte that the journal's checks cannot see. The pack gets
// the other holder's content.
func TestSealingPassesOverADamagedContainer(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b"}, patient)
	m, sent := c.nodes[0], slope(t, "1.2.3.1.1", 2)
	m.mustPut(sent)
	c.settled()
	l, err := m.located("1.2.3.1.1")
	if err != nil {
		t.Fatal(err)
	}
	j, key := m.archive.Store().Journal(), journal.Key(l.Instance.Version)
	record, err := j.OpenObject(key)
	if err != nil {
		t.Fatal(err)
	}
	var stored bytes.Buffer
	if _, err := record.WriteTo(&stored); err != nil {
		t.Fatal(err)
	}
	record.Close()
	stored.Bytes()[stored.Len()/2] ^= 1
	w := j.Begin()
	if _, err := stored.WriteTo(w); err != nil {
		t.Fatal(err)
	}
	if err := w.Commit(t.Context(), key, nil); err != nil {
		t.Fatal(err)
	}
	m.sealSlopes()
	for _, m := range c.nodes {
		m.archive.Store().Journal().Drop(key)
	}
	c.wantForm("1.2.3.1.1", sent, true)
}
