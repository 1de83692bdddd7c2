package node

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/rescue"
	"osteon/raft/catalog"
)

// Key escrow: every node that keeps shards keeps the key table beside them, encrypted for recipients outside of the ring. Whoever
// finds any K nodes' disks and has an identity of a recipient can rescue what was sealed until some minutes before, and found a ring that decides
// as this one did.

const (
	settingEscrow = "ring/escrow" // recipients, one a line; empty: no escrow
	// EscrowFile is the name of the encrypted key table in a node's directory.
	EscrowFile = "keys.age"

	escrowLook  = 10 * time.Second
	escrowEvery = 30 * time.Second // a table is written at most that often, apart from the first for its recipients
	escrowShare = 20               // and a large one so rarely that it takes a twentieth of the time
	escrowAnew  = time.Hour        // what people decided changes a table too
	escrowMax   = 16 << 10
)

// Escrow is who can open the key tables that the nodes keep, and when this node wrote its own.
type Escrow struct {
	Recipients []string `json:"recipients"`
	File       string   `json:"file,omitempty"`
	// Written is zero while there is none.
	Written time.Time `json:"written"`
}

// escrowed is what the table on the disk stands for.
type escrowed struct {
	recipients string
	pack       uint32
	deletions  uint64
	at         time.Time
	rest       time.Duration // until the next one
}

// escrowLoop keeps this node's key table up to date.
func (n *Node) escrowLoop(ctx context.Context) {
	if n.id.Witness {
		return
	}
	var last escrowed
	for range ticks(ctx, escrowLook) {
		if !n.caughtUp.Load() {
			continue
		}
		if last.recipients != "" && !fileExists(n.env.FS, n.path(EscrowFile)) {
			last = escrowed{}
		}
		now, err := n.escrowDue(ctx, last)
		switch {
		case err != nil || now == last && (now.recipients == "" || n.env.Now().Sub(last.at) < escrowAnew):
		case now.recipients != "":
			now.at = n.env.Now()
			err = n.writeEscrow(ctx, strings.Fields(now.recipients))
			now.rest = max(escrowEvery, escrowShare*n.env.Now().Sub(now.at))
		case fileExists(n.env.FS, n.path(EscrowFile)):
			err = n.env.FS.Remove(n.path(EscrowFile))
		}
		if err == nil {
			last = now
			n.escrowFault.Store(nil)
		} else if ctx.Err() == nil {
			n.escrowFault.Store(&err)
			n.env.Log.Error("key table for escrow not written", "err", err)
		}
	}
}

// escrowDue returns what a table written now would stand for, and last itself while that is good enough.
func (n *Node) escrowDue(ctx context.Context, last escrowed) (now escrowed, err error) {
	value, err := n.cat.Setting(settingEscrow)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return last, err
	}
	now = escrowed{recipients: string(value), at: last.at, rest: last.rest}
	if now.pack, err = n.cat.LastPack(ctx); err != nil {
		return last, err
	}
	if now.deletions, err = n.cat.Deletions(ctx); err != nil {
		return last, err
	}
	if now.recipients == last.recipients && n.env.Now().Sub(last.at) < last.rest {
		return last, nil
	}
	return now, nil
}

func (n *Node) writeEscrow(ctx context.Context, recipients []string) error {
	n.escrowing.Lock()
	defer n.escrowing.Unlock()
	fs, path := n.env.FS, n.path(EscrowFile)
	f, err := fs.Create(path+".new", vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	locked, err := rescue.Lock(f, recipients, "")
	if err == nil {
		err = errors.Join(n.WriteKeyTable(ctx, locked), locked.Close())
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, fs.Remove(path+".new"))
	}
	if err := fs.Rename(path+".new", path); err != nil {
		return err
	}
	return syncDir(fs, n.cfg.Dir)
}

func (n *Node) escrow() (e Escrow, err error) {
	value, err := n.cat.Setting(settingEscrow)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return e, err
	}
	e.Recipients = append([]string{}, strings.Fields(string(value))...)
	if info, err := n.env.FS.Stat(n.path(EscrowFile)); err == nil && len(e.Recipients) > 0 {
		e.File, e.Written = n.path(EscrowFile), info.ModTime().UTC()
	}
	return e, nil
}
