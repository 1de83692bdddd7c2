package term

import (
	"io"
	"os"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
)

// NewCounter is NewProgress for work whose total is unknown. It shows only the count.
func NewCounter(w io.Writer, what string) *Progress {
	f, ok := w.(*os.File)
	if !ok || !isTerminal(f) {
		return &Progress{}
	}
	p := &Progress{container: mpb.New(mpb.WithOutput(f), mpb.WithRefreshRate(progressRefresh))}
	p.bar = p.container.New(0, mpb.NopStyle(), mpb.PrependDecorators(decor.Name("   "+what+" "), decor.CurrentNoUnit("%d")))
	return p
}
