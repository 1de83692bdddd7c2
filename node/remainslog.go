package node

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"osteon/node/member"
)

// CatchUp gives the remains in a backup the later decisions that the Raft logs of some nodes have. The
// backup's keys open those logs. It changes no file in dirs, and returns why a log could not be used.
// The report of a rescue names those logs too.
func (r *Remains) CatchUp(ctx context.Context, dirs []string) (faults error) {
	r.unusedLogs = map[string]error{}
	for i, dir := range dirs {
		id, err := member.LoadIdentity(r.env.FS, dir)
		if err != nil || id.Ring != r.vault.Ring() || id.Epoch != r.ringEpoch {
			continue
		}
		scratch := r.env.FS.PathJoin(r.dir, "log"+strconv.Itoa(i))
		cat, err := member.ReplayCopy(dir, scratch, id, r.vault, r.env)
		if err == nil {
			keys, err1 := cat.KeyEpoch(ctx)
			own, err2 := r.cat.KeyEpoch(ctx)
			at, err3 := cat.Time(ctx)
			if err = errors.Join(err1, err2, err3); err == nil && cat.Applied() > r.cat.Applied() && keys.Number != own.Number {
				err = fmt.Errorf("the log in %s is newer than the backup, but the keys were rotated in between; add a later backup or that node's root key", dir)
			} else if err == nil && cat.Applied() > r.cat.Applied() {
				if faults = errors.Join(faults, r.cat.Close()); at.After(r.made) {
					r.made = at
				}
				r.cat = cat
				continue
			}
			err = errors.Join(err, cat.Close())
		}
		r.unusedLogs[dir] = err
		faults = errors.Join(faults, err, r.env.FS.RemoveAll(scratch))
	}
	return faults
}
