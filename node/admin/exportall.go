package admin

import (
	"cmp"
	"fmt"
	"strconv"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/export"
	"osteon/node/config"
)

// These routes let an export of all studies bring its folder up to date.

func (h *exportAPI) position(c call) (export.Position, error) {
	id := h.member.Identity()
	at, err := h.queries.Position(c.ctx, c.by)
	return export.Position{Position: at, Life: fmt.Sprintf("%s/%d/%d", id.Ring, id.Epoch, id.Branch)}, err
}

func (h *exportAPI) list(c call, p page) (list []export.Listed, next string, err error) {
	since, err := strconv.ParseUint(cmp.Or(c.query.Get("since"), "0"), 10, 63)
	if err != nil {
		return nil, "", fmt.Errorf("%w: since must be a number of the change feed", config.ErrUsage)
	}
	list, err = h.exports.List(c.ctx, optionalProfile(c), p.token, p.size, since)
	if len(list) == p.size {
		next = list[p.size-1].Study
	}
	return list, next, err
}

func (h *exportAPI) revision(c call) (export.Revision, error) {
	return h.exports.Revision(c.ctx, c.by, export.Request{
		Study: c.uid(), Profile: optionalProfile(c), Original: c.query.Has("original"), Content: access.Content(c.query.Get("content")),
	})
}

func optionalProfile(c call) string {
	if c.query.Get("profile") == "" {
		return ""
	}
	return profileOf(c)
}
