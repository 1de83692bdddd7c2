package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/node/admin"
	"osteon/node/config"
)

type sessionCmd struct {
	List   sessionListCmd   `cmd:"" help:"List who is signed in, at any node."`
	Revoke sessionRevokeCmd `cmd:"" help:"End sessions at once, on every node. The users can sign in again."`
	Idle   sessionIdleCmd   `cmd:"" help:"Show or set how long a session lasts without use."`
}

type sessionListCmd struct {
	User string `help:"List only the sessions of this user." placeholder:"NAME"`
}

func (c sessionListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Sessions(ctx, c.User)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		t := newTable(w, "SESSION", "USER", "FROM", "BEGAN", "LAST USED")
		defer t.flush()
		for _, s := range list {
			if s.AccessToken {
				s.From = "(access token)"
			}
			t.row(s.ID, s.User, s.From, s.Began.Local().Format(time.DateTime), s.LastUsed.Local().Format(time.DateTime))
		}
	})
}

type sessionRevokeCmd struct {
	ID   string `arg:"" optional:"" help:"Session to end, as shown by osteon session list."`
	User string `help:"End every session of this user." placeholder:"NAME" xor:"which"`
	All  bool   `help:"End every session of the ring." xor:"which"`
}

func (c sessionRevokeCmd) Run(ctx context.Context, g *Globals, client *admin.Client) (err error) {
	end := admin.SessionEnd{RingWide: true}
	switch {
	case (c.ID != "") == (c.User != "" || c.All):
		return fmt.Errorf("%w: give one of a session, --user and --all", term.ErrUsage)
	case c.ID != "":
		end, err = client.RevokeSession(ctx, c.ID)
	default:
		err = client.RevokeSessions(ctx, admin.SessionRevocation{Name: c.User, All: c.All})
	}
	if err != nil {
		return err
	}
	return g.print(end, func(w io.Writer) {
		if end.RingWide {
			fmt.Fprintln(w, "revoked")
		} else {
			fmt.Fprintln(w, "revoked on the reachable nodes; the others learn of it when the ring has a quorum again")
		}
	})
}

type sessionIdleCmd struct {
	Time *time.Duration `arg:"" optional:"" help:"New idle time for the whole ring, such as 15m. At most 12h."`
}

func (c sessionIdleCmd) Run(ctx context.Context, g *Globals, client *admin.Client) (err error) {
	var p admin.SessionPolicy
	if c.Time == nil {
		p, err = client.SessionPolicy(ctx)
	} else {
		p, err = client.SetSessionPolicy(ctx, admin.SessionPolicy{Idle: config.Duration(*c.Time)})
	}
	if err != nil {
		return err
	}
	return g.print(p, func(w io.Writer) { fmt.Fprintf(w, "a session ends after %s without use\n", time.Duration(p.Idle)) })
}
