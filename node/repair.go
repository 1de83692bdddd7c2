package node

import (
	"time"

	"osteon/dicomsvc"
)

// settingRepairPaused is set while an admin has stopped repairs in the whole ring.
const settingRepairPaused = "repair/paused"

func (n *Node) repairPolicy() dicomsvc.RepairPolicy {
	return dicomsvc.RepairPolicy{
		Grace: time.Duration(n.cfg.Repair.Grace), Rate: n.cfg.Repair.Rate,
		Paused:  func() bool { _, err := n.cat.Setting(settingRepairPaused); return err == nil },
		Reached: n.presence.LeastApplied,
	}
}
