package rescue

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dul"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

var update = flag.Bool("update", false, "rewrite golden files")

// bones are the shard directories of three nodes, and what was put into them.
type bones struct {
	t     *testing.T
	fs    vfs.FS
	dirs  []string
	head  TableHead
	packs []PackEntry
	gone  map[[32]byte]place.PackID
	files map[string][]byte // by the name that a rescue gives them

	amended   []catalog.Amended
	decisions []catalog.Command

	replaces []PackEntry // the packs that the next seal replaces
	lineages map[place.EncodeID]erasure.Lineage
}

func newBones(t *testing.T) *bones {
	return &bones{
		t: t, fs: vfs.NewMem(), dirs: []string{"a/shards", "b/shards", "c"},
		head: TableHead{Ring: place.RingID{7}, Applied: 41, Made: time.UnixMilli(1_790_000_000_123).UTC(), Unsealed: 2},
		gone: map[[32]byte]place.PackID{}, files: map[string][]byte{}, lineages: map[place.EncodeID]erasure.Lineage{},
	}
}

const (
	ctClass = "1.2.840.10008.5.1.4.1.1.2"
	syntax  = "1.2.840.10008.1.2.1"
)

// version is an instance that a test seals.
type version struct {
	uid  string
	data []byte
	id   [32]byte
	// altered: what was received had another SHA-256.
	altered bool
	// stored is the container that holds data; nil: data is stored plain.
	stored  []byte
	arrived time.Time
	class   string // if it is no CT image
}

func newVersion(uid string, seed uint64, size int) version {
	v := version{uid: uid, data: make([]byte, size), id: [32]byte{byte(seed), 1}}
	rng := rand.NewChaCha8([32]byte{byte(seed)})
	_, _ = rng.Read(v.data)
	return v
}

// part10 is what a rescue has to write for v.
func (v version) part10() []byte {
	return append(dicom.AppendMeta(nil, ctClass, v.uid, syntax, dul.ImplementationClassUID, dul.ImplementationVersion, ""), v.data...)
}

// seal encodes versions of a study as 2+1 shards, one a directory.
func (b *bones) seal(study string, versions ...version) PackEntry {
	b.t.Helper()
	n := byte(len(b.packs) + 1)
	e := PackEntry{
		Number: uint32(n) * 2, Pack: place.PackID{n}, Encode: place.EncodeID{n, n}, Key: vault.Key{n, n, n},
		Geometry: place.Geometry{K: 2, M: 1}, Versions: len(versions),
	}
	spec := erasure.EncodeSpec{Ring: b.head.Ring, Pack: e.Pack, Encode: e.Encode, Geometry: e.Geometry, Keys: []erasure.PackKey{erasure.PackKey(e.Key)}}
	for _, old := range b.replaces {
		link := erasure.NewLink(b.head.Ring, old.Encode, erasure.PackKey(old.Key), e.Encode, erasure.PackKey(e.Key))
		spec.Lineage = append(append(spec.Lineage, b.lineages[old.Encode]...), link)
	}
	b.lineages[e.Encode] = spec.Lineage
	var sinks []erasure.ShardSink
	for i, dir := range b.dirs {
		if err := b.fs.MkdirAll(dir, 0o700); err != nil {
			b.t.Fatal(err)
		}
		sink, err := erasure.LocalSink(b.fs, dir, spec.Header(i))
		if err != nil {
			b.t.Fatal(err)
		}
		sinks = append(sinks, sink)
	}
	_, err := erasure.Encode(b.t.Context(), spec, func(w *erasure.PackWriter) error {
		m := erasure.NewManifestBuilder(study)
		for _, v := range versions {
			at, digest := w.Offset(), sha256.Sum256(v.data)
			if v.altered {
				digest[0] ^= 1
			}
			stored := v.data
			if v.stored != nil {
				stored = v.stored
			}
			if _, err := w.Write(stored); err != nil {
				return err
			}
			if _, err := m.Add(erasure.ManifestInstance{
				Version: v.id, SOPInstanceUID: v.uid, SOPClassUID: cmp.Or(v.class, ctClass), SeriesInstanceUID: study + ".1", TransferSyntaxUID: syntax,
				Digest: digest, Offset: at, Size: int64(len(v.data)), PixelOffset: int64(len(v.data)), Stored: int64(len(v.stored)),
				Provenance: erasure.Provenance{At: v.arrived},
			}, nil); err != nil {
				return err
			}
		}
		manifest, err := m.Bytes()
		if err != nil {
			return err
		}
		return w.Finish(manifest)
	}, sinks)
	if err != nil {
		b.t.Fatal(err)
	}
	b.packs = append(b.packs, e)
	return e
}

