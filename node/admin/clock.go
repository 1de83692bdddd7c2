package admin

import (
	"context"
	"time"
)

// ConfirmedTime is the time that an admin states, to within a day, or the time that the ring then trusts.
type ConfirmedTime struct {
	Time time.Time `json:"time"`
}

func (h *ringAPI) confirmClocks(c call, about ConfirmedTime) (ConfirmedTime, error) {
	now, err := h.member.Clocks().Confirm(c.ctx, about.Time)
	return ConfirmedTime{now}, err
}

// ConfirmClocks makes the ring trust the time that most machines show, if it is near about.
func (a ringClient) ConfirmClocks(ctx context.Context, about time.Time) (t ConfirmedTime, err error) {
	return t, a.call(ctx, "POST", "/v1/clock/confirm", ConfirmedTime{about}, &t)
}
