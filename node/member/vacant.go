package member

import (
	"errors"
	"fmt"
	"strings"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/internal/backup"
	"osteon/node/statefile"
	"osteon/raft/vault"
)

// Init and join fill a directory in many steps. The file DIR/unfinished is there, durably, from before the
// first of them until after the last: a directory that has it was left by a crash or an open outcome, and the command can be
// given again; the mark of a join tells who the ring may take the node for. Without it the directory is vacant or whole.

// AuditDir is the directory of the audit store in a node's directory.
const AuditDir = "audit"

// parts are the entries of a node's directory apart from its root key.
var parts = []string{"node", "vault", "link.key", "catalog", "raft", "local", "journal", "shards", AuditDir}

// leftovers are what a crash may leave beside them.
var leftovers = []string{"node.tmp", "link.key.tmp", "root.key.new", "unfinished.tmp"}

const unfinishedBytesMax = 128

// joinMark is what a join writes into DIR/unfinished: the IDs under which the ring may have listed the node.
type joinMark struct {
	node place.NodeID
	disk place.DiskID
}

func (m joinMark) String() string { return fmt.Sprintf("join %s %s", m.node, m.disk) }

// interruptedJoin returns the mark of a join that was interrupted in the directory.
func interruptedJoin(cfg config.Config, env config.Env) (m joinMark, ok bool) {
	b, err := statefile.Read(env.FS, unfinishedPath(cfg, env), unfinishedBytesMax)
	if err != nil {
		return joinMark{}, false
	}
	words := strings.Fields(string(b))
	if len(words) != 3 || words[0] != "join" || m.node.UnmarshalText([]byte(words[1])) != nil || m.disk.UnmarshalText([]byte(words[2])) != nil {
		return joinMark{}, false
	}
	return m, true
}

func unfinishedPath(cfg config.Config, env config.Env) string {
	return env.FS.PathJoin(cfg.Dir, "unfinished")
}

// beginDir makes the directory, refuses one that holds a node or remains of one, clears what an interrupted
// init or join left, and marks it as unfinished: "init" or a joinMark.
func beginDir(cfg config.Config, env config.Env, mark string) error {
	if err := vault.MakeDir(env.FS, cfg.Dir); err != nil {
		return fmt.Errorf("make %s: %w", cfg.Dir, err)
	}
	if err := CheckVacant(cfg, env); err != nil {
		return err
	}
	if statefile.Exists(env.FS, unfinishedPath(cfg, env)) {
		if err := clearParts(cfg, env); err != nil {
			return fmt.Errorf("remove the files of an interrupted attempt: %w", err)
		}
	}
	if err := statefile.Write(env.FS, unfinishedPath(cfg, env), []byte(mark)); err != nil {
		return fmt.Errorf("mark %s as unfinished: %w", cfg.Dir, err)
	}
	return nil
}

// CheckVacant refuses a directory that holds a node, its remains or an interrupted restore. It
// accepts what an interrupted init or join has left, and changes nothing.
func CheckVacant(cfg config.Config, env config.Env) error {
	env = env.Filled()
	if statefile.Exists(env.FS, env.FS.PathJoin(cfg.Dir, reclaimingFile)) {
		return CheckFinished(cfg, env)
	}
	if statefile.Exists(env.FS, unfinishedPath(cfg, env)) {
		return nil
	}
	for _, name := range parts {
		if path := env.FS.PathJoin(cfg.Dir, name); statefile.Exists(env.FS, path) {
			return fmt.Errorf("%w: %s", ErrNodeExists, occupant(cfg, env, path))
		}
	}
	return nil
}

// occupant says whose directory it is in which path was found, and what to do.
func occupant(cfg config.Config, env config.Env, path string) string {
	id, err := LoadIdentity(env.FS, cfg.Dir)
	if err != nil && statefile.Exists(env.FS, env.FS.PathJoin(cfg.Dir, backup.Dir)) {
		return path + " already exists; to bring its node back, use osteon restore --in-place or osteon join --adopt"
	}
	if err != nil {
		return path + " already exists; choose another directory"
	}
	return fmt.Sprintf("%s of site %s, in the ring %s; choose another directory. If that ring was created by mistake and holds no images, stop its service and delete %s",
		id.Name, id.Site, id.Ring, cfg.Dir)
}

// Enrolled reports whether the directory of cfg holds a node that init or join has finished.
func Enrolled(cfg config.Config, env config.Env) bool {
	env = env.Filled()
	return statefile.Exists(env.FS, env.FS.PathJoin(cfg.Dir, "node")) && CheckFinished(cfg, env) == nil
}

// finishDir says that the directory is whole.
func finishDir(cfg config.Config, env config.Env) error {
	err := env.FS.Remove(unfinishedPath(cfg, env))
	return errors.Join(err, statefile.SyncDir(env.FS, cfg.Dir))
}

// CheckFinished returns ErrNoNode, with the next step, if Create or Join was interrupted in the
// directory.
func CheckFinished(cfg config.Config, env config.Env) error {
	if statefile.Exists(env.FS, env.FS.PathJoin(cfg.Dir, reclaimingFile)) {
		return fmt.Errorf("%w: the restore of %s was interrupted; repeat osteon restore --in-place or osteon join --adopt", ErrNoNode, cfg.Dir)
	}
	path := unfinishedPath(cfg, env)
	if !statefile.Exists(env.FS, path) {
		return nil
	}
	mark, err := statefile.Read(env.FS, path, unfinishedBytesMax)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	again := "run osteon init in it again"
	if strings.HasPrefix(string(mark), "join") {
		again = "run osteon join in it again, with a new token (osteon token create) if the old token was used"
	}
	return fmt.Errorf("%w: %s was left unfinished by an interrupted attempt; %s", ErrNoNode, cfg.Dir, again)
}

// vacate removes what a failed init or join made in a directory that was vacant.
func vacate(cfg config.Config, env config.Env) error {
	return errors.Join(clearParts(cfg, env), env.FS.RemoveAll(unfinishedPath(cfg, env)), statefile.SyncDir(env.FS, cfg.Dir))
}

// clearParts empties the directory but for the root key, which an admin may have put there, and the mark.
func clearParts(cfg config.Config, env config.Env) error {
	var errs []error
	for _, name := range append(leftovers, parts...) {
		errs = append(errs, env.FS.RemoveAll(env.FS.PathJoin(cfg.Dir, name)))
	}
	return errors.Join(append(errs, statefile.SyncDir(env.FS, cfg.Dir))...)
}
