// Package program runs a program that the node's configuration file names and that prints a secret.
// Never pass it arguments from a request or from the catalog.
package program

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// complaintBytesMax is how much of a program's standard error is kept.
const complaintBytesMax = 400

// A Failure means that the program ran and did not succeed.
type Failure struct {
	Exit *exec.ExitError
	// Complaint is the start of the program's standard error.
	Complaint string
}

func (f *Failure) Unwrap() error { return f.Exit }
func (f *Failure) Error() string {
	return fmt.Sprintf("%v, with the message %q; run it as the node's user and remove the cause",
		f.Exit, f.Complaint)
}

// Output runs argv without a shell and without standard input. It returns up to bytesMax bytes of
// the standard output, which no error quotes.
func Output(ctx context.Context, argv []string, bytesMax int, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out, complaint := &head{limit: bytesMax}, &head{limit: complaintBytesMax}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = out, complaint
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that a script's children end with it
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 2 * time.Second // for an agent that the program leaves running with its pipes
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return out.bytes, nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return nil, fmt.Errorf("it did not end within %s; check the service that it calls", timeout)
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.As(err, &exit):
		return nil, &Failure{exit, strings.TrimSpace(string(complaint.bytes))}
	}
	return nil, fmt.Errorf("%w; the setting is a list of a program and its arguments, and no shell reads it", err)
}

// head keeps the first bytes that are written to it, and drops the rest.
type head struct {
	limit int
	bytes []byte
}

func (h *head) Write(p []byte) (int, error) {
	h.bytes = append(h.bytes, p[:min(len(p), h.limit-len(h.bytes))]...)
	return len(p), nil
}
