package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/cmd/osteon/credential"
	"osteon/cmd/osteon/term"
	"osteon/node/admin"
	"osteon/node/people"
	"osteon/node/role"
)

type userCmd struct {
	Add    userAddCmd    `cmd:"" help:"Add a local user. From then on, every HTTP caller of the ring needs a sign-in or a token."`
	List   userListCmd   `cmd:"" help:"List the local users."`
	Show   userShowCmd   `cmd:"" help:"Show which rights a person has, and why."`
	Set    userSetCmd    `cmd:"" help:"Change the roles, password or one-time codes of a local user."`
	Remove userRemoveCmd `cmd:"" help:"Remove a local user, and end that user's sessions at once."`
}

// grantFlags are the roles of a user. The limits apply to each of the roles.
type grantFlags struct {
	Role   []string `help:"Roles, separated by commas: clinician, curator, operator, auditor, admin." values:"clinician,curator,operator,auditor,admin"`
	Site   []string `help:"Limit the roles to studies that arrived at these sites. Default: all sites." placeholder:"SITE" limit:""`
	Issuer []string `help:"Limit the roles to patients with this Issuer of Patient ID. Repeat the flag for several. Default: all patients." placeholder:"ISSUER" sep:"none" limit:""`
	View   []string `help:"Limit the roles to matching studies, such as InstitutionName=CLINIC*. If repeated, all conditions must match. Default: all studies." placeholder:"KEYWORD=VALUE" sep:"none" limit:""`
}

func (f grantFlags) grants(warnings io.Writer) (grants []role.Grant, _ error) {
	issuers, err := parseIssuers(warnings, f.Issuer)
	if err != nil {
		return nil, err
	}
	for _, word := range f.Role {
		grants = append(grants, role.Grant{Role: role.Role(word), Sites: f.Site, Issuers: issuers, View: f.View})
	}
	return grants, nil
}

func parseIssuers(warnings io.Writer, texts []string) ([]string, error) {
	issuers, err := role.ParseIssuers(texts)
	warnOfCommas(warnings, issuers)
	return issuers, err
}

func warnOfCommas(w io.Writer, issuers []string) {
	for _, issuer := range issuers {
		if strings.Contains(issuer, ", ") {
			fmt.Fprintf(w, "warning: %q counts as one issuer; "+
				"for several, repeat --issuer or ;issuer=\n", issuer)
		}
	}
}

type userAddCmd struct {
	Name         string     `arg:"" help:"Name of the user: letters, digits, '-', '_' and '.'. Case does not matter."`
	Grants       grantFlags `embed:""`
	PasswordFile string     `help:"File that holds the password of at least 8 characters, or - for standard input. Default: ask on the terminal." placeholder:"FILE"`
	TOTP         bool       `name:"totp" help:"Require a one-time code as well, and print the secret for an authenticator app."`
}

func (c userAddCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if len(c.Grants.Role) == 0 {
		return fmt.Errorf("%w: a user needs --role, such as --role clinician", term.ErrUsage)
	}
	grants, err := c.Grants.grants(g.stderr)
	if err != nil {
		return err
	}
	password, err := credential.NewPassword(ctx, g.stderr, c.PasswordFile)
	if err != nil {
		return err
	}
	u, err := client.AddUser(ctx, people.NewUser{Name: c.Name, Password: password, Grants: grants, TOTP: c.TOTP})
	return printUser(g, u, err)
}

type userSetCmd struct {
	Name         string     `arg:"" help:"Name of the local user."`
	Grants       grantFlags `embed:""`
	PasswordFile string     `help:"File that holds a new password, or - for standard input. The user's sessions end." placeholder:"FILE"`
	TOTP         bool       `name:"totp" xor:"totp" help:"Require one-time codes, and print a new secret for them. The user's sessions end."`
	NoTOTP       bool       `name:"no-totp" xor:"totp" help:"Stop asking for one-time codes. The user's sessions end."`
}

