package rootkey

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"osteon/node/config"
	"osteon/raft/vault"
)

// Edition is the first edition of the ring whose nodes can read a locked root.key.
const Edition = 5

// A SealedError means that the node cannot get its root key now. A later attempt may succeed.
type SealedError struct {
	// Brief is the cause in a few words that anybody may see.
	Brief string
	// Err is the whole cause and the next step. It may quote a key command's standard error.
	Err error
}

func (e *SealedError) Error() string { return e.Brief + ": " + e.Err.Error() }
func (e *SealedError) Unwrap() error { return e.Err }

// A source makes locks and opens them again.
type source interface {
	// kind is the first byte of this source's labels.
	kind() byte
	lock(ctx context.Context, rand io.Reader) (*vault.Lock, error)
	unlock(ctx context.Context, label []byte) (vault.Key, error)
	// String names the source without the arguments of a command, which may be secret.
	String() string
}

// kindNames and kindSettings describe each kind of source in messages.
var (
	kindNames    = map[byte]string{kindTPM: "TPM", kindCommand: "key command"}
	kindSettings = map[byte]string{kindTPM: "tpm", kindCommand: "command"}
)

func newSource(s config.KeySource) source {
	switch {
	case s.TPM != "":
		return &tpm{path: s.TPM, busy: make(chan struct{}, 1)}
	case len(s.Command) > 0:
		return &command{argv: s.Command}
	}
	return nil
}

// A Keeper creates, opens and moves the root key of one node. It is safe for concurrent use.
type Keeper struct {
	env              config.Env
	wanted, previous source // nil: a plain file

	mu        sync.Mutex
	sources   map[string]source // by label, the source that opened or made each lock
	sealed    error             // why the last Open could not open a lock
	moveFault error             // why the last Move failed
}

// New returns a Keeper. It does not use the sources yet. env must be filled.
func New(cfg config.RootKeyConfig, env config.Env) *Keeper {
	return &Keeper{env: env, wanted: newSource(cfg.Source()), previous: newSource(cfg.Previous), sources: map[string]source{}}
}

// Check returns nil if the configured source works, or if there is none.
func (k *Keeper) Check(ctx context.Context) error {
	_, err := k.newLock(ctx)
	return err
}

// newLock returns a lock of the configured source, or nil for a plain file. It opens the lock once,
// because a source that cannot repeat its key would destroy the node at its next start.
func (k *Keeper) newLock(ctx context.Context) (*vault.Lock, error) {
	if k.wanted == nil {
		return nil, nil
	}
	lock, err := k.wanted.lock(ctx, k.env.Rand)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", k.wanted, err)
	}
	again, err := k.wanted.unlock(ctx, lock.Label)
	if errors.Is(err, errOtherKey) || err == nil && again != lock.Key {
		return nil, fmt.Errorf("%s gave two different keys: it must give the same key every time", k.wanted)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", k.wanted, err)
	}
	k.remember(lock.Label, k.wanted)
	return lock, nil
}

func (k *Keeper) remember(label []byte, s source) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sources[string(label)] = s
}

// Create makes the root key file at path, locked by the configured source. It opens a file that is
// there already; Move then brings that file to the configured source.
func (k *Keeper) Create(ctx context.Context, path string) (vault.RootKey, error) {
	lock, err := k.newLock(ctx)
	if err != nil {
		return nil, err
	}
	root, err := vault.CreateLockedRootKeyFile(k.env.FS, path, k.env.Rand, lock)
	if !errors.Is(err, vault.ErrExists) {
		return root, err
	}
	if root, err = k.Open(ctx, path); k.Sealed() != nil {
		return nil, fmt.Errorf("%s exists already, and %w; if a failed attempt left that file, delete it", path, k.Sealed())
	}
	return root, err
}

// Open reads the root key file at path. If it fails, or if the key does not open the vault, Sealed
// tells whether a source is to blame.
func (k *Keeper) Open(ctx context.Context, path string) (vault.RootKey, error) {
	var sealed error
	root, err := vault.OpenLockedRootKeyFile(k.env.FS, path, func(label []byte) (vault.Key, error) {
		key, err := k.unlock(ctx, label)
		if err != nil {
			sealed = err
		}
		return key, err
	})
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sealed = sealed
	return root, err
}

// Sealed returns a *SealedError if the last Open found a lock that it could not open, and else nil.
func (k *Keeper) Sealed() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.sealed
}

func (k *Keeper) unlock(ctx context.Context, label []byte) (vault.Key, error) {
	if len(label) == 0 || kindNames[label[0]] == "" {
		return vault.Key{}, &SealedError{"root.key has an unknown kind of lock", errors.New("run the release that wrote the file")}
	}
	name, setting := kindNames[label[0]], kindSettings[label[0]]
	var faults []error
	for _, s := range []source{k.wanted, k.previous} {
		if s == nil || s.kind() != label[0] {
			continue
		}
		key, err := s.unlock(ctx, label)
		if err == nil {
			k.remember(label, s)
			return key, nil
		}
		faults = append(faults, fmt.Errorf("%s: %w", s, err))
	}
	switch len(faults) {
	case 0:
		return vault.Key{}, &SealedError{"root.key is locked by a " + name + ", but none is configured",
			fmt.Errorf("set root_key.%s, or root_key.previous.%[1]s to move away from it, and restart the node", setting)}
	case 2:
		faults[0] = fmt.Errorf("%w; %w", faults[0], faults[1])
	}
	return vault.Key{}, &SealedError{"the " + name + " does not unlock root.key", faults[0]}
}

// State says where a root key is.
type State struct {
	// LockedBy names the source that locks the file now. It is empty for a plain file.
	LockedBy string
	// TPM is true if that source is a TPM.
	TPM bool
	// Moving is true while the configuration asks for something else. Fault is why the last move failed.
	Moving bool
	Fault  error
}

// State returns the state of the root key of v, which this Keeper has opened.
func (k *Keeper) State(v *vault.Vault) State {
	label := v.RootLabel()
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.sources[string(label)]
	state := State{Fault: k.moveFault, Moving: k.moveFault != nil || s != k.wanted}
	if s != nil {
		state.LockedBy, state.TPM = s.String(), s.kind() == kindTPM
	}
	return state
}

// Move replaces the root key of v by a new one under the configured source, unless it is there
// already. The old file is wiped, and its copies no longer open the vault.
func (k *Keeper) Move(ctx context.Context, v *vault.Vault) error {
	if !k.State(v).Moving {
		return nil
	}
	lock, err := k.newLock(ctx)
	if err == nil {
		err = v.Relock(lock)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.moveFault = err
	return err
}

// Run moves the root key of v as soon as allowed returns true, and retries until that succeeds or
// ctx ends. It returns at once if there is nothing to move.
func (k *Keeper) Run(ctx context.Context, v *vault.Vault, allowed func() bool) {
	for k.State(v).Moving {
		pause := gatePause
		if allowed() {
			err := k.Move(ctx, v)
			if err == nil {
				k.env.Log.Info("root key moved; older copies of root.key no longer open this node", "locked_by", k.State(v).LockedBy)
				return
			}
			k.env.Log.Error("root key not moved; the node goes on and tries again", "err", err)
			pause = retryPause
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// Note tells the admin of a new node what a locked root key means. It is empty for a plain file.
func Note(cfg config.RootKeyConfig) string {
	s := newSource(cfg.Source())
	if s == nil {
		return ""
	}
	return fmt.Sprintf("This file is locked by the %s, which the node needs at every start. "+
		"A recovery key on this machine would bypass that lock, so keep it elsewhere.", s)
}
