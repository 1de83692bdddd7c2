package node

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"osteon/dicomsvc/parse"
)

const (
	// weakestMax bounds the studies that one report names.
	weakestMax = 1000
	// studiesPage is how many studies one answer lists.
	studiesPage = 1000
)

// proofRoutes answer what the ring survives and prove it.
func (n *Node) proofRoutes(mux *http.ServeMux) {
	n.keyRoutes(mux)
	mux.HandleFunc("GET /v1/survive", answer(func(r *http.Request) (any, error) {
		weakest, err := parse.Number(r.URL.Query().Get("weakest"))
		if err != nil || weakest < 0 || weakest > weakestMax {
			return nil, fmt.Errorf("%w: number of studies to name: want 0 to %d", ErrUsage, weakestMax)
		}
		return n.Survive(r.Context(), int(weakest))
	}))
	mux.HandleFunc("GET /v1/whatif", answer(func(r *http.Request) (any, error) {
		q := r.URL.Query()
		sites, err := typedSites(n.topo.placed(), q["site"])
		if err != nil {
			return nil, err
		}
		return n.WhatIf(r.Context(), sites, q["node"], q["disk"])
	}))
	mux.HandleFunc("GET /v1/durability", answer(n.adminDurability))
	mux.HandleFunc("GET /v1/studies-after", answer(func(r *http.Request) (any, error) {
		return n.cat.StudiesAfter(r.Context(), r.URL.Query().Get("uid"), studiesPage)
	}))
	mux.HandleFunc("GET /v1/drills", answer(func(r *http.Request) (any, error) { return n.Drills(r.Context()) }))
	mux.HandleFunc("POST /v1/drills", answerTo(64<<10, func(r *http.Request, req DrillRequest) (any, error) {
		if err := n.awaitQuorum(r.Context()); err != nil {
			return nil, err
		}
		var err error
		if req.Sites, err = typedSites(n.topo.placed(), req.Sites); err != nil {
			return nil, err
		}
		return n.Drill(r.Context(), req)
	}))
}

func (n *Node) adminDurability(r *http.Request) (any, error) {
	var a Assumed
	q := r.URL.Query()
	for name, into := range map[string]*float64{"node-loss": &a.NodeLoss, "site-loss": &a.SiteLoss} {
		if text := q.Get(name); text != "" {
			v, err := parse.Decimal(text)
			if err != nil {
				return nil, fmt.Errorf("%w: %s %.20q: want a chance such as 0.04", ErrUsage, name, text)
			}
			*into = v
		}
	}
	for name, into := range map[string]*Duration{"node-repair": &a.NodeRepair, "site-rebuild": &a.SiteRebuild} {
		if text := q.Get(name); text != "" {
			if err := into.UnmarshalText([]byte(text)); err != nil {
				return nil, fmt.Errorf("%w: %s: %w", ErrUsage, name, err)
			}
		}
	}
	return n.Durability(r.Context(), a)
}

// Survive reports what the ring survives now and names up to weakest studies that survive less than is wanted.
func (a *Admin) Survive(ctx context.Context, weakest int) (r SurviveReport, err error) {
	return r, a.call(ctx, "GET", "/v1/survive?weakest="+strconv.Itoa(weakest), nil, &r)
}

// WhatIf reports what would be left without sites, nodes and disks. Errors: ErrUsage for an unknown name.
func (a *Admin) WhatIf(ctx context.Context, sites, nodes, disks []string) (r WhatIfReport, err error) {
	return r, a.call(ctx, "GET", "/v1/whatif?"+url.Values{"site": sites, "node": nodes, "disk": disks}.Encode(), nil, &r)
}

// Durability reports how likely losses are; zero values of with mean the defaults. Errors: ErrUsage.
func (a *Admin) Durability(ctx context.Context, with Assumed) (r DurabilityReport, err error) {
	q := url.Values{}
	for name, v := range map[string]float64{"node-loss": with.NodeLoss, "site-loss": with.SiteLoss} {
		if v != 0 {
			q.Set(name, strconv.FormatFloat(v, 'g', -1, 64))
		}
	}
	for name, d := range map[string]Duration{"node-repair": with.NodeRepair, "site-rebuild": with.SiteRebuild} {
		if d != 0 {
			q.Set(name, time.Duration(d).String())
		}
	}
	return r, a.call(ctx, "GET", "/v1/durability?"+q.Encode(), nil, &r)
}

// Drill runs a drill and returns what it found, once it is recorded. Errors: ErrUsage, ErrRing.
func (a *Admin) Drill(ctx context.Context, req DrillRequest) (r DrillReport, err error) {
	return r, a.call(ctx, "POST", "/v1/drills", req, &r)
}

// Drills lists the drills that the ring has kept, the latest first.
func (a *Admin) Drills(ctx context.Context) (list []DrillReport, err error) {
	return list, a.call(ctx, "GET", "/v1/drills", nil, &list)
}

// AllStudies yields the UIDs of all studies, those included of which nothing is shown.
func (a *Admin) AllStudies(ctx context.Context) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for after := ""; ; {
			var page []string
			if err := a.call(ctx, "GET", "/v1/studies-after?uid="+url.QueryEscape(after), nil, &page); err != nil {
				yield("", err)
				return
			}
			for _, uid := range page {
				if !yield(uid, nil) {
					return
				}
				after = uid
			}
			if len(page) == 0 {
				return
			}
		}
	}
}
