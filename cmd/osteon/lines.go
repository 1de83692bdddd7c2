package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node/admin"
)

type siteLimitCmd struct {
	Site  place.SiteID `arg:"" optional:"" help:"Name of the site. Omit it to show the limits of all sites."`
	Rate  *string      `help:"Most background traffic in each direction, such as 20Mbit, or none." placeholder:"RATE"`
	Hours *string      `help:"Times of day at which the limit holds, such as 7-19, or always. They are in the site's time zone. Default: always." placeholder:"FROM-TO"`
}

func (c siteLimitCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := c.limits(ctx, client)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		t := newTable(w, "SITE", "BACKGROUND TRAFFIC", "HOURS")
		for _, l := range list {
			rate := fmt.Sprintf("at most %.6g Mbit/s", float64(l.Rate)*8/1e6)
			zone := choose(l.Timezone == "", "by each machine's time zone; set the site's with osteon site timezone", l.Timezone)
			t.row(l.Site, choose(l.Rate == 0, "no limit", rate), choose(l.Hours == "", "always", l.Hours+" "+zone))
		}
		t.flush()
	})
}

func (c siteLimitCmd) limits(ctx context.Context, client *admin.Client) ([]admin.SiteLimit, error) {
	if c.Rate != nil || c.Hours != nil {
		if c.Site == "" {
			return nil, fmt.Errorf("%w: name the site, as in osteon site limit b --rate 20Mbit", term.ErrUsage)
		}
		limit, err := client.SetSiteLimit(ctx, c.Site, admin.SiteLimitRequest{Rate: c.Rate, Hours: c.Hours})
		return []admin.SiteLimit{limit}, err
	}
	list, err := client.SiteLimits(ctx)
	if err != nil || c.Site == "" {
		return list, err
	}
	known, err := client.SiteTimezone(ctx, c.Site) // which finds the site as it was typed
	return slices.DeleteFunc(list, func(l admin.SiteLimit) bool { return l.Site != known.Site }), err
}

type bulkFlags struct {
	Off bool `help:"Take the mark away."`
}

type aeBulkCmd struct {
	Title string `arg:"" optional:"" help:"AE title of the device. Omit it to list the marked devices and tokens."`
	bulkFlags
}

func (c aeBulkCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	return c.run(ctx, g, client, admin.BulkRequest{AE: parse.Trim(c.Title)})
}

type tokenBulkCmd struct {
	Name string `arg:"" optional:"" help:"Name of the HTTP token. Omit it to list the marked devices and tokens."`
	bulkFlags
}

func (c tokenBulkCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	return c.run(ctx, g, client, admin.BulkRequest{Token: parse.Trim(c.Name)})
}

func (f bulkFlags) run(ctx context.Context, g *Globals, client *admin.Client, req admin.BulkRequest) (err error) {
	var list admin.BulkCallers
	if req.Bulk = !f.Off; req.AE+req.Token == "" && !f.Off {
		list, err = client.BulkCallers(ctx)
	} else {
		list, err = client.MarkBulk(ctx, req)
	}
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		if len(list.AEs)+len(list.Tokens) == 0 {
			fmt.Fprintln(w, "no device or token is marked as bulk")
			return
		}
		t := newTable(w, "MARKED AS BULK", "KIND")
		for _, title := range list.AEs {
			t.row(title, "device")
		}
		for _, name := range list.Tokens {
			t.row(name, "token")
		}
		t.flush()
	})
}
