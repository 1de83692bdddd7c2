package offsite

import (
	"fmt"
	"strings"
	"time"
)

// A listing of a large copy takes hours, so a restart must not repeat it. The local index keeps when
// each listing is due, as "1 MARKER KEEP LOCK TIME". Another copy or policy voids that record.
const (
	dueSweep = "copy/sweep"
	dueCheck = "copy/check"
	dueRenew = "copy/renew"
)

func (c *Copier) duePrefix(marker string) string {
	return fmt.Sprintf("1 %s %s %t ", marker, c.policy.Keep, c.locks())
}

// saveDue records the time of the next listing, if the last one had many objects.
func (c *Copier) saveDue(name, marker string, objects int, at time.Time) error {
	if c.cfg.Local == nil || objects < copyLarge {
		return nil
	}
	return c.cfg.Local.Put(name, at.UTC().AppendFormat([]byte(c.duePrefix(marker)), time.RFC3339))
}

// loadDue returns the time of the next listing. In any doubt it returns zero, which means now.
func (c *Copier) loadDue(name, marker string) time.Time {
	if c.cfg.Local == nil {
		return time.Time{}
	}
	value, unread := c.cfg.Local.Get(name)
	at, err := time.Parse(time.RFC3339, strings.TrimPrefix(string(value), c.duePrefix(marker)))
	if unread != nil || err != nil || at.Sub(c.cfg.Now()) > c.policy.Keep/copySweeps {
		return time.Time{}
	}
	return at
}
