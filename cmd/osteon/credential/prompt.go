package credential

import (
	"context"
	"fmt"
	"io"
	"os"

	"golang.org/x/term"
)

// OnTerminal reports whether standard input is a terminal.
func OnTerminal() bool { return term.IsTerminal(int(os.Stdin.Fd())) }

// Ask writes a question to w and reads one line from the terminal. A secret answer is not shown.
func Ask(ctx context.Context, w io.Writer, question string, secret bool) (string, error) {
	fd := int(os.Stdin.Fd())
	before, err := term.MakeRaw(fd)
	if err != nil {
		return "", fmt.Errorf("read from the terminal: %w", err)
	}
	defer term.Restore(fd, before)
	type result struct {
		line string
		err  error
	}
	answered := make(chan result, 1)
	go func() { // after ctx ends, it lives until the process exits
		var r result
		terminal := term.NewTerminal(struct {
			io.Reader
			io.Writer
		}{os.Stdin, w}, question)
		if secret {
			r.line, r.err = terminal.ReadPassword(question)
		} else {
			r.line, r.err = terminal.ReadLine()
		}
		answered <- r
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case r := <-answered:
		if r.err == io.EOF { // Ctrl-C or Ctrl-D
			return "", context.Canceled
		}
		return r.line, r.err
	}
}
