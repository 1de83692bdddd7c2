package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/workflow"
	"osteon/node/config"
)

// WorklistFetch asks for the worklist of another system.
type WorklistFetch struct {
	// Date is the day or range of days of the steps, as YYYYMMDD or YYYYMMDD-YYYYMMDD. Default: from today on.
	Date string `json:"date"`
	// Every has it fetched again and again, from that day on; Stop ends that. Neither: once.
	Every config.Duration `json:"every,omitempty"`
	Stop  bool            `json:"stop,omitempty"`
}

// WorklistSource is a system whose worklist is fetched regularly.
type WorklistSource struct {
	AE    string          `json:"ae"`
	Every config.Duration `json:"every"`
}

func (h *workAPI) sources(c call) ([]WorklistSource, error) {
	sources, err := h.workflow.WorklistSources(c.ctx)
	list := []WorklistSource{}
	for ae, every := range sources {
		list = append(list, WorklistSource{ae, config.Duration(every)})
	}
	slices.SortFunc(list, func(a, b WorklistSource) int { return strings.Compare(a.AE, b.AE) })
	return list, err
}

func (h *workAPI) fetch(c call, req WorklistFetch) (workflow.FetchedWorklist, error) {
	title := c.path("title")
	if req.Stop {
		return workflow.FetchedWorklist{}, h.workflow.FollowWorklist(c.ctx, c.by, title, 0)
	}
	if req.Date != "" {
		var err error
		if req.Date, err = parse.DateRange(req.Date); err != nil {
			return workflow.FetchedWorklist{}, fmt.Errorf("%w: date: %w", config.ErrUsage, err)
		}
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return workflow.FetchedWorklist{}, err
	}
	result, err := h.workflow.FetchWorklist(c.ctx, c.by, title, req.Date)
	if err == nil && req.Every > 0 {
		err = h.workflow.FollowWorklist(c.ctx, c.by, title, time.Duration(req.Every))
	}
	if err != nil {
		return workflow.FetchedWorklist{}, fmt.Errorf("fetch the worklist: %w", err)
	}
	return result, nil
}
