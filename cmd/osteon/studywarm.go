package main

import (
	"context"
	"fmt"
	"io"

	"osteon/erasure/place"
	"osteon/node/admin"
)

type studyWarmCmd struct {
	UID  string `arg:"" help:"Study Instance UID."`
	Site string `help:"Site at which to cache the study. Default: this node's site." placeholder:"SITE"`
}

func (c studyWarmCmd) Run(ctx context.Context, g *Globals) error {
	return g.warm(ctx, admin.WarmRequest{Study: c.UID, Site: place.SiteID(c.Site)})
}

type patientWarmCmd struct {
	Patient string `arg:"" help:"Patient ID, or ID^^^ISSUER."`
	Site    string `help:"Site at which to cache the studies. Default: this node's site." placeholder:"SITE"`
}

func (c patientWarmCmd) Run(ctx context.Context, g *Globals) error {
	return g.warm(ctx, admin.WarmRequest{Patient: c.Patient, Site: place.SiteID(c.Site)})
}

// warm has studies brought to a site and says how far that is.
func (g *Globals) warm(ctx context.Context, req admin.WarmRequest) error {
	client, err := g.admin()
	if err != nil {
		return err
	}
	list, err := client.Warm(ctx, req)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		coming := 0
		for _, s := range list {
			state := "is at"
			if !s.Here {
				state, coming = "comes to", coming+1
			}
			fmt.Fprintf(w, "%s %s node %s\n", s.Study, state, s.Node)
		}
		if coming > 0 {
			fmt.Fprintln(w, "run the same command again to see whether caching is complete")
		}
	})
}
