package term

import (
	"io"
	"os"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
	"golang.org/x/term"
)

// Progress shows how far a long step is: a bar on a terminal, nothing elsewhere, where the plain lines of
// the steps themselves are enough.
type Progress struct {
	container *mpb.Progress
	bar       *mpb.Bar
}

const progressRefresh = 100 * time.Millisecond

// NewProgress begins a bar of total steps on w. The caller ends it with done.
func NewProgress(w io.Writer, what string, total int) *Progress {
	f, ok := w.(*os.File)
	if !ok || !isTerminal(f) {
		return &Progress{}
	}
	p := &Progress{container: mpb.New(mpb.WithOutput(f), mpb.WithWidth(48), mpb.WithRefreshRate(progressRefresh))}
	p.bar = p.container.New(int64(total), mpb.BarStyle(), mpb.BarRemoveOnComplete(),
		mpb.PrependDecorators(decor.Name("   "+what+" ")), mpb.AppendDecorators(decor.CountersNoUnit("%d of %d")))
	return p
}

// Shown reports whether a bar is on the terminal now.
func (p *Progress) Shown() bool { return p.bar != nil }

// Step says that one more is done.
func (p *Progress) Step() {
	if p.bar != nil {
		p.bar.Increment()
	}
}

// At says how many are done.
func (p *Progress) At(done int) {
	if p.bar != nil {
		p.bar.SetCurrent(int64(done))
	}
}

// Done takes the bar away, complete or not; a second call does nothing.
func (p *Progress) Done() {
	if p.bar == nil {
		return
	}
	p.bar.Abort(true)
	p.container.Wait()
	p.bar = nil
}

func isTerminal(f *os.File) bool {
	return term.IsTerminal(int(f.Fd()))
}
