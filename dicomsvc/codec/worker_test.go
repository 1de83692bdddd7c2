//go:build full

package codec_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/codec"
	"osteon/dicomsvc/codec/codectest"
)

// open returns workers of the real program.
func open(t testing.TB) *codec.Workers {
	t.Helper()
	w, err := codec.Open(t.Context(), codec.Config{Path: codectest.Program(t)})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// raster makes samples that look a little like an image: a slope with noise.
func raster(columns, rows, components, bits int, signed bool) *codec.Raster {
	r := &codec.Raster{Shape: codec.Shape{Columns: columns, Rows: rows, Components: components}, Bits: bits, Signed: signed}
	noise := rand.New(rand.NewPCG(1, uint64(bits)))
	for y := range rows {
		for x := range columns {
			for c := range components {
				v := (x*y*(c+1)/3 + noise.IntN(5)) & (1<<bits - 1)
				if signed {
					v -= 1 << (bits - 1)
				}
				switch r.Width() {
				case 1:
					r.Samples = append(r.Samples, byte(v))
				case 2:
					r.Samples = binary.LittleEndian.AppendUint16(r.Samples, uint16(v))
				}
			}
		}
	}
	return r
}

// TestEncodedFramesDecodeToTheSame: what the workers encode, in either syntax, they decode to the same samples.
func TestEncodedFramesDecodeToTheSame(t *testing.T) {
	w := open(t)
	if !w.EncodesHTJ2K() {
		t.Error("osteon-codec was built without OpenJPH: make deps installs it")
	}
	for _, r := range []*codec.Raster{
		raster(64, 48, 1, 8, false), raster(61, 47, 1, 12, false), raster(200, 100, 1, 16, false), raster(33, 65, 1, 16, true), raster(40, 40, 1, 12, true),
		raster(50, 30, 3, 8, false), raster(1, 1, 1, 8, false), raster(3, 500, 1, 10, false), raster(20, 20, 1, 1, false), raster(500, 2, 3, 16, false),
	} {
		for name, encode := range map[string]func(context.Context, *codec.Raster, bool) ([]byte, error){"J2K": w.EncodeJ2K, "HTJ2K": w.EncodeHTJ2K} {
			b, err := encode(t.Context(), r, r.Components == 3)
			if err != nil {
				t.Errorf("%s %+v %d bits: %v", name, r.Shape, r.Bits, err)
				continue
			}
			got, err := w.Decode(t.Context(), r.Shape, b)
			if err != nil {
				t.Errorf("%s %+v %d bits: decode: %v", name, r.Shape, r.Bits, err)
				continue
			}
			if got.Bits != r.Bits || got.Signed != r.Signed || !bytes.Equal(got.Samples, r.Samples) {
				t.Errorf("%s %+v %d bits, signed %v: other samples came back: %d bits, signed %v", name, r.Shape, r.Bits, r.Signed, got.Bits, got.Signed)
			}
		}
	}
}

// TestHostileStreams: cut, changed and lying codestreams fail one frame each; the next one decodes.
// Row B13, B17.
func TestHostileStreams(t *testing.T) {
	w := open(t)
	r := raster(64, 64, 1, 12, false)
	good, err := w.EncodeJ2K(t.Context(), r, false)
	if err != nil {
		t.Fatal(err)
	}
	patched := func(at int, v uint32) []byte {
		b := bytes.Clone(good)
		binary.BigEndian.PutUint32(b[at:], v)
		return b
	}
	giant := patched(8, 16000) // Xsiz and Ysiz of SIZ, then the tile (ISO 15444-1 §A.5.1)
	for _, at := range []int{12, 24, 28} {
		binary.BigEndian.PutUint32(giant[at:], 16000)
	}
	manyTiles := patched(24, 1)
	binary.BigEndian.PutUint32(manyTiles[28:], 1)
	type hostile struct {
		name  string
		shape codec.Shape
		data  []byte
	}
	cases := []hostile{
		{"empty", r.Shape, nil}, {"no stream", r.Shape, []byte("nothing of the kind")}, {"cut in the header", r.Shape, good[:60]},
		{"another size than the data set", codec.Shape{Columns: 65, Rows: 64, Components: 1}, good},
		{"a giant of few bytes", codec.Shape{Columns: 16000, Rows: 16000, Components: 1}, giant}, {"a tile for each pixel", r.Shape, manyTiles},
	}
	noise := rand.New(rand.NewPCG(3, 4))
	for i := range 40 {
		b := bytes.Clone(good)
		for range 1 + i%4 {
			b[noise.IntN(len(b))] ^= 1 << noise.IntN(8)
		}
		cases = append(cases, hostile{fmt.Sprintf("flipped %d", i), r.Shape, b})
	}
	for _, c := range cases {
		_, err := w.Decode(t.Context(), c.shape, c.data)
		if err != nil && !errors.Is(err, codec.ErrMalformed) && !errors.Is(err, codec.ErrUnsupported) && !errors.Is(err, codec.ErrTooLarge) {
			t.Errorf("%s: an error of no kind: %v", c.name, err)
		}
		if err == nil && !strings.HasPrefix(c.name, "flipped") && !strings.HasPrefix(c.name, "a giant") {
			t.Errorf("%s: decoded", c.name)
		}
	}
	if got, err := w.Decode(t.Context(), r.Shape, good); err != nil || !bytes.Equal(got.Samples, r.Samples) {
		t.Errorf("the next good frame: %v", err)
	}
	t.Logf("%d workers ended over their frames", w.Stats().Failed.Load())
}

// TestFence looks at a worker that waits for the bytes of a frame: it has given up everything else by then.
func TestFence(t *testing.T) {
	cmd := exec.Command(codectest.Program(t))
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		cmd.Process.Kill()
		cmd.Wait()
	}()
	if _, err := in.Write(codec.DecodeHead(codec.Shape{Columns: 512, Rows: 512, Components: 1}, 1000)); err != nil {
		t.Fatal(err)
	}
	proc := fmt.Sprintf("/proc/%d/", cmd.Process.Pid)
	read := func(name string) string {
		b, err := os.ReadFile(proc + name)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(strings.Fields(string(b)), " ")
	}
	for until := time.Now().Add(20 * time.Second); !strings.Contains(read("status"), "Seccomp: 2") && time.Now().Before(until); {
		time.Sleep(time.Millisecond)
	}
	status, limits := read("status"), read("limits")
	for _, want := range []string{"NoNewPrivs: 1", "Seccomp: 2"} {
		if !strings.Contains(status, want) {
			t.Errorf("status lacks %q", want)
		}
	}
	for _, want := range []string{"Max open files 0 0", "Max core file size 0 0", "Max file size 0 0"} {
		if !strings.Contains(limits, want) {
			t.Errorf("limits lack %q: %s", want, limits)
		}
	}
	if strings.Contains(limits, "Max address space unlimited") {
		t.Error("its memory is not bounded")
	}
}

