package node

import (
	"time"

	"osteon/dicomsvc"
	"osteon/raft/setting"
)

func (n *Node) repairPolicy() dicomsvc.RepairPolicy {
	return dicomsvc.RepairPolicy{
		Grace: time.Duration(n.cfg.Repair.Grace), Rate: n.cfg.Repair.Rate,
		Paused:  func() bool { paused, _ := setting.RepairPaused.Get(n.cat); return paused },
		Reached: n.presence.LeastApplied,
	}
}
