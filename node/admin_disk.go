package node

import (
	"context"
	"net/http"
	"time"

	"osteon/erasure/place"
)

func (n *Node) diskRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/disks", answer(func(r *http.Request) (any, error) { return n.DiskList(r.Context()) }))
	mux.HandleFunc("POST /v1/disks/blink", answerTo(dutyBytesMax, n.blinkDisk))
	mux.HandleFunc("POST /v1/disks/add", answerTo(dutyBytesMax, func(r *http.Request, req DiskRequest) (any, error) {
		return n.AddDisk(r.Context(), req)
	}))
	mux.HandleFunc("POST /v1/disks/retire", answerTo(dutyBytesMax, func(r *http.Request, req DiskRequest) (any, error) {
		return n.RetireDisk(r.Context(), req)
	}))
}

// Disks lists the disks of the node.
func (a *Admin) Disks(ctx context.Context) (list []DiskReport, err error) {
	return list, a.call(ctx, "GET", "/v1/disks", nil, &list)
}

// AddDisk has the node keep shards on another disk. Errors: ErrUsage, ErrRing.
func (a *Admin) AddDisk(ctx context.Context, req DiskRequest) (r AddedDisk, err error) {
	return r, a.call(ctx, "POST", "/v1/disks/add", req, &r)
}

// BlinkDisk has the node write to a disk in bursts, so that its light for activity blinks, and returns when that is over. Errors: ErrNotFound, ErrUsage.
func (a *Admin) BlinkDisk(ctx context.Context, disk place.DiskID, how time.Duration) error {
	return a.call(ctx, "POST", "/v1/disks/blink", blinkRequest{disk, Duration(how)}, &struct{}{})
}

// RetireDisk has a disk of the node emptied. Errors: ErrNotFound, ErrUsage, ErrRing, and others that say what stands against it.
func (a *Admin) RetireDisk(ctx context.Context, req DiskRequest) (r RetiredDisk, err error) {
	return r, a.call(ctx, "POST", "/v1/disks/retire", req, &r)
}
