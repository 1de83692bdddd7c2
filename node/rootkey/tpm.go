package rootkey

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"
	"github.com/google/go-tpm/tpm2/transport/linuxtpm"
	"github.com/google/go-tpm/tpm2/transport/linuxudstpm"

	"osteon/raft/vault"
)

const kindTPM = 'T'

// A tpm seals keys with a TPM 2.0. It stores nothing in the TPM. It binds no key to PCRs, because a
// firmware update would then lock the node out.
type tpm struct {
	path string
	busy chan struct{} // holds a token while an operation runs, so that a hung TPM blocks one goroutine
}

func (t *tpm) kind() byte     { return kindTPM }
func (t *tpm) String() string { return "TPM " + t.path }

func (t *tpm) lock(ctx context.Context, rand io.Reader) (*vault.Lock, error) {
	var key vault.Key
	if _, err := io.ReadFull(rand, key[:]); err != nil {
		return nil, err
	}
	label, err := t.use(ctx, func(p parent) ([]byte, error) { return p.seal(key) })
	if err != nil {
		return nil, err
	}
	return &vault.Lock{Label: label, Key: key}, nil
}

func (t *tpm) unlock(ctx context.Context, label []byte) (vault.Key, error) {
	public, private, err := parseTPMLabel(label)
	if err != nil {
		return vault.Key{}, err
	}
	key, err := t.use(ctx, func(p parent) ([]byte, error) { return p.unseal(public, private) })
	if err != nil {
		return vault.Key{}, err
	}
	if len(key) != len(vault.Key{}) {
		return vault.Key{}, errLabel
	}
	return vault.Key(key), nil
}

func parseTPMLabel(label []byte) (public, private []byte, err error) {
	if len(label) < 3 {
		return nil, nil, errLabel
	}
	length, rest := int(binary.LittleEndian.Uint16(label[1:])), label[3:]
	if length > len(rest) {
		return nil, nil, errLabel
	}
	return rest[:length], rest[length:], nil
}

// use runs op with the TPM's storage root key. The library cannot be interrupted, so use stops
// waiting for it instead.
func (t *tpm) use(ctx context.Context, op func(parent) ([]byte, error)) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, sourceTimeout, fmt.Errorf("no answer within %s; check the kernel's log", sourceTimeout))
	defer cancel()
	select {
	case t.busy <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	type result struct {
		bytes []byte
		err   error
	}
	done := make(chan result, 1)
	go func() { // ends when the TPM answers, at the latest with the process
		defer func() { <-t.busy }()
		bytes, err := t.withParent(op)
		done <- result{bytes, err}
	}()
	select {
	case r := <-done:
		return r.bytes, r.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (t *tpm) open() (transport.TPMCloser, error) {
	info, err := os.Stat(t.path)
	switch {
	case err != nil:
		return nil, err
	case info.Mode()&fs.ModeSocket != 0:
		return linuxudstpm.Open(t.path)
	case info.Mode()&fs.ModeCharDevice != 0:
		return linuxtpm.Open(t.path)
	}
	return nil, errors.New("it is neither a character device nor a socket")
}

func (t *tpm) withParent(op func(parent) ([]byte, error)) ([]byte, error) {
	conn, err := t.open()
	if err != nil {
		return nil, fmt.Errorf("%w; check that the TPM is turned on and that the node's user and service may open it", err)
	}
	defer conn.Close() // nothing is buffered
	made, err := tpm2.CreatePrimary{PrimaryHandle: tpm2.TPMRHOwner, InPublic: tpm2.New2B(tpm2.ECCSRKTemplate)}.Execute(conn)
	if err != nil {
		return nil, fmt.Errorf("derive the storage root key: %w; check that a TPM 2.0 answers there and has no owner password", err)
	}
	defer flush(conn, made.ObjectHandle)
	public, err := made.OutPublic.Contents()
	if err != nil {
		return nil, fmt.Errorf("read the storage root key: %w", err)
	}
	return op(parent{conn: conn, handle: made.ObjectHandle, name: made.Name, public: *public})
}

// flush frees one of the TPM's few object slots. If that fails, a later operation reports it.
func flush(conn transport.TPM, handle tpm2.TPMHandle) {
	_, _ = tpm2.FlushContext{FlushHandle: handle}.Execute(conn)
}

// A parent is the loaded storage root key.
type parent struct {
	conn   transport.TPM
	handle tpm2.TPMHandle
	name   tpm2.TPM2BName
	public tpm2.TPMTPublic
}

// session returns a salted session, so that the key does not cross the TPM's bus in plaintext.
func (p parent) session(encryption tpm2.AuthOption) tpm2.Session {
	return tpm2.HMAC(tpm2.TPMAlgSHA256, 16, encryption, tpm2.Salted(p.handle, p.public))
}

// seal returns the label from which only this TPM recovers key.
func (p parent) seal(key vault.Key) ([]byte, error) {
	made, err := tpm2.Create{
		ParentHandle: tpm2.AuthHandle{Handle: p.handle, Name: p.name, Auth: p.session(tpm2.AESEncryption(128, tpm2.EncryptIn))},
		InSensitive: tpm2.TPM2BSensitiveCreate{Sensitive: &tpm2.TPMSSensitiveCreate{
			Data: tpm2.NewTPMUSensitiveCreate(&tpm2.TPM2BSensitiveData{Buffer: key[:]}),
		}},
		InPublic: tpm2.New2B(tpm2.TPMTPublic{
			Type: tpm2.TPMAlgKeyedHash, NameAlg: tpm2.TPMAlgSHA256,
			// Without NoDA, repeated power cuts would count as guesses and lock the key.
			ObjectAttributes: tpm2.TPMAObject{FixedTPM: true, FixedParent: true, UserWithAuth: true, NoDA: true},
		}),
	}.Execute(p.conn)
	if err != nil {
		return nil, fmt.Errorf("seal a key: %w", err)
	}
	public := made.OutPublic.Bytes()
	return slices.Concat(binary.LittleEndian.AppendUint16([]byte{kindTPM}, uint16(len(public))), public, made.OutPrivate.Buffer), nil
}

func (p parent) unseal(public, private []byte) ([]byte, error) {
	loaded, err := tpm2.Load{
		ParentHandle: tpm2.NamedHandle{Handle: p.handle, Name: p.name},
		InPublic:     tpm2.BytesAs2B[tpm2.TPMTPublic](public), InPrivate: tpm2.TPM2BPrivate{Buffer: private},
	}.Execute(p.conn)
	if errors.Is(err, tpm2.TPMRCIntegrity) {
		return nil, errors.New("another TPM locked root.key, or this one was cleared; put the disk back into its machine, or replace the node (osteon node replace)")
	}
	if err != nil {
		return nil, fmt.Errorf("load the sealed key: %w", err)
	}
	defer flush(p.conn, loaded.ObjectHandle)
	opened, err := tpm2.Unseal{
		ItemHandle: tpm2.AuthHandle{Handle: loaded.ObjectHandle, Name: loaded.Name, Auth: p.session(tpm2.AESEncryption(128, tpm2.EncryptOut))},
	}.Execute(p.conn)
	if err != nil {
		return nil, fmt.Errorf("unseal the key: %w", err)
	}
	return opened.OutData.Buffer, nil
}
