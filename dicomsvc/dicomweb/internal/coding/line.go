// Package coding compresses HTTP answers for the clients whose line is slower than the compressor.
//
// A [Line] learns that from the answers themselves, so it works behind any proxy. Answers begin
// compressed. If the compressor turns out to take most of the time, the Line tries some megabytes
// without it. A client that takes those at [FastRate] gets plain answers until it slows down.
package coding

import (
	"crypto/sha256"
	"strings"
	"sync"
	"time"
)

const (
	// FastRate is the bytes a second from which compression gains nothing. One core compresses about
	// one and a half times as much.
	FastRate = 50_000_000

	// A verdict takes packedWindow bytes on the line with compression, and plainWindow without.
	packedWindow, plainWindow = 2 << 20, 8 << 20
	// trialWindows must be fast in a row. The first fills the socket buffers, which take any bytes at once.
	trialWindows = 2
	// fastWindows is how many slow windows in a row end plain answers. A pause makes one window slow.
	fastWindows = 3
	// restBytes pass between a trial that failed and the next one.
	restBytes = 128 << 20
	// idle is a pause that begins a new window of compressed bytes.
	idle = time.Second
)

// linesMax bounds the clients that Lines remembers.
const linesMax = 4096

// Lines remembers the Line of each recent client. The zero value is ready, and it is safe for
// concurrent use.
type Lines struct {
	mu sync.Mutex

	byClient map[[sha256.Size]byte]*Line
}

// Of returns the Line of the client that the words describe. When there are too many clients, all
// of them are learnt anew.
func (ls *Lines) Of(words ...string) *Line {
	key := sha256.Sum256([]byte(strings.Join(words, "\n")))
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.byClient[key] == nil {
		if ls.byClient == nil || len(ls.byClient) >= linesMax {
			ls.byClient = map[[sha256.Size]byte]*Line{}
		}
		ls.byClient[key] = new(Line)
	}
	return ls.byClient[key]
}

// A Line is the way to one client. The zero value is ready, and it is safe for concurrent use.
type Line struct {
	mu sync.Mutex

	trialFor int   // fast windows that a trial still needs
	fastFor  int   // slow windows that are still forgiven
	rest     int64 // bytes until the next trial

	// The current window.
	began, last time.Time
	bytes       int64
	packing     time.Duration
}

// IsFast reports whether the client has proved to be fast.
func (l *Line) IsFast() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.fastFor > 0
}

// packs reports whether the next bytes are to be compressed.
func (l *Line) packs(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.trialFor > 0 && now.Sub(l.began).Abs() > timeFor(plainWindow) {
		if l.trialFor = 0; now.Sub(l.last).Abs() < idle { // a pause says nothing of the line
			l.rest = restBytes
		}
		l.begin(now)
	}
	return l.trialFor == 0 && l.fastFor == 0
}

// note counts bytes that the client has taken by now, and the time that their compression took.
func (l *Line) note(bytes int, packing time.Duration, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isPlain := l.trialFor > 0 || l.fastFor > 0
	if !isPlain && now.Sub(l.last).Abs() > idle {
		l.begin(now.Add(-packing))
	}
	l.last, l.bytes, l.packing = now, l.bytes+int64(bytes), l.packing+packing
	l.rest = max(0, l.rest-int64(bytes))
	switch took := now.Sub(l.began).Abs(); {
	case l.bytes < packedWindow, isPlain && l.bytes < plainWindow:
		return
	case !isPlain:
		if l.rest == 0 && 2*l.packing > took {
			l.trialFor = trialWindows
		}
	case took <= timeFor(l.bytes):
		if l.trialFor = max(0, l.trialFor-1); l.trialFor == 0 {
			l.fastFor = fastWindows
		}
	case l.fastFor > 0:
		l.fastFor--
	default:
		return // packs ends the trial
	}
	l.begin(now)
}

func (l *Line) begin(now time.Time) { l.began, l.bytes, l.packing = now, 0, 0 }

func timeFor(bytes int64) time.Duration { return time.Duration(bytes) * time.Second / FastRate }
