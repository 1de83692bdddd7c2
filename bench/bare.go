package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/erasure/direct"
)

// bare is the least that an archive can do, so that a report says what the machine allows: data sets go to the end of one file as they
// come, past the page cache, a sync covers all that waits for it, and C-GET sends them back. Nothing is checked, encrypted or indexed on disk, and no second copy made.
type bare struct {
	dimse.Unsupported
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
}

// piece is a range of the file.
type piece struct{ off, n int64 }

const pieceBytes = 1 << 20

var pieces = sync.Pool{New: func() any { return new([pieceBytes]byte) }}

// ServeBare serves an archive that does the least, over a file in dir, until ctx ends.
func ServeBare(ctx context.Context, dir, address string) error {
	name := filepath.Join(dir, "bare")
	file, err := vfs.Default.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	b := &bare{file: direct.Appender(file), held: map[string][]bareInstance{}}
	defer b.file.Close() // what counts was synced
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

// StartBare runs ServeBare in a process of its own, the program binary, over a directory.
func StartBare(ctx context.Context, binary, dir string) (*Archive, error) {
	ports, err := freePorts(1)
	if err != nil {
		return nil, err
	}
	a := &Archive{Differs: "no archive, but what the machine allows one: each data set written once and synced, nothing checked, encrypted or indexed"}
	a.Target = Target{Name: "bare", DIMSE: fmt.Sprintf("127.0.0.1:%d", ports[0]), AET: "BARE"}
	cmd := exec.Command(binary, "bench", "bare", dir, a.DIMSE)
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
	for err == nil {
		n := 0
		for n < len(buf) && err == nil {
			var more int
			more, err = data.Read(buf[n:])
			n += more
		}
		b.mu.Lock()
		p := piece{b.end, int64(n)}
		b.end += p.n
		b.mu.Unlock()
		in.pieces = append(in.pieces, p)
		if _, werr := b.file.WriteAt(buf[:n], p.off); werr != nil {
			return werr
		}
	}
	if errors.Is(err, io.EOF) {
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
	for d := range dicomsvc.Ahead(ctx, slices.Values(held), b.fetch, (*bareData).drop) {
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
	from  *direct.Reader
	buf   *direct.Buffer
	piece []byte
	err   error
}

// fetch reads the first piece of a data set, which of most is all.
func (b *bare) fetch(_ context.Context, in bareInstance) *bareData {
	d := &bareData{bareInstance: in, from: b.back, buf: direct.Borrow(pieceBytes + direct.Slack)}
	d.read(in.pieces[0])
	return d
}

func (d *bareData) read(p piece) { d.piece, d.err = d.from.Range(d.buf.B, p.off, int(p.n)) }

func (d *bareData) drop() { d.buf.Return() }

func (d *bareData) WriteTo(w io.Writer) (sent int64, err error) {
	for i, p := range d.pieces {
		if i > 0 {
			d.read(p)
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
