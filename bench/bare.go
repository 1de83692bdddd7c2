package bench

import (
	"bytes"
	"context"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure/direct"
	"osteon/raft/vault"
)

// bare is the least that an archive can do, so that a report says what the machine allows: data sets go to the end of one file as they
// come, past the page cache, a sync covers all that waits for it, and C-GET sends them back. Nothing is checked, encrypted or indexed on disk, and no second copy made.
//
// With a cipher it is the peer "checked", the least that an archive can do under the promises P4 and P8: each byte passes SHA-256 and AES-256-GCM once on its way in
// and once on its way out, in the memory where it is.
type bare struct {
	dimse.Unsupported
	aead cipher.AEAD // nil: nothing is encrypted or checked
	file vfs.File
	back *direct.Reader // the same file

	mu   sync.Mutex
	end  int64
	held map[string][]bareInstance // by Study Instance UID

	tickets atomic.Int64 // of those who want a sync
	syncing sync.Mutex   // held by the one who syncs for all
	synced  int64        // tickets that a sync has covered
}

type bareInstance struct {
	class, uid, syntax string
	pieces             []piece
	digest             []byte
}

// piece is a range of the file.
type piece struct{ off, n int64 }

// nonce is that of the piece: no two are at the same place.
func (p piece) nonce() []byte {
	return binary.LittleEndian.AppendUint64(make([]byte, 4, 12), uint64(p.off))
}

// pieceBytes includes pieceTagBytes, where there is a tag.
const pieceBytes, pieceTagBytes = 1 << 20, 16

var pieces = sync.Pool{New: func() any { return new([pieceBytes]byte) }}

// ServeBare serves an archive that does the least, over a file in dir, until ctx ends; checked: the least that encrypts and compares digests.
func ServeBare(ctx context.Context, dir, address string, checked bool) error {
	name := filepath.Join(dir, "bare")
	file, err := vfs.Default.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	b := &bare{file: direct.Appender(file), held: map[string][]bareInstance{}}
	defer b.file.Close() // what counts was synced
	if checked {
		var key vault.Key
		rand.Read(key[:])
		b.aead = vault.NewAEAD(&key)
	}
	if b.back, err = direct.Open(vfs.Default, name); err != nil {
		return err
	}
	defer b.back.Close()
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return dimse.Serve(ctx, l, dimse.ServerConfig{Handler: b, Grace: releaseWait})
}

// StartBare runs ServeBare in a process of its own, of the program osteon, over a directory.
func StartBare(ctx context.Context, program, dir string, checked bool) (*Archive, error) {
	ports, err := freePorts(1)
	if err != nil {
		return nil, err
	}
	a := &Archive{Differs: "no archive, but what the machine allows one: each data set written once and synced, nothing checked, encrypted or indexed"}
	a.Target = Target{Name: "bare", DIMSE: fmt.Sprintf("127.0.0.1:%d", ports[0]), AET: "BARE"}
	cmd := exec.Command(program, "bench", "bare", dir, a.DIMSE)
	if checked {
		a.Name, cmd.Args = "checked", append(cmd.Args, "--checked")
		a.Differs = "no archive, but what the machine allows one that encrypts and checks: bare, with SHA-256 and AES-256-GCM once each way"
	}
	if err := a.launch(cmd, filepath.Join(dir, "bare.log")); err != nil {
		return nil, err
	}
	a.PIDs = []int{cmd.Process.Pid}
	if err := a.awaitPort(ctx, a.DIMSE); err != nil {
		a.Close()
		return nil, err
	}
	return a, nil
}

func (b *bare) Associate(_ context.Context, r *dul.Request) dimse.Decision {
	answer := takeAll(r)
	answer.AsyncOps = &dul.AsyncOps{Invoked: windowOffered, Performed: windowOffered}
	return dimse.Decision{Acceptance: answer}
}