func (b *bones) table() []byte {
	b.t.Helper()
	var out bytes.Buffer
	w, err := NewTableWriter(&out, b.head)
	err = errors.Join(err, w.MACKey(vault.Key{1, 2}))
	for version, pack := range b.gone {
		err = errors.Join(err, w.Gone(version, pack))
	}
	for _, a := range b.amended {
		err = errors.Join(err, w.Amended(a))
	}
	for _, e := range b.packs {
		err = errors.Join(err, w.Pack(e))
	}
	for _, c := range b.decisions {
		entry, eerr := catalog.Encode(catalog.Batch{Commands: []catalog.Command{c}})
		err = errors.Join(err, eerr, w.Decided(entry))
	}
	if err = errors.Join(err, w.Close()); err != nil {
		b.t.Fatal(err)
	}
	return out.Bytes()
}

func (b *bones) rescue(dirs ...string) *Report {
	b.t.Helper()
	r, err := Run(b.t.Context(), Config{FS: b.fs, Table: bytes.NewReader(b.table()), Shards: dirs, Out: "out", Rejected: "apart"})
	if err != nil {
		b.t.Fatal(err)
	}
	return r
}

// written returns every file below dir.
func written(t *testing.T, fs vfs.FS, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		info, err := fs.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if info.IsDir() {
			for sub, content := range written(t, fs, path) {
				files[name+"/"+sub] = content
			}
			continue
		}
		f, err := fs.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(f)
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		files[name] = string(content)
	}
	return files
}

func compareFiles(t *testing.T, got map[string]string, want map[string]version) {
	t.Helper()
	for name, v := range want {
		if got[name] != string(v.part10()) {
			t.Errorf("%s: got %d bytes, want %d that were received", name, len(got[name]), len(v.part10()))
		}
	}
	for name := range got {
		if _, ok := want[name]; !ok && name != "report.json" {
			t.Errorf("%s was written, want it left out", name)
		}
	}
}

func TestRescueFromWhatIsLeft(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	one, two := newVersion("1.2.1.1", 1, 700_000), newVersion("1.2.1.2", 2, 1000)
	deleted, again := newVersion("1.2.1.3", 3, 5000), newVersion("1.2.1.4", 4, 6000)
	other, odd := newVersion("1.2.1.1", 5, 3000), newVersion("../../etc", 6, 10)
	b.seal("1.2", one, two, deleted, again)
	second := b.seal("1.2", other, again)
	b.seal("1.3", odd)
	b.gone[deleted.id] = place.PackID{}
	b.gone[again.id] = second.Pack // it was deleted, sent again and sealed in the second pack
	suffix := fmt.Sprintf("-%x.dcm", sha256.Sum256(other.data))[:17] + ".dcm"
	want := map[string]version{
		"1.2/1.2.1/1.2.1.1.dcm": one, "1.2/1.2.1/1.2.1.2.dcm": two, "1.2/1.2.1/1.2.1.4.dcm": again,
		"1.3/1.3.1/" + FileName(odd.uid) + ".dcm": odd,
	}
	if err := b.fs.RemoveAll("b"); err != nil { // a whole node is lost
		t.Fatal(err)
	}
	r := b.rescue("a", "c")
	compareFiles(t, written(t, b.fs, "out"), want)
	compareFiles(t, written(t, b.fs, "apart"), map[string]version{"versions/1.2/1.2.1/1.2.1.1" + suffix: other})
	bytesOfAll := int64(len(one.data) + len(two.data) + len(again.data) + len(other.data) + len(odd.data))
	expect := Report{
		Ring: b.head.Ring, Applied: 41, Made: b.head.Made, Packs: 3, Instances: 5, Bytes: bytesOfAll, Further: 1, Deleted: 2,
		Lost: []LostPack{}, Unsealed: 2,
	}
	if !reflect.DeepEqual(*r, expect) {
		t.Errorf("got report\n%+v, want\n%+v", *r, expect)
	}
	var kept Report
	if err := json.Unmarshal([]byte(written(t, b.fs, "out")["report.json"]), &kept); err != nil || !reflect.DeepEqual(kept, expect) {
		t.Errorf("report.json: got %+v, %v", kept, err)
	}
	// The same again finds everything there.
	if r = b.rescue("a", "c"); r.There != 5 || r.Instances != 5 || !r.Whole() {
		t.Errorf("a second rescue: got %+v, want 5 there already", r)
	}
	compareFiles(t, written(t, b.fs, "out"), want)
}

