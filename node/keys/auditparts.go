package keys

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/node/statefile"
	"osteon/raft/catalog"
)

// A large AuditFile is rewritten only as often as rewriteRate allows. In between, new records go into
// parts, which have the same format and are read after it.
const (
	auditPartsDir   = "audit.more"
	auditChainFile  = auditPartsDir + "/chain"
	auditChainMagic = "OSTAUDC\x01"
	// auditPartEvery is the time between two parts. The continuous backup covers that time.
	auditPartEvery = time.Hour
	// auditPartsMax bounds the files that a restore holds open. AuditFile is then written anew, which
	// also drops the expired records.
	auditPartsMax = 720
)

// An auditChain describes AuditFile and its parts.
type auditChain struct {
	Recipients []string `json:"recipients"`
	// Files has the size of each file, AuditFile first.
	Files []int64 `json:"files"`
	// Sizes has the number of entries of each log that the files surely hold.
	Sizes map[string]int64 `json:"sizes"`
}

func auditPartName(n int) string {
	if n == 0 {
		return AuditFile
	}
	return fmt.Sprintf("%s/%06d.age", auditPartsDir, n)
}

// isLarge reports whether a backup file is too large to follow every change.
func (k *Keeper) isLarge(name string) bool {
	info, err := k.env.FS.Stat(k.m.Path(name))
	return err == nil && info.Size() >= k.largeBytes && k.cat.Reached(catalog.EditionBackup)
}

// readAuditChain returns the chain in a directory, or nil unless all its files are there.
func readAuditChain(fs vfs.FS, dir string) *auditChain {
	var chain auditChain
	raw, err := statefile.Read(fs, fs.PathJoin(dir, auditChainFile), auditSizesBytesMax)
	body, ok := statefile.Unsummed(auditChainMagic, raw)
	if err != nil || !ok || json.Unmarshal(body, &chain) != nil {
		return nil
	}
	for n, size := range chain.Files {
		if info, err := fs.Stat(fs.PathJoin(dir, auditPartName(n))); err != nil || info.Size() != size {
			return nil
		}
	}
	return &chain
}

// openAuditChain returns the chain, or nil unless it is whole and a part for these recipients fits.
func (k *Keeper) openAuditChain(recipients []string) *auditChain {
	chain := readAuditChain(k.env.FS, k.m.Dir())
	if chain == nil || k.cfg.WriteAuditSince == nil {
		return nil
	}
	if !slices.Equal(chain.Recipients, recipients) || len(chain.Files) > auditPartsMax {
		return nil
	}
	// The off-ring copy and many scripts take only AuditFile, so it must not stay behind.
	info, err := k.env.FS.Stat(k.m.Path(AuditFile))
	if err != nil || k.env.Now().Sub(info.ModTime()).Abs() >= max(auditPartEvery, rewritePause(info.Size())) {
		return nil
	}
	return chain
}

// writeAuditPart backs up the entries that the chain lacks.
func (k *Keeper) writeAuditPart(ctx context.Context, chain *auditChain, sizes map[string]int64) error {
	if maps.Equal(chain.Sizes, sizes) {
		return nil
	}
	write := func(ctx context.Context, w io.Writer) error { return k.cfg.WriteAuditSince(ctx, w, chain.Sizes) }
	if err := k.writeLocked(ctx, auditPartName(len(chain.Files)), chain.Recipients, write); err != nil {
		return err
	}
	return k.extendAuditChain(chain, sizes)
}

// beginAuditChain removes the parts that a new AuditFile has replaced.
func (k *Keeper) beginAuditChain(recipients []string, sizes map[string]int64) error {
	fs, dir := k.env.FS, k.m.Path(auditPartsDir)
	if statefile.Exists(fs, dir) {
		if err := fs.RemoveAll(dir); err != nil {
			return err
		}
	}
	if !k.isLarge(AuditFile) || k.cfg.WriteAuditSince == nil {
		return nil
	}
	if err := errors.Join(fs.MkdirAll(dir, 0o700), statefile.SyncDir(fs, k.m.Dir())); err != nil {
		return err
	}
	return k.extendAuditChain(&auditChain{Recipients: recipients}, sizes)
}

// extendAuditChain records the file that was just written. After a crash, that file is written again.
func (k *Keeper) extendAuditChain(chain *auditChain, sizes map[string]int64) error {
	info, err := k.env.FS.Stat(k.m.Path(auditPartName(len(chain.Files))))
	if err != nil {
		return err
	}
	body, err := json.Marshal(auditChain{chain.Recipients, append(chain.Files, info.Size()), sizes})
	if err != nil {
		return err
	}
	return statefile.Write(k.env.FS, k.m.Path(auditChainFile), statefile.Summed(auditChainMagic, body))
}
