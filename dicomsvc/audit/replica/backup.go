package replica

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"osteon/dicomsvc/audit"
)

const backupMagic = "OSTAUDB\x01"

// ErrBackup is returned for a backup of the audit log that is damaged, or of a later format.
var ErrBackup = errors.New("the audit log in the backup cannot be read")

// CatchUp signs this node's newest records and fetches those of all live nodes, as far as it can.
func (k *Keeper) CatchUp(ctx context.Context) {
	k.pullAll(ctx)
	if err := k.settle(ctx); err != nil { // a full disk can still be read
		k.cfg.Log.Warn("newest audit records not signed", "err", err)
	}
}

// Signed returns the number of signed entries in all logs. A backup is current while it stays the same.
func (k *Keeper) Signed() (entries int64) {
	for _, o := range k.shelf.offers() {
		entries += o.Size
	}
	return entries
}

// Sizes returns the number of signed entries of each log. Expired entries count too, so a size falls
// only if the store has lost entries. See also MendedSuffix.
func (k *Keeper) Sizes() map[string]int64 {
	sizes := map[string]int64{}
	for log := range k.shelf.all() {
		sizes[k.shelf.sizeName(log)] = k.shelf.size(log)
	}
	return sizes
}

// WriteBackup writes all signed entries with their checkpoints. The output names patients, so the
// caller must encrypt it before it reaches a disk.
func (k *Keeper) WriteBackup(ctx context.Context, w io.Writer) error {
	return k.WriteBackupSince(ctx, w, nil)
}

// WriteBackupSince is WriteBackup for the entries that follow an earlier result of Sizes.
func (k *Keeper) WriteBackupSince(ctx context.Context, w io.Writer, sizes map[string]int64) error {
	if err := k.start(); err != nil {
		return err
	}
	if _, err := io.WriteString(w, backupMagic); err != nil {
		return err
	}
	packed, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if err != nil {
		return err
	}
	var cas []byte
	for _, ca := range k.cfg.CAs() {
		cas = append(cas, ca.Raw...)
	}
	if err := writeFrame(packed, cas); err != nil {
		return err
	}
	for _, o := range k.shelf.offers() {
		if err := k.backUp(ctx, packed, o, sizes[k.shelf.sizeName(o.Log)]); err != nil {
			return fmt.Errorf("back up audit log %s: %w", o.Log, err)
		}
	}
	return packed.Close()
}

func (k *Keeper) backUp(ctx context.Context, w io.Writer, o offer, from int64) error {
	for from < min(o.Size, k.shelf.size(o.Log)) && ctx.Err() == nil {
		p, err := k.shelf.read(o.Log, from)
		if err != nil {
			return err
		}
		encoded, err := p.encode()
		if err != nil {
			return err
		}
		if err := writeFrame(w, encoded); err != nil {
			return err
		}
		from = p.seal.Size
	}
	return ctx.Err()
}

func writeFrame(w io.Writer, frame []byte) error {
	_, err := w.Write(append(binary.LittleEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	return err
}

// readFrame returns io.EOF only at the end of the last frame.
func readFrame(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.LittleEndian, &size); err != nil {
		return nil, err
	}
	if size > frameBytesMax {
		return nil, fmt.Errorf("a frame has %d bytes", size)
	}
	frame, err := io.ReadAll(io.LimitReader(r, int64(size)))
	if err == nil && len(frame) < int(size) {
		err = io.ErrUnexpectedEOF
	}
	return frame, err
}

// readBackup passes each piece of a backup to take, after checking its seal. It returns the CAs that
// signed the checkpoints, also with an error. Empty input is a backup without an audit log.
func readBackup(ctx context.Context, r io.Reader, take func(piece) error) ([]*x509.Certificate, error) {
	bad := func(err error) error { return fmt.Errorf("%w: %w", ErrBackup, err) }
	var magic [len(backupMagic)]byte
	switch _, err := io.ReadFull(r, magic[:]); {
	case errors.Is(err, io.EOF):
		return nil, nil
	case err != nil:
		return nil, bad(err)
	case string(magic[:]) != backupMagic:
		return nil, fmt.Errorf("%w: this release does not know its format", ErrBackup)
	}
	packed, err := gzip.NewReader(r)
	if err != nil {
		return nil, bad(err)
	}
	packed.Multistream(false)
	frames := bufio.NewReader(packed)
	frame, err := readFrame(frames)
	if err != nil {
		return nil, bad(err)
	}
	cas, err := x509.ParseCertificates(frame)
	if err != nil {
		return nil, bad(err)
	}
	for ctx.Err() == nil {
		frame, err := readFrame(frames)
		if errors.Is(err, io.EOF) {
			return cas, nil
		}
		var p piece
		if err == nil {
			p, err = decodePiece(frame)
		}
		if err == nil {
			err = p.seal.check(p.run.Log, cas)
		}
		if err != nil {
			return cas, bad(err)
		}
		if err := take(p); err != nil {
			return cas, err
		}
	}
	return cas, ctx.Err()
}

// Restore reads a backup into the store of a new ring's first node. It returns the number of entries,
// and the CAs that the new ring must trust for their checkpoints. The backup may lack entries that
// expired before the given time. Errors: ErrBackup and those of the store.
//
// Several backups may follow each other in r. Restore merges them, and stops at the first error.
// Only a log with two versions does not stop it: it keeps the first, and reports that at the end.
func Restore(ctx context.Context, store *audit.Store, r io.Reader, expiredBefore time.Time) (entries int64, cas []*x509.Certificate, err error) {
	to := newShelf(store)
	var forked error
	take := func(p piece) error {
		had := to.size(p.run.Log)
		err := to.add(p, expiredBefore.Add(clockSlack))
		if errors.Is(err, audit.ErrDiverged) || forked != nil && errors.Is(err, audit.ErrGap) {
			forked = cmp.Or(forked, fmt.Errorf("%w: %w", ErrBackup, err))
			return nil
		}
		if errors.Is(err, audit.ErrGap) {
			return fmt.Errorf("%w: %w", ErrBackup, err)
		}
		entries += min(int64(len(p.run.Entries)), to.size(p.run.Log)-had)
		return err
	}
	// From a bufio.Reader, gzip reads nothing past the end of its stream.
	for backups := bufio.NewReader(r); ; {
		signers, err := readBackup(ctx, backups, take)
		for _, ca := range signers {
			if !slices.ContainsFunc(cas, ca.Equal) {
				cas = append(cas, ca)
			}
		}
		if err != nil {
			return entries, cas, err
		}
		if _, err := backups.Peek(1); errors.Is(err, io.EOF) {
			return entries, cas, forked
		} else if err != nil {
			return entries, cas, fmt.Errorf("%w: %w", ErrBackup, err)
		}
	}
}
