package offsite

import (
	"context"
	"errors"
	"time"

	"osteon/erasure/bucket"
)

// putKeys puts the key backup beside the shards when keysPause says so, and at once if somebody has
// deleted or overwritten it.
func (c *Copier) putKeys(ctx context.Context) error {
	if c.policy.Keys == nil || !c.looksAfter() {
		c.keysAt = time.Time{} // another node writes them now, so its versions are not foreign
		return nil
	}
	now, intact := c.cfg.Now(), true
	for _, m := range c.cfg.Ring.Nodes() {
		if m.Data && !m.Live && !m.Vacant {
			c.splitAt = now
		}
	}
	if !c.keysAt.IsZero() {
		v, err := c.currentKeys(ctx)
		if err != nil {
			return err
		}
		intact = v.Name == c.keys.Name && v.Is(c.keys.ID, c.keys.ETag) && v.Size == c.keys.Size
		if !intact && v.Size > 0 && now.Sub(c.splitAt) < copySplitFor {
			intact = true // a node beyond a partition may have written them
			c.note(func(*Status) { c.keys = v })
		}
	}
	var written time.Time
	if c.policy.KeysWritten != nil {
		written = c.policy.KeysWritten()
	}
	if intact && now.Sub(c.keysAt) < c.keysPause(!written.Equal(c.keysWritten)) {
		return nil
	}
	if done, err := c.policy.Keys(ctx, c.lockedUntil(now)); !done || err != nil {
		return err
	}
	if c.keysWritten = written; !intact {
		c.rewritten(c.policy.KeysName)
	}
	v, err := c.currentKeys(ctx)
	if c.keysAt = now; err != nil {
		c.keysAt = time.Time{}
	}
	c.note(func(*Status) { c.keys = v })
	return err
}

// keysPause returns the time between two uploads of the key backup. A backup that has changed goes
// sooner, as far as about a gigabyte a day allows. The newest one is always locked.
func (c *Copier) keysPause(changed bool) time.Duration {
	pause := copyKeysEvery
	if changed {
		pause = min(pause, time.Duration(c.keys.Size>>20)*copyKeysEvery/1024)
	}
	if c.locks() {
		pause = min(pause, c.policy.Keep/2)
	}
	return pause
}

// currentKeys returns the current version of the key backup, or the zero value.
func (c *Copier) currentKeys(ctx context.Context) (v bucket.Version, err error) {
	if c.policy.KeysName == "" {
		return v, nil
	}
	if v, err = c.to().Current(ctx, c.policy.KeysName); errors.Is(err, bucket.ErrNotFound) {
		return bucket.Version{}, nil
	}
	return v, err
}