// Damage is decoded around where two shards are left of each block, and said where not.
func TestRescueOfDamagedShards(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	one, two := newVersion("1.2.1.1", 1, 600_000), newVersion("1.3.1.1", 2, 600_000)
	b.seal("1.2", one)
	lost := b.seal("1.3", two)
	b.seal("1.4", newVersion("1.4.1.1", 3, 10))
	b.packs = b.packs[:2] // sealed after the keys were exported
	flip(t, b.fs, "a/shards", place.EncodeID{1, 1}, 0)
	for i, dir := range b.dirs[:2] {
		flip(t, b.fs, dir, lost.Encode, i)
	}
	r := b.rescue("a", "b", "c")
	compareFiles(t, written(t, b.fs, "out"), map[string]version{"1.2/1.2.1/1.2.1.1.dcm": one})
	if r.Instances != 1 || r.DamagedShards != 3 || r.LostPacks != 1 || r.LostInstances != 1 || r.UnknownShards != 3 || r.Whole() ||
		len(r.Lost) != 1 || r.Lost[0].Pack != lost.Pack || r.Lost[0].Shards != 3 || r.Lost[0].Needed != 2 {
		t.Errorf("got %+v", r)
	}
	if r = b.rescue("a"); r.LostPacks != 2 || r.Lost[0].Shards != 1 || !strings.Contains(r.Lost[0].Why, "1 of 2 shards") {
		t.Errorf("from one node: got %+v", r)
	}
	if _, err := Run(context.Background(), Config{FS: b.fs, Table: bytes.NewReader(b.table()), Shards: []string{"out"}, Out: "out"}); err == nil ||
		!strings.Contains(err.Error(), "no shard file") {
		t.Errorf("from a directory without shards: got %v", err)
	}
}

// What is not what was received is said to be lost, and no file has it.
func TestRescueComparesDigests(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	good, bad := newVersion("1.2.1.1", 1, 1000), newVersion("1.2.1.2", 2, 1000)
	bad.altered = true
	b.seal("1.2", bad, good)
	r := b.rescue(b.dirs...)
	compareFiles(t, written(t, b.fs, "out"), map[string]version{"1.2/1.2.1/1.2.1.1.dcm": good})
	if r.Instances != 1 || r.LostInstances != 1 || r.Whole() {
		t.Errorf("got %+v, want one instance lost", r)
	}
}

