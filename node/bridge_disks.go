package node

import "osteon/node/disks"

type DiskReport = disks.DiskReport
type DiskRequest = disks.DiskRequest
type AddedDisk = disks.AddedDisk
type RetiredDisk = disks.RetiredDisk

var ErrServed = disks.ErrServed

func LoseDisk(cfg Config, env Env, req DiskRequest) (AddedDisk, error) {
	return disks.LoseDisk(cfg, env, req)
}
