package dicomsvc_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/erasure"
	"osteon/erasure/direct"
)

// Many callers who ask for the headers of sealed series at once all get them.
func TestHeadersAtOnce(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b"}, nil)
	const instances = 12
	for i := range instances {
		c.nodes[0].mustPut(object(t, "1.2.3", fmt.Sprintf("1.2.3.%d", i%2+1), fmt.Sprintf("1.2.3.0.%d", i+1), 100, "P1"))
	}
	c.settled()
	if err := c.nodes[0].archive.Sealer().SealNow(context.Background(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Add(1)
		go func() {
			defer wg.Done()
			n := 0
			for d, err := range c.nodes[i%2].archive.Headers(context.Background(), anyone, query.Selection{StudyInstanceUIDs: []string{"1.2.3"}}) {
				if err != nil {
					t.Error(err)
					return
				}
				if d.Header.String(dicom.PatientID) != "P1" || d.Header.String(dicom.SOPInstanceUID) != d.Instance.SOPInstanceUID {
					t.Error("not the header of the instance")
				}
				n++
			}
			if n != instances {
				t.Errorf("%d headers, want %d", n, instances)
			}
		}()
	}
	wg.Wait()
}

// countFS counts what is read of the files in journals and shards.
type countFS struct {
	vfs.FS
	bytes, reads atomic.Int64
}

type countFile struct {
	vfs.File
	fs *countFS
}

func (c *countFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := c.FS.Open(name, o...)
	if err != nil {
		return nil, err
	}
	return &countFile{f, c}, nil
}

func (f *countFile) Read(p []byte) (int, error) { return f.counted(f.File.Read(p)) }

func (f *countFile) ReadAt(p []byte, off int64) (int, error) { return f.counted(f.File.ReadAt(p, off)) }

func (f *countFile) counted(n int, err error) (int, error) {
	f.fs.bytes.Add(int64(n))
	f.fs.reads.Add(1)
	return n, err
}

// TestHeadersLeavePixelsAlone: the headers of a series of 600 slices cost no read where it has just arrived, the chunk of each slice that begins
// it, once, at another node, and next to nothing once it is sealed.
func TestHeadersLeavePixelsAlone(t *testing.T) {
	t.Parallel()
	disk := &countFS{FS: vfs.Default}
	c := newCluster(t, []string{"a", "b", "c"}, func(_ *dicomsvc.Config, e *erasure.Config) {
		e.FS, e.Ack.Wait = disk, time.Minute // a busy machine refuses nothing
	})
	const (
		slices, sliceBytes = 600, 20_000
		long, longBytes    = 8, 3_000_000
		chunk              = 256<<10 + 9<<10 + direct.Slack // in whole blocks of the disk
	)
	var senders sync.WaitGroup
	for first := range 8 {
		senders.Add(1)
		go func() {
			defer senders.Done()
			for i := first; i < slices+long; i += 8 {
				size := sliceBytes
				if i >= slices {
					size = longBytes
				}
				if _, err := c.nodes[0].put(object(t, "1.2.3", "1.2.3.1", fmt.Sprintf("1.2.3.0.%d", i+1), size, "P1")); err != nil {
					t.Error(err)
				}
			}
		}()
	}
	senders.Wait()
	c.settled()
	look := func(m *member) (bytes, reads int64) {
		t.Helper()
		bytes, reads = disk.bytes.Load(), disk.reads.Load()
		n := 0
		for d, err := range m.archive.Headers(context.Background(), anyone, query.Selection{StudyInstanceUIDs: []string{"1.2.3"}}) {
			if err != nil {
				t.Fatal(err)
			}
			if pixels := d.Header.Get(dicom.PixelData); pixels == nil || pixels.Bulk == nil || d.Header.String(dicom.SOPInstanceUID) != d.Instance.SOPInstanceUID {
				t.Fatal("not the header of the instance")
			}
			n++
		}
		if n != slices+long {
			t.Errorf("%d headers, want %d", n, slices+long)
		}
		return disk.bytes.Load() - bytes, disk.reads.Load() - reads
	}
	if bytes, reads := look(c.nodes[0]); reads != 0 {
		t.Errorf("where they were stored: %d bytes in %d reads, want none", bytes, reads)
	}
	const most = slices*(sliceBytes+16<<10) + long*chunk // a holder that is asked again reads the record again
	if bytes, _ := look(c.nodes[2]); bytes == 0 || bytes > most {
		t.Errorf("at a node that has nothing of them: %d bytes read, want %d at most", bytes, most)
	}
	read := disk.bytes.Load()
	for in, err := range c.nodes[1].archive.Instances(context.Background(), anyone, query.Selection{SOPInstanceUIDs: []string{fmt.Sprintf("1.2.3.0.%d", slices+long)}}) {
		if err != nil {
			t.Fatal(err)
		}
		if frames, err := c.nodes[1].archive.Frames(context.Background(), anyone, in); err != nil || frames == nil {
			t.Errorf("frames %v, %v", frames, err)
		}
	}
	if read = disk.bytes.Load() - read; read > chunk {
		t.Errorf("%d bytes read to say where the frames of an image are, want %d at most", read, chunk)
	}
	if bytes, reads := look(c.nodes[2]); reads != 0 {
		t.Errorf("there again: %d bytes in %d reads, want none", bytes, reads)
	}
	if err := c.nodes[0].archive.Sealer().SealNow(context.Background(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.nodes {
		if bytes, reads := look(m); bytes > slices*sliceBytes/20 || reads > 20 {
			t.Errorf("sealed, at %s: %d bytes in %d reads", m.place.Name, bytes, reads)
		}
	}
}
