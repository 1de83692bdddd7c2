package main

import (
	"context"
	"fmt"
	"io"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/status"
	"osteon/node/admin"
	"osteon/node/config"
)

// removalFlags name a study, or a part of it.
type removalFlags struct {
	UID      string   `arg:"" help:"Study Instance UID."`
	Series   string   `help:"Apply to this series only." placeholder:"UID"`
	Instance []string `help:"Apply to these instances only: SOP Instance UIDs, separated by commas." placeholder:"UID"`
}

func (f removalFlags) request() admin.RemovalRequest {
	return admin.RemovalRequest{Series: f.Series, Instances: f.Instance}
}

// rejections are the words for the codes of DCM that reject.
var rejections = map[string]string{"quality": "113001", "safety": "113037", "worklist": "113038", "expired": "113039"}

type studyRejectCmd struct {
	removalFlags
	For string `help:"Reason for the rejection: quality (poor images), safety (patient safety), worklist (wrong worklist entry) or expired (retention period ended)." enum:"quality,safety,worklist,expired" required:""`
}

func (c studyRejectCmd) Run(ctx context.Context, g *Globals) error {
	r := c.request()
	r.Code = rejections[c.For]
	return g.removed(c.UID, "rejected", func(a *admin.Client) error { return a.Reject(ctx, c.UID, r) })
}

type studyRestoreCmd struct{ removalFlags }

func (c studyRestoreCmd) Run(ctx context.Context, g *Globals) error {
	return g.removed(c.UID, "restored", func(a *admin.Client) error { return a.Restore(ctx, c.UID, c.request()) })
}

type studyReadmitCmd struct{ removalFlags }

func (c studyReadmitCmd) Run(ctx context.Context, g *Globals) error {
	return g.removed(c.UID, "readmitted", func(a *admin.Client) error { return a.Readmit(ctx, c.UID, c.request()) })
}

type studyDeleteCmd struct {
	removalFlags
	Reason string `help:"Reason to record. Do not include patient details." required:""`
	Force  bool   `help:"Delete even if the images were not rejected first."`
}

func (c studyDeleteCmd) Run(ctx context.Context, g *Globals) error {
	r := c.request()
	r.Reason, r.Force = c.Reason, c.Force
	return g.removed(c.UID, "deleted", func(a *admin.Client) error { return a.Delete(ctx, c.UID, r) })
}

type studyHoldCmd struct {
	UID    string `arg:"" help:"Study Instance UID."`
	Reason string `help:"Reason to record. Do not include patient details." required:""`
}

func (c studyHoldCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	id, err := client.Hold(ctx, c.UID, admin.RemovalRequest{Reason: c.Reason})
	if err != nil {
		return err
	}
	return g.print(map[string]string{"study": c.UID, "state": "held", "hold": id}, func(w io.Writer) {
		fmt.Fprintf(w, "held; osteon study release %s --hold %s ends it\n", c.UID, id)
	})
}

type studyReleaseCmd struct {
	UID  string `arg:"" help:"Study Instance UID."`
	Hold string `help:"ID of the hold to end. Default: all holds on the study." placeholder:"ID"`
	askFlags
}

func (c studyReleaseCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	asks, err := c.asks(ctx, client)
	if err != nil {
		return err
	}
	if asks {
		if c.Hold != "" {
			return fmt.Errorf("%w: approvers can only release all holds of a study together: leave out --hold", term.ErrUsage)
		}
		return g.ask(ctx, admin.Request{Kind: "release", Studies: []string{c.UID}, Why: c.Reason}, c.signFlags)
	}
	return g.removed(c.UID, "released", func(a *admin.Client) error {
		return a.WithReason(c.Reason).Release(ctx, c.UID, admin.RemovalRequest{Hold: c.Hold})
	})
}

func (g *Globals) removed(study, state string, act func(*admin.Client) error) error {
	client, err := g.admin()
	if err != nil {
		return err
	}
	if err := act(client); err != nil && client.Verdict().IsPart() {
		return fmt.Errorf("%w: %s", term.ErrPartly, status.Message(err, config.ErrRing))
	} else if err != nil {
		return err
	}
	return g.print(map[string]string{"study": study, "state": state}, func(w io.Writer) {
		if fmt.Fprintln(w, state); state == "deleted" {
			fmt.Fprintf(w, "For 30 days, this takes it back: osteon study restore %s\n", study)
		}
	})
}
