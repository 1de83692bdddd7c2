package rootkey

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"

	"osteon/node/internal/program"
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
	secret, err := program.Output(ctx, c.argv, keyBytesMax+1, sourceTimeout)
	if err != nil {
		return nil, err
	}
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
