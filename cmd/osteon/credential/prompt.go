package credential

import (
	"context"
	"fmt"
	"io"
	"os"

	"golang.org/x/term"

	"osteon/node/config"
	"osteon/node/people"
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

// Complete fills in what a sign-in lacks: the password from passwordFile, and the rest from the
// terminal. It asks for a one-time code only if it also asks for the password.
func Complete(ctx context.Context, w io.Writer, c people.Credentials, passwordFile string) (_ people.Credentials, err error) {
	if (c.User == "" || passwordFile == "") && !OnTerminal() {
		return c, fmt.Errorf("%w: there is no terminal on which to ask: give --user and --password-file, or --provider", config.ErrUsage)
	}
	if c.User == "" {
		if c.User, err = Ask(ctx, w, "User: ", false); err != nil {
			return c, err
		}
	}
	if passwordFile != "" {
		c.Password, err = ReadPassword(passwordFile)
		WarnOfSpaces(w, passwordFile, c.Password)
		return c, err
	}
	if c.Password, err = Ask(ctx, w, "Password: ", true); err == nil && c.Code == "" {
		c.Code, err = Ask(ctx, w, "One-time code (press Enter if you have none): ", false)
	}
	return c, err
}
