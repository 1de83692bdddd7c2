package nodetest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/rescue"
	"osteon/dicomsvc/verdict"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/keys"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// marked returns an instance that says a word in its header and in its pixels.
func marked(t *testing.T, study, instance int, word string) *object {
	t.Helper()
	return markedAs(t, study, instance, word, word)
}

// markedAs is marked with another patient ID.
func markedAs(t *testing.T, study, instance int, word, patient string) *object {
	t.Helper()
	o := &object{study: fmt.Sprint("2.25.", study), uid: fmt.Sprintf("2.25.%d.%d", study, instance)}
	d := new(dicom.Dataset)
	for tag, value := range map[dicom.Tag]string{
		dicom.SOPClassUID: objectClass, dicom.SOPInstanceUID: o.uid, dicom.StudyInstanceUID: o.study, dicom.SeriesInstanceUID: o.study + ".1",
		dicom.PatientID: patient, dicom.PatientName: word, dicom.StudyDescription: word, dicom.Modality: "OT", dicom.InstanceNumber: fmt.Sprint(instance),
	} {
		d.SetStrings(tag, value)
	}
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: []byte(strings.Repeat(word, 1000))})
	var err error
	if o.data, err = d.Encode(nil, objectSyntax); err != nil {
		t.Fatal(err)
	}
	return o
}

// living are the keys that nodes have: their root keys and what these open.
type living struct {
	ring  place.RingID
	files []map[string][]byte // of each node: its root key and keys file, by the names below
}

const (
	heldRoot = "/held/root.key"
	heldKeys = "/held/vault/keys"
)

func keysOf(t *testing.T, ring place.RingID, disks ...*Disk) living {
	t.Helper()
	l := living{ring: ring}
	for _, d := range disks {
		fs := d.Mount()
		l.files = append(l.files, map[string][]byte{heldRoot: readAll(t, fs, "/osteon/root.key"), heldKeys: readAll(t, fs, "/osteon/vault/keys")})
	}
	return l
}

