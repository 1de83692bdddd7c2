package inbox

import (
	"context"
	"time"
)

const (
	AttemptsMax    = attemptsMax
	StrangersBurst = strangersBurst
)

func (in *Inbox) Prune(ctx context.Context, now time.Time) error {
	return in.cfg.Ring.Records().Expire(ctx, now)
}
