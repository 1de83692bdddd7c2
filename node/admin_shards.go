package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"osteon/dicomsvc"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// storageAPI serves the node's disks and the background work on shards.
type storageAPI struct {
	*Node
	member *member.Member
}

func (h *storageAPI) listDisks(c call) ([]DiskReport, error) { return h.Disks().List(c.ctx) }

func (h *storageAPI) addDisk(c call, req DiskRequest) (AddedDisk, error) {
	return h.Disks().Add(c.ctx, c.by, req)
}

func (h *storageAPI) retireDisk(c call, req DiskRequest) (RetiredDisk, error) {
	return h.Disks().Retire(c.ctx, c.by, req)
}

func (h *storageAPI) blinkDisk(c call, req blinkRequest) (none, error) {
	err := h.diskManager.Blink(c.ctx, req.Disk, time.Duration(req.For))
	return none{}, err
}

func (h *storageAPI) scrubStatus(call) (dicomsvc.ScrubStatus, error) {
	return h.archive.Scrubber().Status()
}

func (h *storageAPI) scrub(c call) (dicomsvc.ScrubStatus, error) {
	if !h.member.CaughtUp() {
		return dicomsvc.ScrubStatus{}, fmt.Errorf("%w: shards are compared with the catalog, which has not caught up since the node started", ErrRing)
	}
	h.archive.Scrubber().ScrubNow()
	return h.scrubStatus(c)
}

func (h *storageAPI) repairStatus(call) (dicomsvc.RepairStatus, error) {
	return h.archive.Repairer().Status(), nil
}

func (h *storageAPI) pauseRepair(c call) (dicomsvc.RepairStatus, error) {
	return h.changeRepair(c, setting.RepairPaused.Put(true))
}

func (h *storageAPI) resumeRepair(c call) (dicomsvc.RepairStatus, error) {
	return h.changeRepair(c, setting.RepairPaused.Remove())
}

func (h *storageAPI) changeRepair(c call, change catalog.Command) (dicomsvc.RepairStatus, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return dicomsvc.RepairStatus{}, err
	}
	err := h.member.Do(c.ctx, c.by, change)
	return h.archive.Repairer().Status(), err
}

func (h *storageAPI) restartCopy(c call) (none, error) {
	if h.copyTo == nil {
		return none{}, fmt.Errorf("%w: this node has no off-ring copy: set copy.to in its configuration", ErrNotFound)
	}
	return none{}, h.archive.Offsite().Reset(c.ctx)
}

func (h *storageAPI) copyStatus(c call) (r CopyReport, err error) {
	status, there := h.archive.Offsite().Status()
	if !there {
		return r, fmt.Errorf("%w: this node has no off-ring copy: set copy.to in its configuration, alike at all nodes", ErrNotFound)
	}
	r.CopyStatus = status
	ctx, cancel := context.WithTimeout(c.ctx, copyAnswerWait)
	defer cancel()
	_, err = h.copyTo.Size(ctx, EscrowFile)
	if r.Keys = err == nil; errors.Is(err, bucket.ErrNotFound) {
		var hidden []bucket.Version
		hidden, err = h.copyTo.Versions(ctx, EscrowFile)
		r.Keys = len(bucket.WithContent(hidden)) > 0
	}
	if err != nil {
		r.Dead, r.Why = true, cmp.Or(r.Why, err.Error())
	}
	return r, nil
}

type blinkRequest struct {
	Disk place.DiskID `json:"disk"`
	For  Duration     `json:"for"`
}
