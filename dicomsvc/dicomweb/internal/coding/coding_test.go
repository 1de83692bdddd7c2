package coding

import (
	"bytes"
	"compress/gzip"
	"io"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
)

// samples returns bytes that compress to about a half.
func samples(seed uint64, n int) []byte {
	rng, b := rand.New(rand.NewPCG(seed, 67)), make([]byte, n)
	for i := range b {
		b[i] = byte(rng.IntN(12))
	}
	return b
}

// unpack accepts one gzip member only, as browsers do.
func unpack(coding string, b []byte) ([]byte, error) {
	switch coding {
	case Gzip:
		z, err := gzip.NewReader(bytes.NewReader(b))
		if err != nil {
			return nil, err
		}
		z.Multistream(false)
		return io.ReadAll(z)
	case Zstd:
		z, err := zstd.NewReader(nil)
		if err != nil {
			return nil, err
		}
		defer z.Close()
		return z.DecodeAll(b, nil)
	}
	return b, nil
}

func TestAnswersComeBackWhateverTheLineDoes(t *testing.T) {
	for seed := range uint64(60) {
		rng, coding := rand.New(rand.NewPCG(seed, 1)), []string{Gzip, Gzip, Zstd, Plain}[seed%4]
		var out bytes.Buffer
		var line Line
		w := NewWriter(&out, coding, &line, func() time.Time { return time.Time{} }, func() {})
		want := bytes.Repeat(samples(seed, 1+rng.IntN(30_000)), 1+rng.IntN(20)) // later bytes refer to earlier ones
		for left := want; len(left) > 0; {
			n := min(len(left), []int{0, 1, 700, pieceBytes, pieceBytes + 1, 150_000}[rng.IntN(6)])
			line.fastFor = rng.IntN(2)
			if _, err := w.Write(left[:n]); err != nil || rng.IntN(4) == 0 && w.Flush() != nil {
				t.Fatal(seed, err)
			}
			left = left[n:]
		}
		if _, err := unpack(coding, out.Bytes()); coding != Plain && out.Len() > 0 && err == nil {
			t.Errorf("seed %d: an answer without its end counts as whole", seed)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if got, err := unpack(coding, out.Bytes()); err != nil || !bytes.Equal(got, want) {
			t.Errorf("seed %d, %q: got %d bytes, %v; want %d", seed, coding, len(got), err, len(want))
		}
	}
}

// A client is a line in virtual time, behind a buffer that takes its first bytes at once.
type client struct {
	Line
	rate, buffer int64 // bytes a second, and bytes
	now, drained time.Time
}

const packRate = 80_000_000

// fetch sends pieces as a Writer does, and returns the time and the bytes on the line.
func (c *client) fetch(bytes int) (took time.Duration, sent int) {
	began := c.now
	for ; bytes > 0; bytes -= pieceBytes {
		n, packing := pieceBytes, time.Duration(0)
		if c.packs(c.now) {
			n, packing = n*2/5, pieceBytes*time.Second/packRate
		}
		if c.now = c.now.Add(packing); c.drained.Before(c.now) {
			c.drained = c.now
		}
		c.drained = c.drained.Add(time.Duration(n) * time.Second / time.Duration(c.rate))
		if fits := c.drained.Add(-time.Duration(c.buffer) * time.Second / time.Duration(c.rate)); fits.After(c.now) {
			c.now = fits
		}
		c.note(n, packing, c.now)
		sent += n
	}
	c.now = c.drained
	return c.now.Sub(began), sent
}

func TestEachLineGetsTheFasterWay(t *testing.T) {
	const study = 200 << 20
	for _, mbit := range []int64{5, 20, 100, 300, 1000, 10_000} {
		for _, buffer := range []int64{64 << 10, 4 << 20} {
			c := client{rate: mbit * 1e6 / 8, buffer: buffer, now: time.Unix(1e9, 0)}
			plain := study * time.Second / time.Duration(c.rate)
			best := min(plain, max(plain*2/5, study*time.Second/packRate))
			if took, _ := c.fetch(study); took > best*115/100+70*time.Millisecond {
				t.Errorf("%d Mbit/s behind %d bytes: took %s, and the faster way takes %s", mbit, buffer, took, best)
			}
			c.now = c.now.Add(time.Hour)
			if took, _ := c.fetch(study); took > best*115/100 || mbit >= 1000 && took > plain*101/100 {
				t.Errorf("%d Mbit/s behind %d bytes, later: took %s, and the faster way takes %s", mbit, buffer, took, best)
			}
		}
	}
}

func TestAFastClientThatSlowsDownGetsCompressionAgain(t *testing.T) {
	c := client{rate: 1e9, now: time.Unix(1e9, 0)}
	if c.fetch(20 << 20); c.Choose(true, true, true, c.now) != Plain {
		t.Fatal("a fast client gets compression")
	}
	c.rate = 2e6
	if c.fetch((fastWindows + 1) * plainWindow); c.Choose(true, true, true, c.now) != Zstd || c.Choose(true, true, false, c.now) != Gzip {
		t.Error("a slow client gets no compression")
	}
}

func TestLinesAreBounded(t *testing.T) {
	var lines Lines
	if first := lines.Of("a", "b"); first != lines.Of("a", "b") || first == lines.Of("ab", "") {
		t.Error("clients are not told apart")
	}
	for i := range 3 * linesMax {
		lines.Of(strconv.Itoa(i))
	}
	if len(lines.byClient) > linesMax {
		t.Errorf("%d clients are remembered", len(lines.byClient))
	}
}
