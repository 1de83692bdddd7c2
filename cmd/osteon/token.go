package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/config"
)

type tokenCmd struct {
	Create tokenCreateCmd `cmd:"" help:"Create a one-time token with which a node joins or, with --http, a bearer token for an HTTP client."`
	List   tokenListCmd   `cmd:"" help:"List the HTTP tokens. Their secrets are not stored and cannot be shown."`
	Bulk   tokenBulkCmd   `cmd:"" help:"Mark an HTTP token as bulk, so that its reads and stores give way to all others."`
	Revoke tokenRevokeCmd `cmd:"" help:"Revoke an HTTP token at once, on every node."`
}

// joinValidity is how long a join token may be used when nothing else is said.
const joinValidity = time.Hour

type tokenCreateCmd struct {
	Site   []string       `help:"Site that the new node must join. With --http, limit the token to studies that arrived at these sites. Default: any site." placeholder:"SITE" limit:""`
	Valid  *time.Duration `help:"How long the token is valid, such as 24h. Default: 1h for a join token; an HTTP token is valid until it is revoked."`
	HTTP   bool           `name:"http" help:"Create a bearer token for HTTP and DICOMweb. Requires --name and --role."`
	Name   string         `help:"Name of the person or system that uses the HTTP token. Audit records show this name."`
	Role   []string       `help:"Roles of the HTTP token, separated by commas: read (search and retrieve), store, clinician, curator, operator, auditor, admin (everything)." values:"read,store,clinician,curator,operator,auditor,admin"`
	Issuer []string       `help:"Limit the HTTP token to patients with this Issuer of Patient ID. Repeat the flag for several. Default: all patients." placeholder:"ISSUER" sep:"none" limit:""`
	View   []string       `help:"Let the HTTP token find and retrieve only matching studies, such as InstitutionName=CLINIC*. If repeated, all conditions must match. Default: all studies." placeholder:"KEYWORD=VALUE" sep:"none" limit:""`
	From   []string       `help:"IP addresses or networks of the system that uses the HTTP token, such as a viewer. The token then works only from there, and outlives you. Without them, it works only while you are an admin." placeholder:"NETWORK"`

	FollowLinks bool `help:"Let a search of the HTTP token for one patient also find the studies of linked identities."`
}

func (c tokenCreateCmd) Run(ctx context.Context, g *Globals) error {
	switch {
	case !c.HTTP && len(c.Site) > 1:
		return fmt.Errorf("%w: a node joins one site: give --site once", term.ErrUsage)
	case c.HTTP && (c.Name == "" || len(c.Role) == 0):
		return fmt.Errorf("%w: an HTTP token needs --name and --role, such as --role read", term.ErrUsage)
	case !c.HTTP && (c.FollowLinks || len(c.From) > 0):
		return fmt.Errorf("%w: --follow-links and --from are for HTTP tokens: add --http", term.ErrUsage)
	case !c.HTTP && (c.Name != "" || len(c.Role)+len(c.View)+len(c.Issuer) > 0):
		return fmt.Errorf("%w: --name, --role, --issuer and --view are for HTTP tokens: add --http", term.ErrUsage)
	}
	client, err := g.admin()
	if err != nil {
		return err
	}
	if c.HTTP {
		return c.createHTTP(ctx, g, client)
	}
	valid := joinValidity
	if c.Valid != nil {
		valid = *c.Valid
	}
	t, err := client.CreateToken(ctx, place.SiteID(strings.Join(c.Site, "")), valid)
	if err != nil {
		return err
	}
	return g.print(t, func(w io.Writer) { fmt.Fprintln(w, t.Token) })
}

func (c tokenCreateCmd) createHTTP(ctx context.Context, g *Globals, client *admin.Client) error {
	issuers, err := parseIssuers(g.stderr, c.Issuer)
	if err != nil {
		return err
	}
	request := admin.HTTPTokenRequest{Name: c.Name, Roles: c.Role, View: c.View, Sites: c.Site, Issuers: issuers, FollowLinks: c.FollowLinks, From: c.From}
	if c.Valid != nil {
		if *c.Valid <= 0 {
			return fmt.Errorf("%w: --valid %s: must be more than 0; leave it out for a token that never expires", term.ErrUsage, *c.Valid)
		}
		request.Valid = config.Duration(*c.Valid)
	}
	t, err := client.CreateHTTPToken(ctx, request)
	if err != nil {
		return err
	}
	return g.print(t, func(w io.Writer) { fmt.Fprintln(w, t.Token) })
}

type tokenListCmd struct{}

func (tokenListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.HTTPTokens(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		t := newTable(w, "NAME", "ROLES", "CREATED", "EXPIRES", "SEES", "CREATED BY")
		defer t.flush()
		for _, token := range list {
			expires := "when revoked"
			if token.Expires != nil {
				expires = token.Expires.Local().Format(time.DateTime)
			}
			creator := cmp.Or(token.CreatedBy, "not recorded")
			switch {
			case len(token.From) > 0:
				creator += " (for " + strings.Join(token.From, ", ") + ")"
			case token.CreatorRemoved && token.IsLent:
				creator, expires = creator+" (removed)", "has ended"
			case token.CreatorRemoved:
				creator += " (removed)"
			}
			t.row(token.Name, strings.Join(token.Roles, ","), token.Created.Local().Format(time.DateTime), expires, token.Sees(), creator)
		}
	})
}

type tokenRevokeCmd struct {
	Name string `arg:"" help:"Name of the HTTP token, as shown by osteon token list."`
}

func (c tokenRevokeCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	removal, err := client.RevokeHTTPTokenAndList(ctx, c.Name)
	if err != nil {
		return err
	}
	return printOwnerRemoval(g, c.Name, "revoked", removal)
}
