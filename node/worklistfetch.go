package node

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/parse"
)

// WorklistFetch asks for the worklist of another system.
type WorklistFetch struct {
	// Date is the day or range of days of the steps, as YYYYMMDD or YYYYMMDD-YYYYMMDD. Default: from today on.
	Date string `json:"date"`
	// Every has it fetched again and again, from that day on; Stop ends that. Neither: once.
	Every Duration `json:"every,omitempty"`
	Stop  bool     `json:"stop,omitempty"`
}

// WorklistSource is a system whose worklist is fetched regularly.
type WorklistSource struct {
	AE    string   `json:"ae"`
	Every Duration `json:"every"`
}

func (n *Node) worklistFetchRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/worklist-sources", answer(func(r *http.Request) (any, error) {
		sources, err := n.archive.WorklistSources(r.Context())
		list := []WorklistSource{}
		for ae, every := range sources {
			list = append(list, WorklistSource{ae, Duration(every)})
		}
		slices.SortFunc(list, func(a, b WorklistSource) int { return strings.Compare(a.AE, b.AE) })
		return list, err
	}))
	mux.HandleFunc("POST /v1/ae/{title}/worklist", answerTo(fetchRequestMax, n.adminFetchWorklist))
}

func (n *Node) adminFetchWorklist(r *http.Request, req WorklistFetch) (any, error) {
	title, p := r.PathValue("title"), n.admin()
	if req.Stop {
		return dicomsvc.FetchedWorklist{}, n.archive.FollowWorklist(r.Context(), p, title, 0)
	}
	if req.Date != "" {
		var err error
		if req.Date, err = parse.DateRange(req.Date); err != nil {
			return nil, fmt.Errorf("%w: date: %w", ErrUsage, err)
		}
	}
	if err := n.awaitQuorum(r.Context()); err != nil {
		return nil, err
	}
	result, err := n.archive.FetchWorklist(r.Context(), p, title, req.Date)
	if err == nil && req.Every > 0 {
		err = n.archive.FollowWorklist(r.Context(), p, title, time.Duration(req.Every))
	}
	if err != nil {
		return nil, fmt.Errorf("fetch the worklist: %w", err)
	}
	return result, nil
}

// WorklistSources lists the systems whose worklists are fetched regularly.
func (a *Admin) WorklistSources(ctx context.Context) (list []WorklistSource, err error) {
	return list, a.call(ctx, "GET", "/v1/worklist-sources", nil, &list)
}

// FetchWorklist has the node take over the worklist of a registered AE.
func (a *Admin) FetchWorklist(ctx context.Context, title string, req WorklistFetch) (r dicomsvc.FetchedWorklist, err error) {
	return r, a.call(ctx, "POST", "/v1/ae/"+url.PathEscape(title)+"/worklist", req, &r)
}
