package rootkey

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"osteon/raft/vault"
)

const (
	kindCommand = 'C'
	saltBytes   = 16
	checkBytes  = 8
)

var (
	errOtherKey = errors.New("it printed another key than the one that locks root.key; make it print that key, " +
		"or name the old command in root_key.previous.command")
	errLabel = errors.New("the lock of root.key is damaged; restore the file from a copy")
)

// A command is a program that prints a key. It runs without a shell and without standard input.
type command struct{ argv []string }

func (c *command) kind() byte     { return kindCommand }
func (c *command) String() string { return "key command " + c.argv[0] }

func (c *command) lock(ctx context.Context, rand io.Reader) (*vault.Lock, error) {
	salt := make([]byte, saltBytes)
	if _, err := io.ReadFull(rand, salt); err != nil {
		return nil, err
	}
	return c.derive(ctx, salt)
}

func (c *command) unlock(ctx context.Context, label []byte) (vault.Key, error) {
	if len(label) != 1+saltBytes+checkBytes {
		return vault.Key{}, errLabel
	}
	lock, err := c.derive(ctx, label[1:1+saltBytes])
	if err != nil {
		return vault.Key{}, err
	}
	if !bytes.Equal(lock.Label, label) {
		return vault.Key{}, errOtherKey
	}
	return lock.Key, nil
}

func (c *command) derive(ctx context.Context, salt []byte) (*vault.Lock, error) {
	secret, err := c.run(ctx)
	if err != nil {
		return nil, err
	}
	var lock vault.Lock
	derived, err := hkdf.Key(sha256.New, secret, salt, "osteon root key lock 1", len(lock.Key)+checkBytes)
	if err != nil {
		return nil, err
	}
	check := derived[copy(lock.Key[:], derived):]
	lock.Label = slices.Concat([]byte{kindCommand}, salt, check)
	return &lock, nil
}

// run returns the program's output. Text loses the white space around it; other bytes stay as they
// are. No error quotes the output.
func (c *command) run(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	out, complaint := &head{limit: keyBytesMax + 1}, &head{limit: complaintBytesMax}
	cmd := exec.CommandContext(ctx, c.argv[0], c.argv[1:]...)
	cmd.Stdout, cmd.Stderr = out, complaint
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that a script's children end with it
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 2 * time.Second // for an agent that the program leaves running with its pipes
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return nil, fmt.Errorf("it did not end within %s; check the service that it calls", sourceTimeout)
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.As(err, &exit):
		return nil, fmt.Errorf("%w, with the message %q; run it as the node's user and remove the cause", err, strings.TrimSpace(string(complaint.bytes)))
	default:
		return nil, fmt.Errorf("%w; the setting is a list of a program and its arguments, and no shell reads it", err)
	}
	secret := out.bytes
	if len(secret) > keyBytesMax {
		return nil, fmt.Errorf("it printed more than %d bytes; it must print only the key", keyBytesMax)
	}
	if utf8.Valid(secret) {
		secret = bytes.Trim(secret, " \t\r\n")
	}
	if len(secret) < keyBytesMin {
		return nil, fmt.Errorf("it printed %d bytes; it must print a random key of at least %d, such as one from openssl rand -hex 32", len(secret), keyBytesMin)
	}
	return secret, nil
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
