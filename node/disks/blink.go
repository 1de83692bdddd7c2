package disks

import (
	"context"
	"fmt"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/statefile"
)

// blinkMax bounds how long a disk is written to so that its light blinks.
const blinkMax = 10 * time.Minute

// Blink writes to a disk in bursts, every other half second, so that its activity light blinks. It
// returns after length. Errors: ErrNotFound, ErrUsage.
func (mg *Manager) Blink(ctx context.Context, disk place.DiskID, length time.Duration) error {
	if length <= 0 || length > blinkMax {
		return fmt.Errorf("%w: a disk cannot blink for %s; the limit is %s", config.ErrUsage, length, blinkMax)
	}
	path := mg.member.Dir()
	if disk != mg.id.Disk {
		e, err := findDisk(disk.String(), mg.member.Disks())
		if err != nil {
			return err
		}
		if path = e.Path; e.Failed != "" || e.Retired {
			return fmt.Errorf("%w: disk %s is out of use and cannot blink: find the drive by its serial number, or make the other disks blink with osteon disk locate", config.ErrUsage, e.Disk)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	file := mg.env.FS.PathJoin(path, "blink")
	for ctx.Err() == nil {
		for until := mg.env.Now().Add(time.Second / 2); mg.env.Now().Before(until) && ctx.Err() == nil; {
			if err := statefile.Write(mg.env.FS, file, make([]byte, 4<<10)); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second / 2):
		}
	}
	return mg.env.FS.Remove(file)
}