// Who is given the instances instead of files gets each again after an error, and keeps none that is not what was received.
func TestRescueGivesInstancesAway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBones(t)
		good, bad, refused := newVersion("1.2.1.1", 1, 1000), newVersion("1.2.1.2", 2, 1000), newVersion("1.2.1.3", 3, 1000)
		bad.altered = true
		b.seal("1.2", bad, good, refused)
		kept, calls := map[string][]byte{}, 0
		store := func(_ context.Context, in *Given) error {
			if calls++; calls%2 == 1 {
				return io.ErrUnexpectedEOF // the connection breaks
			}
			var got bytes.Buffer
			if _, err := in.WriteTo(&got); err != nil {
				return err
			}
			if in.SOPInstanceUID == refused.uid {
				return ErrRefused
			}
			kept[in.SOPInstanceUID] = got.Bytes()
			return nil
		}
		cfg := Config{FS: b.fs, Table: bytes.NewReader(b.table()), Shards: b.dirs, Out: "out", Store: store}
		r, err := Run(t.Context(), cfg)
		if err != nil || r.Instances != 1 || r.LostInstances != 2 || len(kept) != 1 || !bytes.Equal(kept[good.uid], good.data) {
			t.Errorf("kept %d, %v, %+v; want one instance, two lost", len(kept), err, r)
		}
		if files := written(t, b.fs, "out"); len(files) != 1 {
			t.Errorf("%d files, want the report only", len(files))
		}
		cfg.Table, cfg.Store = bytes.NewReader(b.table()), func(context.Context, *Given) error { return io.ErrUnexpectedEOF }
		if _, err := Run(t.Context(), cfg); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("where nobody takes anything: %v", err)
		}
	})
}