func (c userSetCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if f := c.Grants; len(f.Role) == 0 && len(f.Site)+len(f.Issuer)+len(f.View) > 0 {
		return fmt.Errorf("%w: roles and limits are replaced together: add --role", term.ErrUsage)
	}
	grants, err := c.Grants.grants(g.stderr)
	if err != nil {
		return err
	}
	change := people.UserChange{Grants: grants}
	if c.TOTP || c.NoTOTP {
		change.TOTP = &c.TOTP
	}
	if c.PasswordFile != "" {
		password, err := credential.NewPassword(ctx, g.stderr, c.PasswordFile)
		if err != nil {
			return err
		}
		change.Password = &password
	}
	u, err := client.ChangeUser(ctx, c.Name, change)
	return printUser(g, u, err)
}

type userShowCmd struct {
	Name string `arg:"" optional:"" help:"Name of a local user, or NAME@PROVIDER of a person who is signed in. Default: yourself."`
}

func (c userShowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if c.Name == "" {
		u, err := client.Me(ctx)
		return printUser(g, u, err)
	}
	u, err := client.User(ctx, c.Name)
	return printUser(g, u, err)
}

// printUser prints the user whom a call returned, or returns the error of the call.
func printUser(g *Globals, u people.User, err error) error {
	if err != nil {
		return err
	}
	return g.print(u, func(w io.Writer) {
		fmt.Fprintln(w, term.Escape(u.Name))
		if u.Created != nil {
			fmt.Fprintf(w, "added %s by %s; signs in with %s\n", u.Created.Local().Format(time.DateTime), term.Escape(u.CreatedBy), factors(u))
		}
		t := newTable(w, "ROLE", "BECAUSE", "WHAT IT ALLOWS")
		for _, right := range u.Grants {
			t.row(right.Grant, right.Because, right.May)
		}
		t.flush()
		if e := u.Enrollment; e != nil {
			fmt.Fprintf(w, "\nEnter this secret into the user's authenticator app. It is not shown again.\n%s\n%s\n", e.Secret, e.URL)
		}
	})
}

func factors(u people.User) string {
	if u.TOTP {
		return "password and code"
	}
	return "password"
}

type userListCmd struct{}

func (userListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Users(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		t := newTable(w, "NAME", "SIGNS IN WITH", "ROLES")
		defer t.flush()
		for _, u := range list {
			var grants []string
			for _, right := range u.Grants {
				grants = append(grants, right.String())
			}
			t.row(u.Name, factors(u), strings.Join(grants, ", "))
		}
	})
}

type userRemoveCmd struct {
	Name string `arg:"" help:"Name of the local user."`
}

func (c userRemoveCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	removal, err := client.RemoveUserAndList(ctx, c.Name)
	if err != nil {
		return err
	}
	return printOwnerRemoval(g, c.Name, "removed", removal)
}

// printOwnerRemoval reports the removal of a user or a token.
func printOwnerRemoval(g *Globals, name, state string, r admin.OwnerRemoval) error {
	answer := struct {
		Name  string `json:"name"`
		State string `json:"state"`
		admin.OwnerRemoval
	}{name, state, r}
	return g.print(answer, func(w io.Writer) {
		fmt.Fprintln(w, name, state)
		list := func(fate string, kinds []admin.Owned) {
			for _, o := range kinds {
				fmt.Fprintf(w, "%s: %s (%d): %s", fate, o.Kind, o.Count, strings.Join(o.Names, ", "))
				if more := o.Count - len(o.Names); more > 0 {
					fmt.Fprintf(w, " and %d more", more)
				}
				fmt.Fprintln(w)
			}
		}
		list("ended", r.Ended)
		list("still in force", r.Remains)
		if r.Incomplete != "" {
			fmt.Fprintln(w, "this list may be incomplete:", r.Incomplete)
		}
	})
}
