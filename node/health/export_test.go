package health

import (
	"context"
	"time"
)

const DeliveryAlarm = deliveryAlarm

func (rep *Reporter) Owed(ctx context.Context) (int, time.Duration, error) { return rep.owed(ctx) }

var JudgeBacklog = judgeBacklog