func (b *bare) Store(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
	in := bareInstance{class: r.SOPClass, uid: r.SOPInstance, syntax: r.Syntax}
	if err := errors.Join(b.write(&in, r.Data), b.sync()); err != nil {
		return dimse.StoreResponse{Status: dimse.StatusOutOfResources}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	study := studyOf(in.uid)
	b.held[study] = append(b.held[study], in)
	return dimse.StoreResponse{}
}

// write takes a data set piece by piece, whoever else writes meanwhile.
func (b *bare) write(in *bareInstance, data io.Reader) (err error) {
	buf := pieces.Get().(*[pieceBytes]byte)
	defer pieces.Put(buf)
	sum := sha256.New()
	if b.aead != nil {
		data = io.TeeReader(data, sum)
	}
	for err == nil {
		n := 0
		for n < pieceBytes-pieceTagBytes && err == nil {
			var more int
			more, err = data.Read(buf[n : pieceBytes-pieceTagBytes])
			n += more
		}
		plain := buf[:n]
		if b.aead != nil {
			n += pieceTagBytes
		}
		b.mu.Lock()
		p := piece{b.end, int64(n)}
		b.end += p.n
		b.mu.Unlock()
		if b.aead != nil {
			b.aead.Seal(plain[:0], p.nonce(), plain, nil)
		}
		in.pieces = append(in.pieces, p)
		if _, werr := b.file.WriteAt(buf[:n], p.off); werr != nil {
			return werr
		}
	}
	if errors.Is(err, io.EOF) {
		in.digest = sum.Sum(nil)
		return nil
	}
	return err
}

// sync returns once all that was written when it was called is on the disk. Who comes while another syncs waits, and one of them syncs for all.
func (b *bare) sync() error {
	ticket := b.tickets.Add(1)
	b.syncing.Lock()
	defer b.syncing.Unlock()
	if b.synced >= ticket {
		return nil
	}
	covered := b.tickets.Load()
	if err := b.file.SyncData(); err != nil {
		return err
	}
	b.synced = covered
	return nil
}

func (b *bare) Get(ctx context.Context, r *dimse.GetRequest, g *dimse.Getter) dimse.Result {
	b.mu.Lock()
	held := slices.Clone(b.held[r.Identifier.String(dicom.StudyInstanceUID)])
	b.mu.Unlock()
	series, counters := r.Identifier.String(dicom.SeriesInstanceUID), new(dimse.Counters)
	held = slices.DeleteFunc(held, func(in bareInstance) bool { return series != "" && !strings.HasPrefix(in.uid, series+".") })
	for d := range retrieve.Ahead(ctx, slices.Values(held), b.fetch, (*bareData).drop) {
		status, err := g.Store(dimse.StoreArgs{SOPClass: d.class, SOPInstance: d.uid, Syntax: d.syntax, From: d})
		d.drop()
		if err != nil || status != dimse.StatusSuccess {
			return dimse.Result{Status: dimse.StatusSubOperations, Counters: counters}
		}
		counters.Completed++
	}
	return dimse.Result{Counters: counters}
}

// bareData is a data set on its way out, of which one piece is in memory.
type bareData struct {
	bareInstance
	from  *bare
	sum   hash.Hash
	buf   *direct.Buffer
	piece []byte
	err   error
}

// fetch reads the first piece of a data set, which of most is all.
func (b *bare) fetch(_ context.Context, in bareInstance) *bareData {
	d := &bareData{bareInstance: in, from: b, sum: sha256.New(), buf: direct.Borrow(pieceBytes + direct.Slack)}
	d.read(0)
	return d
}

// read reads piece i, behind the one before.
func (d *bareData) read(i int) {
	p := d.pieces[i]
	if d.piece, d.err = d.from.back.Range(d.buf.B, p.off, int(p.n)); d.err != nil || d.from.aead == nil {
		return
	}
	if d.piece, d.err = d.from.aead.Open(d.piece[:0], p.nonce(), d.piece, nil); d.err != nil {
		return
	}
	if d.sum.Write(d.piece); i == len(d.pieces)-1 && !bytes.Equal(d.sum.Sum(nil), d.digest) {
		d.err = status.ErrCorrupt
	}
}

func (d *bareData) drop() { d.buf.Return() }

func (d *bareData) WriteTo(w io.Writer) (sent int64, err error) {
	for i := range d.pieces {
		if i > 0 {
			d.read(i)
		}
		if d.err != nil {
			return sent, d.err
		}
		n, err := w.Write(d.piece)
		if sent += int64(n); err != nil {
			return sent, err
		}
	}
	return sent, nil
}