// flip damages a byte in the middle of every kind of block: the first of the shard.
func flip(t *testing.T, fs vfs.FS, dir string, encode place.EncodeID, index int) {
	t.Helper()
	name := fmt.Sprintf("%x", encode[:])
	path := fs.PathJoin(dir, name[:2], name[2:4], fmt.Sprintf("%s-%d.shard", name, index))
	f, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	var b [1]byte
	_, err = f.ReadAt(b[:], 200)
	b[0] ^= 1
	if err == nil {
		_, err = f.WriteAt(b[:], 200)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestKeyTableIsReadWholeOrNotAtAll(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	b.packs = []PackEntry{
		{Number: 2, Pack: place.PackID{1}, Encode: place.EncodeID{2}, Key: vault.Key{3}, Geometry: place.Geometry{K: 2, M: 1}, Versions: 4},
		{Number: 5, Pack: place.PackID{6}, Encode: place.EncodeID{7}, Key: vault.Key{8}, Geometry: place.Geometry{K: 10, M: 4}, Versions: 90},
	}
	b.gone[[32]byte{9}] = place.PackID{10}
	b.amended = []catalog.Amended{
		{StudyInstanceUID: "1.2", SeriesInstanceUID: "1.2.1", ShownIn: "1.3", Change: &catalog.Amendment{
			NewPatient: true, NewStudy: true, PatientKey: catalog.PatientKey{ID: "P", Issuer: "I"}, PatientAttributes: []byte("patient"), StudyAttributes: []byte("study"), SeriesAttributes: []byte{},
			At: time.Unix(0, 5).UTC(),
		}},
		{Version: catalog.VersionID{4}, ServedAs: "1.2.9", At: time.Unix(0, 6).UTC()},
	}
	b.decisions = []catalog.Command{catalog.Hold{Target: "1.2", ID: [16]byte{1}, Body: []byte("b")}, catalog.PutSetting{Key: "k", Value: []byte("v")}}
	whole := b.table()
	golden := filepath.Join("testdata", "table-2.golden")
	if *update {
		if err := errors.Join(os.MkdirAll("testdata", 0o755), os.WriteFile(golden, whole, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(golden); err != nil || !bytes.Equal(whole, want) {
		t.Errorf("the table differs from %s: %v", golden, err)
	}
	read := func(raw []byte) (packs []PackEntry, err error) {
		table, err := OpenTable(bytes.NewReader(raw))
		if err != nil {
			return nil, err
		}
		if table.Head != b.head || !reflect.DeepEqual(table.Gone, b.gone) {
			return nil, fmt.Errorf("%w: head %+v, gone %v", ErrTable, table.Head, table.Gone)
		}
		if table.MACKey != nil {
			a := table.amended
			if !reflect.DeepEqual(a.series[[2]string{"1.2", "1.2.1"}], b.amended[0]) || !reflect.DeepEqual(a.served[[32]byte{4}], b.amended[1]) {
				return nil, fmt.Errorf("%w: amended %+v", ErrTable, a)
			}
		}
		decisions := 0
		table.Decided = func([]byte) error { decisions++; return nil }
		for {
			e, err := table.Next()
			if errors.Is(err, io.EOF) && table.MACKey != nil && decisions != len(b.decisions) {
				return packs, fmt.Errorf("%w: %d decisions", ErrTable, decisions)
			}
			if errors.Is(err, io.EOF) {
				return packs, nil
			}
			if err != nil {
				return packs, err
			}
			packs = append(packs, e)
		}
	}
	first, err := os.ReadFile(filepath.Join("testdata", "table-1.golden"))
	if err != nil {
		t.Fatal(err)
	}
	if packs, err := read(first); err != nil || !reflect.DeepEqual(packs, b.packs) {
		t.Errorf("of a table of the first version: got %+v, %v", packs, err)
	}
	if packs, err := read(whole); err != nil || !reflect.DeepEqual(packs, b.packs) {
		t.Errorf("got %+v, %v", packs, err)
	}
	for n := range whole {
		if _, err := read(whole[:n]); !errors.Is(err, ErrTable) {
			t.Errorf("cut at %d: got %v, want ErrTable", n, err)
		}
		damaged := bytes.Clone(whole)
		damaged[n] ^= 1
		if _, err := read(damaged); !errors.Is(err, ErrTable) && !errors.Is(err, ErrTableVersion) {
			t.Errorf("byte %d changed: got %v, want ErrTable", n, err)
		}
	}
}

func TestLockedTableOpensForItsRecipientsOnly(t *testing.T) {
	t.Parallel()
	//lint:ignore SA1019 The recovery keys of all releases are X25519 keys.
	pair, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	identity, recipient := pair.String(), pair.Recipient().String()
	const passphrase = "correct horse battery"
	secret := []byte("the keys")
	locked := func(to []string, passphrase string) []byte {
		t.Helper()
		var out bytes.Buffer
		w, err := lock(&out, to, passphrase, 10)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(secret); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(out.Bytes(), secret) {
			t.Error("the file holds the plaintext")
		}
		return out.Bytes()
	}
	unlock := func(file []byte, k Keys) error {
		r, err := Unlock(bytes.NewReader(file), k)
		if err != nil {
			return err
		}
		got, err := io.ReadAll(r)
		if err == nil && !bytes.Equal(got, secret) {
			t.Errorf("got %q", got)
		}
		return err
	}
	forRecipient := locked([]string{recipient}, "")
	if err := unlock(forRecipient, Keys{Identities: identity}); err != nil {
		t.Error(err)
	}
	if err := unlock(forRecipient, Keys{Passphrase: passphrase}); err == nil {
		t.Error("a passphrase opened what is for a recipient")
	}
	if err := unlock(forRecipient[:len(forRecipient)-1], Keys{Identities: identity}); err == nil {
		t.Error("a file cut short was opened")
	}
	byWords := locked(nil, passphrase)
	if err := unlock(byWords, Keys{Passphrase: passphrase}); err != nil {
		t.Error(err)
	}
	if err := unlock(byWords, Keys{Passphrase: passphrase + "!"}); !errors.Is(err, ErrLocked) {
		t.Errorf("another passphrase: got %v, want ErrLocked", err)
	}
	for _, bad := range []struct {
		to         []string
		passphrase string
	}{{nil, ""}, {nil, "short"}, {[]string{recipient}, passphrase}, {[]string{"age1nobody"}, ""}} {
		if _, err := Lock(io.Discard, bad.to, bad.passphrase); err == nil {
			t.Errorf("lock for %q with %q: got no error", bad.to, bad.passphrase)
		}
	}
}

// FuzzTable: a table is refused, or is what the writer makes of what was read.
func FuzzTable(f *testing.F) {
	for _, name := range []string{"table-1.golden", "table-2.golden", "table-3.golden", "table-3-filed.golden", "table-3-deleted.golden"} {
		golden, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(golden)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		if n := len(raw) - 4; n > 0 { // the checksum keeps accidents out, not a fuzzer
			raw = binary.LittleEndian.AppendUint32(raw[:n:n], crc32.Checksum(raw[:n], crc32.MakeTable(crc32.Castagnoli)))
		}
		table, err := OpenTable(bytes.NewReader(raw))
		if err != nil {
			return
		}
		var packs []PackEntry
		var decided [][]byte
		table.Decided = func(entry []byte) error { decided = append(decided, entry); return nil }
		for {
			filed := table.next == recordFiled || table.next == recordState // the same filing has many encodings
			e, err := table.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil || filed {
				return
			}
			packs = append(packs, e)
		}
		if len(table.Gone) > 1 || len(table.amended.series)+len(table.amended.served)+len(table.amended.strays) > 1 || table.MACKey == nil {
			return // they have no order, and the first version is not written any more
		}
		var out bytes.Buffer
		w, err := NewTableWriter(&out, table.Head)
		err = errors.Join(err, w.MACKey(*table.MACKey))
		for version, pack := range table.Gone {
			if at, exact := table.deletedAt(version); exact {
				err = errors.Join(err, w.Deleted(catalog.Deletion{Version: version, At: at, Pack: pack}))
			} else {
				err = errors.Join(err, w.Gone(version, pack))
			}
		}
		for _, of := range []iter.Seq[catalog.Amended]{maps.Values(table.amended.series), maps.Values(table.amended.served)} {
			for a := range of {
				err = errors.Join(err, w.Amended(a))
			}
		}
		for version, a := range table.amended.strays {
			err = errors.Join(err, w.Stray(version, a))
		}
		for _, e := range packs {
			err = errors.Join(err, w.Pack(e))
		}
		for _, entry := range decided {
			err = errors.Join(err, w.Decided(entry))
		}
		if err = errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}
		if !bytes.HasPrefix(raw, out.Bytes()) {
			t.Errorf("read\n%x, wrote\n%x", raw, out.Bytes())
		}
	})
}

// inMemory is an object of a journal.
type inMemory []byte

func (m inMemory) Size() int64  { return int64(len(m)) }
func (m inMemory) Close() error { return nil }
func (m inMemory) CopyRange(_ context.Context, w io.Writer, off, n int64) error {
	_, err := w.Write(m[off : off+n])
	return err
}

// A journal gives back what is in no pack, but not what was deleted while its node was down.
func TestJournalsBringNothingDeletedBack(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	b.seal("1.2", newVersion("1.2.1.1", 1, 100))
	fresh, deleted := newVersion("1.4.1.1", 2, 200), newVersion("1.4.1.2", 3, 300)
	again := newVersion("1.4.1.3", 4, 400) // deleted, then received again
	b.gone[deleted.id], b.gone[again.id] = place.PackID{}, place.PackID{}
	journals := func(yield func(*Journalled, error) bool) {
		for _, v := range []version{fresh, deleted, again} {
			in := journalled("1.4", v, place.PackID{})
			in.Again = v.id == again.id
			if !yield(in, nil) {
				return
			}
		}
	}
	r, err := Run(t.Context(), Config{FS: b.fs, Table: bytes.NewReader(b.table()), Shards: b.dirs, Journals: journals, Out: "out"})
	if err != nil {
		t.Fatal(err)
	}
	files := written(t, b.fs, "out")
	if r.Journalled != 2 || files["1.4/1.4.1/1.4.1.1.dcm"] == "" || files["1.4/1.4.1/1.4.1.3.dcm"] == "" {
		t.Errorf("got %+v, want two instances from journals", r)
	}
	if files["1.4/1.4.1/1.4.1.2.dcm"] != "" {
		t.Error("a deleted instance was rescued from a journal")
	}
}

// Journals have copies of what packs gave already: these make up for nothing that another pack lost, wherever the instances go.
func TestJournalsMakeUpOnlyForWhatTheyBring(t *testing.T) {
	t.Parallel()
	for _, store := range []bool{false, true} {
		t.Run(fmt.Sprintf("store=%t", store), func(t *testing.T) {
			t.Parallel()
			b := newBones(t)
			given := []version{newVersion("1.2.1.1", 1, 100), newVersion("1.2.1.2", 2, 100)}
			lost := []version{newVersion("1.4.1.1", 3, 100), newVersion("1.4.1.2", 4, 100), newVersion("1.4.1.3", 5, 100)}
			whole, broken := b.seal("1.2", given...), b.seal("1.4", lost...)
			for i, dir := range b.dirs[:2] {
				if err := b.fs.Remove(shard.Path(b.fs, dir, broken.Encode, i)); err != nil {
					t.Fatal(err)
				}
			}
			later := newVersion("1.6.1.1", 6, 100) // sealed after the keys were written
			journals := func(yield func(*Journalled, error) bool) {
				_ = yield(journalled("1.2", given[0], whole.Pack), nil) && yield(journalled("1.2", given[1], whole.Pack), nil) &&
					yield(journalled("1.4", lost[0], broken.Pack), nil) && yield(journalled("1.6", later, place.PackID{99}), nil)
			}
			stored := 0
			for range 2 { // the second goes on where the first ended
				cfg := Config{FS: b.fs, Table: bytes.NewReader(b.table()), Shards: b.dirs, Journals: journals, Out: "out"}
				if store {
					cfg.Store = func(context.Context, *Given) error { stored++; return nil }
				}
				r, err := Run(t.Context(), cfg)
				if err != nil {
					t.Fatal(err)
				}
				if r.Instances != 4 || r.Journalled != 2 || r.LostInstances != 2 || r.Whole() {
					t.Errorf("got %+v, want 4 instances, 2 of them from journals, and 2 lost", r)
				}
			}
			if store && stored != 8 {
				t.Errorf("%d instances were stored in two runs, want each of the 4 once a run", stored)
			}
		})
	}
}

// stumbling is an object that fails one read.
type stumbling struct {
	erasure.Object
	sound *int // how many reads succeed before that
}

func (s stumbling) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	if *s.sound--; *s.sound == -1 {
		return errors.New("input/output error")
	}
	return s.Object.CopyRange(ctx, w, off, n)
}

// An instance that a journal has and does not give makes a rescue partial, unless another journal gives it. A read that fails is no reason to let it
// leave without its correction.
func TestRescueFromAJournalThatFailsARead(t *testing.T) {
	t.Parallel()
	d, right := new(dicom.Dataset), new(dicom.Dataset)
	d.SetStrings(dicom.AccessionNumber, "WRONG")
	right.SetStrings(dicom.AccessionNumber, "RIGHT")
	data, err := d.Encode(nil, syntax)
	attributes, aerr := right.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil || aerr != nil {
		t.Fatal(err, aerr)
	}
	for _, c := range []struct{ copies, sound int }{{1, 0}, {2, 0}, {1, 1}, {2, 1}} {
		b, copies := newBones(t), c.copies
		b.seal("1.4", newVersion("1.4.1.1", 2, 100))
		b.amended = []catalog.Amended{{StudyInstanceUID: "1.2", SeriesInstanceUID: "1.2.1", ShownIn: "1.2", Change: &catalog.Amendment{StudyAttributes: attributes, At: time.Unix(1, 0)}}}
		in := journalled("1.2", version{uid: "1.2.1.1", data: data, id: [32]byte{1}}, place.PackID{})
		bad := *in
		bad.Open = func() (erasure.Object, error) { return stumbling{inMemory(data), new(c.sound)}, nil }
		journals := func(yield func(*Journalled, error) bool) {
			_ = yield(&bad, nil) && copies == 2 && yield(in, nil)
		}
		r, err := Run(t.Context(), Config{FS: b.fs, Table: bytes.NewReader(b.table()), Shards: b.dirs, Journals: journals, Out: "out"})
		if err != nil {
			t.Fatal(err)
		}
		if want := copies - 1; r.Journalled != want || r.Corrected != want || r.Unread != 1-want || r.Whole() != (want == 1) {
			t.Errorf("from %d journals: %+v, want %d corrected instances", copies, r, want)
		}
	}
}

// journalled is v as a journal has it; pack is zero while it is not sealed.
func journalled(study string, v version, pack place.PackID) *Journalled {
	in := &Journalled{Study: study, Pack: pack, Open: func() (erasure.Object, error) { return inMemory(v.data), nil }}
	in.Version, in.SOPInstanceUID, in.SOPClassUID, in.SeriesInstanceUID = v.id, v.uid, ctClass, study+".1"
	in.TransferSyntaxUID, in.Digest, in.Size = syntax, sha256.Sum256(v.data), int64(len(v.data))
	return in
}

// What was corrected leaves as the archive served it, under the UIDs that it had there; a version that a decision serves has the plain name, whichever
// comes first.
func TestRescueOfCorrectedInstances(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	object := func(uid, accession string, seed byte) version {
		d := new(dicom.Dataset)
		d.SetStrings(dicom.SOPClassUID, ctClass)
		d.SetStrings(dicom.SOPInstanceUID, uid)
		d.SetStrings(dicom.StudyInstanceUID, "1.2")
		d.SetStrings(dicom.SeriesInstanceUID, "1.2.1")
		d.SetStrings(dicom.AccessionNumber, accession)
		data, err := d.Encode(nil, syntax)
		if err != nil {
			t.Fatal(err)
		}
		return version{uid: uid, data: data, id: [32]byte{seed}}
	}
	one, first, second := object("1.2.1.1", "WRONG", 1), object("1.2.1.2", "FIRST", 2), object("1.2.1.2", "SECOND", 3)
	b.seal("1.2", one, first, second)
	right := new(dicom.Dataset)
	right.SetStrings(dicom.AccessionNumber, "RIGHT")
	attributes, err := right.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	b.amended = []catalog.Amended{
		{StudyInstanceUID: "1.2", SeriesInstanceUID: "1.2.1", ShownIn: "1.9", Change: &catalog.Amendment{NewStudy: true, StudyAttributes: attributes, At: time.Unix(1, 0)}},
		{Version: second.id, ServedAs: second.uid, At: time.Unix(1, 0)},
	}
	b.decisions = []catalog.Command{catalog.Hold{Target: "1.9", ID: [16]byte{1}, Body: []byte("b")}}
	for range 2 {
		r := b.rescue(b.dirs...)
		if r.Corrected != 3 || r.Instances != 3 || len(r.Held) != 1 || !r.Whole() {
			t.Errorf("got %+v", r)
		}
	}
	files := written(t, b.fs, "out")
	if len(files) != 3 || len(written(t, b.fs, "apart")) != 1 { // with the report
		t.Errorf("%d files were written, want one for each served version, and the other one apart: %v", len(files)-1, slices.Sorted(maps.Keys(files)))
	}
	for name, want := range map[string]string{"1.9/1.2.1/1.2.1.1.dcm": "WRONG", "1.9/1.2.1/1.2.1.2.dcm": "SECOND"} {
		file := files[name]
		if !strings.Contains(file, "RIGHT") || !strings.Contains(file, want) { // what it said before is noted in it
			t.Errorf("%s has %d bytes, want the correction and a note of %s", name, len(file), want)
		}
	}
	if _, err := Run(t.Context(), Config{FS: b.fs, Table: bytes.NewReader(b.table()), Shards: b.dirs, Out: "original", Original: true}); err != nil {
		t.Fatal(err)
	}
	if got := written(t, b.fs, "original")["1.2/1.2.1/1.2.1.1.dcm"]; got != string(one.part10()) {
		t.Errorf("with Original: got %d bytes, want what was received", len(got))
	}
}

func TestKeyTableKeepsThatACorrectionIsOfTheSamePerson(t *testing.T) {
	t.Parallel()
	for _, want := range []bool{false, true} {
		in := catalog.Amended{StudyInstanceUID: "1.2", SeriesInstanceUID: "1.2.1", Change: &catalog.Amendment{NewPatient: true, IsSamePerson: want}}
		b := newBones(t)
		b.amended = []catalog.Amended{in}
		table, err := OpenTable(bytes.NewReader(b.table()))
		if err != nil {
			t.Fatal(err)
		}
		if got := table.amended.series[[2]string{"1.2", "1.2.1"}].Change; got == nil || got.IsSamePerson != want {
			t.Errorf("got %+v, want IsSamePerson %v", got, want)
		}
	}
}
