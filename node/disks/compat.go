package disks

import (
	"errors"
	"fmt"

	"osteon/node/config"
	"osteon/node/member"
)

// Check returns an error, with the next step, if a disk that the node in dir uses is not mounted.
// A node no longer calls it, and starts without such a disk.
func Check(dir string, env config.Env) error {
	id, err := member.LoadIdentity(env.FS, dir)
	if err != nil {
		return nil // opening the member reports it
	}
	var errs []error
	for _, e := range id.Disks {
		if e.Failed != "" || e.Retired {
			continue
		}
		if err := claim(e, env.FS, id.Self()); err != nil {
			errs = append(errs, fmt.Errorf("disk %s is not at %s: %w: mount it and restart the node; if it is lost, run osteon disk retire %s --lost --dir %s to rebuild its data", e.Disk, e.Path, err, e.Disk, dir))
		}
	}
	return errors.Join(errs...)
}