func readAll(t *testing.T, fs vfs.FS, name string) []byte {
	t.Helper()
	f, err := fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// found returns the files of a disk in which a word can be read: as they are, or with any of the keys. A keys file that one of the root keys
// opens gives its keys too.
func (l living) found(t *testing.T, disk *Disk, word string) (names []string) {
	t.Helper()
	fs := disk.Copy().Mount()
	var vaults []*vault.Vault
	open := func(dir string) {
		root, err := vault.OpenRootKeyFile(fs, heldRoot)
		if err != nil {
			t.Fatal(err)
		}
		if v, err := vault.Open(vault.Config{FS: fs, Dir: dir, Ring: l.ring, Root: root, Rand: rand.Reader}); err == nil {
			vaults = append(vaults, v)
		} else if dir != "/osteon/vault" || !errors.Is(err, vault.ErrWrongRoot) {
			t.Fatal(err)
		}
	}
	for _, files := range l.files {
		for name, content := range files {
			if err := fs.MkdirAll(path.Dir(name), 0o700); err != nil {
				t.Fatal(err)
			}
			f, err := fs.Create(name, "")
			if err != nil {
				t.Fatal(err)
			}
			if _, err = f.Write(content); errors.Join(err, f.Close()) != nil {
				t.Fatal(err)
			}
		}
		open("/held/vault")
		open("/osteon/vault")
	}
	var walk func(dir string)
	walk = func(dir string) {
		list, err := fs.List(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range list {
			name = path.Join(dir, name)
			if info, err := fs.Stat(name); err != nil {
				t.Fatal(err)
			} else if info.IsDir() {
				walk(name)
				continue
			}
			raw := readAll(t, fs, name)
			read := bytes.Contains(raw, []byte(word))
			for _, v := range vaults {
				if f, err := v.FS().Open(name); err == nil {
					body, _ := io.ReadAll(f)
					f.Close()
					read = read || bytes.Contains(body, []byte(word))
				}
				read = read || bytes.Contains(journalled(v, l.ring, raw), []byte(word))
			}
			if read {
				names = append(names, name)
			}
		}
	}
	walk("/osteon")
	return names
}

// journalled decrypts the frames of a journal segment, as package journal draws them; nil for anything else and where the key is not there.
func journalled(v *vault.Vault, ring place.RingID, b []byte) (plain []byte) {
	if !bytes.HasPrefix(b, []byte("OSTJSEGM")) || len(b) < 512 {
		return nil
	}
	number := b[44:52]
	aad := append(append(append([]byte("osteon journal segment 1"), ring[:]...), b[28:44]...), number...)
	key, err := v.Unwrap(vault.WrappedKey(b[68:68+binary.LittleEndian.Uint16(b[10:])]), aad)
	if err != nil {
		return nil
	}
	aead := vault.NewAEAD(&key)
	for b = b[512:]; len(b) >= 36 && string(b[:4]) == "OJF1"; {
		length := int(binary.LittleEndian.Uint32(b[20:]))
		if len(b) < 36+length+16 {
			break
		}
		nonce := make([]byte, 12)
		copy(nonce, b[24:28])
		if open, err := aead.Open(nil, nonce, b[36:36+length+16], append(bytes.Clone(number), b[:32]...)); err == nil {
			plain = append(plain, open...)
		}
		b = b[36+length+16:]
	}
	return plain
}

// keyTable returns the keys of all packs that a node can read.
func keyTable(t *testing.T, n *node.Node) (place.RingID, map[place.PackID]vault.Key) {
	t.Helper()
	var b bytes.Buffer
	if err := n.Keys().WriteTable(t.Context(), &b); err != nil {
		t.Fatal(err)
	}
	table, err := rescue.OpenTable(&b)
	if err != nil {
		t.Fatal(err)
	}
	byPack := map[place.PackID]vault.Key{}
	for {
		e, err := table.Next()
		if errors.Is(err, io.EOF) {
			return table.Head.Ring, byPack
		}
		if err != nil {
			t.Fatal(err)
		}
		if e.Closed() {
			t.Errorf("the key of pack %s does not open", e.Pack)
		}
		byPack[e.Pack] = e.Key
	}
}

// packOf returns the pack of a study that has one.
func packOf(t *testing.T, n *node.Node, study string) *catalog.NumberedPack {
	t.Helper()
	for p, err := range n.Catalog().NumberedPacks(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if p.Study == study {
			return p
		}
	}
	t.Fatalf("study %s has no pack", study)
	return nil
}

// opens reports whether a key opens what shards on disks say of a pack.
func opens(t *testing.T, p *catalog.NumberedPack, ring place.RingID, key vault.Key, disks []*Disk) bool {
	t.Helper()
	var table bytes.Buffer
	w, err := rescue.NewTableWriter(&table, rescue.TableHead{Ring: ring})
	if err == nil {
		entry := rescue.PackEntry{Number: p.Number, Pack: p.ID, Encode: p.Encode, Key: key, Geometry: p.Geometry, Versions: p.Instances}
		err = errors.Join(w.MACKey(vault.Key{}), w.Pack(entry))
	}
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	fs := vfs.NewMem()
	var dirs []string
	for i, d := range disks {
		dir := fmt.Sprint("/", i)
		if _, err := vfs.Clone(d.Mount(), fs, "/osteon/shards", dir+"/shards"); err != nil {
			t.Fatal(err)
		}
		dirs = append(dirs, dir)
	}
	report, err := rescue.Run(context.Background(), rescue.Config{FS: fs, Table: &table, Shards: dirs, Out: "/out"})
	if err != nil {
		t.Fatal(err)
	}
	return report.Instances > 0
}

// A study is erased while a node is down. Before, backups of all disks were made. Afterwards no key that any node has reads a word of it in any
// file of any disk or backup, nor its shards, while everything else can be read; the certificate waits for the node that was away.
func TestF58ErasedStudyIsInNoCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 58, 3, 1, func(cfg *config.Config) {
			cfg.Seal.Quiet, cfg.Seal.Old = config.Duration(100*time.Hour), config.Duration(100*time.Hour)
		})
		s.guard("a1", 0)
		const canary, other = "QXCANARYZ7J", "KVREMAINSW4"
		store := func(study, instance int, word string) *object {
			o := markedAs(t, study, instance, word, strings.ToLower(word))
			if _, err := putObject(t.Context(), s.node("b1").Node(), o); err != nil {
				t.Fatal(err)
			}
			s.ring.Await("the ring knows it", func() bool { return !waiting(s.ring) })
			return o
		}
		gone, kept := store(5001, 1, canary), store(5002, 1, other)
		a := s.node("a1").Node()
		for _, o := range []*object{gone, kept} {
			if err := a.Archive().Sealer().SealNow(t.Context(), o.study); err != nil {
				t.Fatal(err)
			}
		}
		store(5001, 2, canary) // these stay in journals
		store(5002, 2, other)
		ring, table := keyTable(t, a)
		pack := packOf(t, a, gone.study)
		var disks, backups []*Disk
		for _, n := range s.ring.Nodes() {
			if err := n.Node().Ring().Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			disks, backups = append(disks, n.Disk), append(backups, n.Disk.Copy())
		}
		before := keysOf(t, ring, backups...)
		for i, d := range backups { // the search finds what there is
			if len(before.found(t, d, canary)) == 0 {
				t.Errorf("node %d: nothing is found before it is erased", i)
			}
		}
		if !opens(t, pack, ring, table[pack.ID], backups) {
			t.Fatal("the shards do not open with their own key")
		}

		s.node("c1").Kill()
		time.Sleep(10 * time.Second)
		q := catalog.Request{ID: [16]byte{1}, Kind: catalog.EraseStudies, Studies: []string{gone.study}, Why: "asked for"}
		if err := s.request("b1", q); err != nil {
			t.Fatal(err)
		}
		s.outcome("b1", q.ID)
		if err := a.Keys().BeginEpoch(t.Context(), a.Member().System()); err != nil {
			t.Fatal(err)
		}
		certificate := func() keys.ErasureCertificate {
			c, err := a.Keys().Certificate(t.Context(), hex.EncodeToString(q.ID[:]), gone.study)
			if err != nil {
				t.Fatal(err)
			}
			return c.Certificate
		}
		state := func(c keys.ErasureCertificate) (text string) {
			for _, n := range c.Nodes {
				text += n.Node + " " + n.State + " "
			}
			return text
		}
		s.ring.Await("the nodes that are up have destroyed their old keys", func() bool { return strings.Count(state(certificate()), "destroyed") == 2 })
		if c := certificate(); c.Complete || !strings.Contains(state(c), "c1 pending") || c.Named == nil || !*c.Named {
			t.Errorf("with a node away: %+v", c)
		}
		backups = append(backups, s.node("c1").Disk.Copy())
		s.node("c1").Start()
		s.ring.Await("the last node has done so too", func() bool { return certificate().Complete })
		s.ring.AwaitReady()

		now := keysOf(t, ring, disks...)
		for i, d := range append(disks, backups...) {
			if names := now.found(t, d, canary); len(names) > 0 {
				t.Errorf("disk %d: what was erased can be read in %q", i, names)
			}
			for _, name := range now.found(t, d, strings.ToLower(canary)) { // audit records keep the patient ID
				if i >= len(disks) || path.Dir(name) != "/osteon/audit" {
					t.Errorf("disk %d: the erased patient ID can be read in %s", i, name)
				}
			}
		}
		if r := verifyAudit(t, s.node("a1")); !r.Intact || len(r.Checked) != 3 || r.Entries == 0 {
			t.Errorf("the audit log under the new keys: %+v", r)
		}
		for i, d := range disks {
			if len(now.found(t, d, other)) == 0 {
				t.Errorf("node %d: the search finds nothing of what is there", i)
			}
		}
		_, table = keyTable(t, a)
		for id, key := range table {
			if id == pack.ID || opens(t, pack, ring, key, backups) {
				t.Errorf("the key of pack %s opens the shards of what was erased", id)
			}
		}
		for _, n := range s.ring.Nodes() {
			count := 0
			for in, err := range verdict.Aside(n.Node().Archive().Instances(t.Context(), storePrincipal, query.Selection{StudyInstanceUIDs: []string{kept.study}})) {
				if err != nil {
					t.Fatal(err)
				}
				o, err := n.Node().Archive().Open(t.Context(), storePrincipal, in)
				if err != nil {
					t.Fatal(err)
				}
				if _, err := o.WriteTo(io.Discard); errors.Join(err, o.Close()) != nil {
					t.Errorf("%s: read what was kept: %v", n.Name, err)
				}
				count++
			}
			if count != 2 {
				t.Errorf("%s has %d instances of what was kept, want 2", n.Name, count)
			}
		}
		s.ring.Close()
	})
}