// FuzzWorker has the real program decode any bytes as a small frame: it answers or ends, and never answers with a frame of another size.
func FuzzWorker(f *testing.F) {
	w := open(f)
	for _, r := range []*codec.Raster{raster(8, 8, 1, 12, true), raster(9, 7, 3, 8, false)} {
		for _, encode := range []func(context.Context, *codec.Raster, bool) ([]byte, error){w.EncodeJ2K, w.EncodeHTJ2K} {
			b, err := encode(f.Context(), r, false)
			if err != nil {
				f.Fatal(err)
			}
			f.Add(uint8(r.Columns), uint8(r.Rows), uint8(r.Components), b)
		}
	}
	f.Fuzz(func(t *testing.T, columns, rows, components uint8, data []byte) {
		shape := codec.Shape{Columns: int(columns%64) + 1, Rows: int(rows%64) + 1, Components: int(components%4) + 1}
		got, err := w.Decode(t.Context(), shape, data)
		switch {
		case errors.Is(err, codec.ErrNoWorker) || errors.Is(err, io.EOF):
			t.Fatalf("an error of no kind: %v", err)
		case err == nil && (got.Shape != shape || len(got.Samples) != shape.Columns*shape.Rows*shape.Components*got.Width()):
			t.Fatalf("%+v with %d bytes for %+v", got.Shape, len(got.Samples), shape)
		}
	})
}
