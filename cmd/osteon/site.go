package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/safety"
)

type siteCmd struct {
	Pause    sitePauseCmd    `cmd:"" help:"Start maintenance before you power off a site. No new data is placed there, and its data is not rebuilt elsewhere."`
	Resume   siteResumeCmd   `cmd:"" help:"End the maintenance of a site."`
	Limit    siteLimitCmd    `cmd:"" help:"Show or set how much of a site's line sealing, repair and other background work may use."`
	Majority siteMajorityCmd `cmd:"" help:"Show or choose which of two sites has most votes. That site keeps the quorum when the other is lost."`
	Timezone siteTimezoneCmd `cmd:"" help:"Show or set the time zone to assume when a site's scanners send dates and times without one."`
}

type siteMajorityCmd struct {
	Site  place.SiteID `arg:"" optional:"" help:"Name of the site that gets most votes. Omit it to show the votes."`
	Clear bool         `help:"Forget the choice, and let the ring place the votes."`
}

func (c siteMajorityCmd) Run(ctx context.Context, g *Globals, client *admin.Client) (err error) {
	var m safety.Majority
	switch {
	case c.Clear && c.Site != "":
		err = fmt.Errorf("%w: give a site or --clear, not both", term.ErrUsage)
	case c.Clear || c.Site != "":
		m, err = client.ChooseMajority(ctx, c.Site)
	default:
		m, err = client.Majority(ctx)
	}
	if err != nil {
		return err
	}
	return g.print(m, func(w io.Writer) {
		t := newTable(w, "SITE", "VOTES", "MAJORITY", "CHOSEN")
		for _, site := range slices.Sorted(maps.Keys(m.Votes)) {
			t.row(site, m.Votes[site], choose(site == m.Site, "yes", "no"), choose(site == m.Chosen, "yes", "no"))
		}
		t.flush()
		printAdvice(w, m.Advice)
	})
}

type siteTimezoneCmd struct {
	Site     place.SiteID `arg:"" help:"Name of the site, as shown by osteon node list."`
	Timezone string       `arg:"" optional:"" help:"Time zone such as Europe/Berlin, or off for none. Omit it to show the current one."`
}

func (c siteTimezoneCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	var s admin.SiteTimezone
	var err error
	switch c.Timezone {
	case "":
		s, err = client.SiteTimezone(ctx, c.Site)
	case config.Off:
		s, err = client.SetSiteTimezone(ctx, c.Site, "")
	default:
		s, err = client.SetSiteTimezone(ctx, c.Site, c.Timezone)
	}
	if err != nil {
		return err
	}
	return g.print(s, func(w io.Writer) {
		if s.Timezone == "" {
			fmt.Fprintf(w, "site %s has no time zone: dates and times without an offset from UTC are left as they are\n", s.Site)
			return
		}
		fmt.Fprintf(w, "site %s: dates and times without an offset from UTC are read as %s time\n", s.Site, s.Timezone)
	})
}

type sitePauseCmd struct {
	Site place.SiteID  `arg:"" help:"Name of the site, as shown by osteon node list."`
	For  time.Duration `help:"Maximum length of the maintenance. After that, the ring rebuilds any data that is still unavailable." default:"8h"`
	Why  string        `help:"Reason to record. Do not include patient details." placeholder:"TEXT"`
	forceFlag
	DryRun bool `help:"Show the effect without changing anything."`
}

func (c sitePauseCmd) Run(ctx context.Context, g *Globals) error {
	return g.changeSite(ctx, c.Site, "pause", safety.DutyRequest{Why: c.Why, For: config.Duration(c.For), Force: c.Force, DryRun: c.DryRun})
}

type siteResumeCmd struct {
	Site place.SiteID `arg:"" help:"Name of the site, as shown by osteon node list."`
}

func (c siteResumeCmd) Run(ctx context.Context, g *Globals) error {
	return g.changeSite(ctx, c.Site, "resume", safety.DutyRequest{})
}

func (g *Globals) changeSite(ctx context.Context, site place.SiteID, act string, req safety.DutyRequest) error {
	client, err := g.admin()
	if err != nil {
		return err
	}
	r, err := client.ChangeSite(ctx, site, act, req)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printDuty(w, r, "AFTER") })
}
