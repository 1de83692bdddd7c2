package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"osteon/dicomsvc/offsite"
	"osteon/dicomsvc/repair"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/disks"
	"osteon/node/health"
	"osteon/node/internal/copysetting"
	"osteon/node/keys"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// storageAPI serves the node's disks and the background work on shards.
type storageAPI struct {
	member   *member.Member
	disks    *disks.Manager
	repairer *repair.Repairer
	scrubber *repair.Scrubber
	copier   *offsite.Copier

	copyChoice *copysetting.Choice
	duties     *safety.Duties
}

func (h *storageAPI) listDisks(c call) ([]disks.DiskReport, error) { return h.disks.List(c.ctx) }

func (h *storageAPI) addDisk(c call, req disks.DiskRequest) (disks.AddedDisk, error) {
	return h.disks.Add(c.ctx, c.by, req)
}

func (h *storageAPI) retireDisk(c call, req disks.DiskRequest) (disks.RetiredDisk, error) {
	return h.disks.Retire(c.ctx, c.by, req)
}

func (h *storageAPI) blinkDisk(c call, req blinkRequest) (none, error) {
	return none{}, h.disks.Blink(c.ctx, req.Disk, time.Duration(req.For))
}

func (h *storageAPI) scrubStatus(call) (repair.ScrubStatus, error) {
	return h.scrubber.Status()
}

func (h *storageAPI) scrub(c call) (repair.ScrubStatus, error) {
	if !h.member.CaughtUp() {
		return repair.ScrubStatus{}, fmt.Errorf("%w: the scrub needs the catalog, which is still catching up after the node's start; try again shortly", config.ErrRing)
	}
	h.scrubber.ScrubNow()
	return h.scrubStatus(c)
}

func (h *storageAPI) repairStatus(call) (repair.Status, error) {
	return h.repairer.Status(), nil
}

func (h *storageAPI) pauseRepair(c call) (repair.Status, error) {
	return h.changeRepair(c, setting.RepairPaused.Put(true))
}

func (h *storageAPI) resumeRepair(c call) (repair.Status, error) {
	return h.changeRepair(c, setting.RepairPaused.Remove())
}

func (h *storageAPI) changeRepair(c call, change catalog.Command) (repair.Status, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return repair.Status{}, err
	}
	err := h.member.Do(c.ctx, c.by, change)
	return h.repairer.Status(), err
}

var errNoCopy = fmt.Errorf("%w: this node has no off-ring copy: choose a location in the console's checklist, "+
	"or set copy.to to the same value in the configuration of every node", config.ErrNotFound)

func (h *storageAPI) restartCopy(c call) (none, error) {
	if _, there := h.copier.Status(); !there {
		return none{}, errNoCopy
	}
	return none{}, h.copier.Reset(c.ctx, c.by)
}

func (h *storageAPI) setCopyLocation(c call, at setting.Location) (none, error) {
	err := h.copyChoice.Set(c.ctx, c.by, at)
	if c.visit != nil && err == nil { // a refused endpoint may hold a password
		c.visit.addObject(fmt.Sprintf("to=%.200q endpoint=%.200q lock=%t", at.To, at.Endpoint, at.Lock))
	}
	return none{}, err
}

func (h *storageAPI) applyCopyLocation(c call, req copysetting.Restart) (none, error) {
	return none{}, h.copyChoice.Apply(c.ctx, h.duties, req)
}

func (h *storageAPI) copyStatus(c call) (r health.CopyReport, err error) {
	status, there := h.copier.Status()
	if !there {
		return r, errNoCopy
	}
	r.CopyStatus = status
	ctx, cancel := context.WithTimeout(c.ctx, copyAnswerWait)
	defer cancel()
	_, err = h.copyChoice.Bucket().Size(ctx, keys.EscrowFile)
	if r.Keys = err == nil; errors.Is(err, bucket.ErrNotFound) {
		var hidden []bucket.Version
		hidden, err = h.copyChoice.Bucket().Versions(ctx, keys.EscrowFile)
		r.Keys = len(bucket.WithContent(hidden)) > 0
	}
	if err != nil {
		r.Dead, r.Why = true, cmp.Or(r.Why, err.Error())
	}
	return r, nil
}

type blinkRequest struct {
	Disk place.DiskID    `json:"disk"`
	For  config.Duration `json:"for"`
}
