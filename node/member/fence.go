package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// A fence hears of damage in the node's directory, and decides how the node ends because of it.
type fence struct {
	m *Member

	broken chan error // the first damage found; cap 1
}

// foundBroken hears of damage from inside the databases; the first word counts.
func (f *fence) foundBroken(part string, cause error) {
	select {
	case f.broken <- &brokenError{part: part, cause: cause}:
	default:
	}
}

// fileDamaged hears from the encrypting file system.
func (f *fence) fileDamaged(name string, cause error) {
	for _, part := range []string{"catalog", "local"} {
		if strings.HasPrefix(name, f.m.Path(part)+"/") {
			f.foundBroken(part, cause)
		}
	}
}

// Mend explains an error of a start. If a damaged database may have caused err, Mend marks that
// database to be set aside and adds ErrReopen. Otherwise it returns err.
func (m *Member) Mend(err error) error {
	select {
	case damage := <-m.fence.broken:
		return errors.Join(m.fence.reopenWithout(damage), err)
	default:
		return err
	}
}

// diskFailed hears of an error of the disk after which a database writes nothing more: the node ends.
func (f *fence) diskFailed(cause error) {
	select {
	case f.broken <- fmt.Errorf("this node fenced itself: %w: check the disk, then start the node again", cause):
	default:
	}
}

// brokenError is damage found in a part of the directory that can be made anew.
type brokenError struct {
	part  string
	cause error
}

func (e *brokenError) Error() string { return fmt.Sprintf("%s is damaged: %v", e.part, e.cause) }
func (e *brokenError) Unwrap() error { return e.cause }

// AwaitEnd blocks until the node must stop, and returns the reason: an error from failed, a refusal
// by the other nodes, damage, or a failure of Raft. It returns nil when ctx ends. After ErrReopen,
// the next Open repairs the directory.
func (m *Member) AwaitEnd(ctx context.Context, failed <-chan error) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return err
	case err := <-m.refused:
		if errors.Is(err, ErrRolledBack) {
			return fmt.Errorf("%w: %w", ErrReopen, err)
		}
		return fmt.Errorf("this node fenced itself: %w", err)
	case err := <-m.fence.broken:
		return m.fence.reopenWithout(err)
	case <-m.ring.Failed():
		return m.fence.ringFailed()
	}
}

// reopenWithout notes durably that the damaged part is set aside at the next start.
func (f *fence) reopenWithout(damage error) error {
	var broken *brokenError
	if !errors.As(damage, &broken) {
		return damage
	}
	f.m.env.Log.Error("a part of the directory is damaged; the node starts again without it", "part", broken.part, "err", broken.cause)
	err := f.m.ChangeIdentity(func(id *Identity) {
		if !slices.Contains(id.Damaged, broken.part) {
			id.Damaged = append(id.Damaged, broken.part)
		}
	})
	if err != nil {
		return errors.Join(damage, err)
	}
	return fmt.Errorf("%w: %w", ErrReopen, damage)
}

// tooOld says what to do where the ring has gone on to a newer release.
func tooOld(why error) error {
	return fmt.Errorf("this program is too old for its ring, and has changed nothing: install the release that the other nodes run, and start the node again: %w", why)
}

// ringFailed decides what follows when Raft had to stop. Damage of its log or of the catalog can be mended by starting again; what
// this release does not understand, and a disk that fails, cannot.
func (f *fence) ringFailed() error {
	err := f.m.ring.Err()
	select {
	case damage := <-f.broken: // the cause, when the state machine stopped over it
		return f.reopenWithout(damage)
	default:
	}
	if fault := f.m.cat.Fault(); fault != nil {
		err = fmt.Errorf("%w: %w", err, fault)
	}
	if errors.Is(err, catalog.ErrUnknownCommand) {
		return tooOld(err)
	}
	if errors.Is(err, ring.ErrShortLog) || errors.Is(err, ring.ErrDamaged) {
		if derr := f.m.distrust(err); derr != nil {
			return fmt.Errorf("this node fenced itself: %w", derr)
		}
		return fmt.Errorf("%w: %w", ErrReopen, err)
	}
	return fmt.Errorf("this node fenced itself: %w", err)
}