// The power fails at one node after the other while the ring changes its keys, also at several at once. No epoch goes that something living needs.
func TestF62KeysChangeThroughPowerCuts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 60, 3, 1, nil)
		rng, cuts := s.ring.random(), 0
		names := []string{"a1", "b1", "c1"}
		last := uint32(3)
		if *longFlag {
			last = 5
		}
		for epoch := uint32(2); epoch <= last; epoch++ {
			for _, name := range names {
				s.store(name, false)
			}
			s.ring.Await("an epoch begins", func() bool {
				for _, n := range s.ring.Nodes() {
					if err := n.Node().Keys().BeginEpoch(t.Context(), n.Node().Member().System()); err == nil {
						return true
					}
				}
				return false
			})
			done := func() bool {
				for _, n := range s.ring.Nodes() {
					known, err := n.Node().Catalog().NodeKeys(t.Context())
					if err != nil || len(known) < len(names) {
						return false
					}
					for _, k := range known {
						if k.Oldest < epoch {
							return false
						}
					}
				}
				return true
			}
			for range 12 {
				time.Sleep(time.Duration(rng.Int64N(int64(15 * time.Second))))
				if done() {
					break
				}
				down := names[:1+rng.IntN(len(names))]
				for _, name := range down {
					s.node(name).PowerCut(rng.Float64())
					cuts++
				}
				time.Sleep(time.Duration(rng.Int64N(int64(5 * time.Second))))
				for _, name := range down {
					s.node(name).Start()
				}
				rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
			}
			s.ring.AwaitReady()
			s.ring.Await(fmt.Sprintf("all nodes have epoch %d only", epoch), done)
		}
		t.Logf("%d power cuts", cuts)
		s.ring.Join("d1", "a")
		s.ring.AwaitReady()
		s.node("d1").PowerCut(0)
		s.node("d1").Start()
		s.ring.AwaitReady()
		s.store("d1", false)
		s.finish()
	})
}
