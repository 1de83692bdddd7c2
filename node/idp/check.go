package idp

import (
	"context"
	"errors"
	"fmt"

	"github.com/go-ldap/ldap/v3"

	"osteon/node/config"
	"osteon/node/role"
)

// A Report is the result of testing a provider from one node.
type Report struct {
	// Passed lists the checks that succeeded.
	Passed []string `json:"passed"`
	// Problems lists the checks that failed.
	Problems []string `json:"problems"`
	// User, Groups and Grants describe the user who was looked up in a directory.
	User   string       `json:"user,omitempty"`
	Groups []string     `json:"groups,omitempty"`
	Grants []role.Grant `json:"grants,omitempty"`
}

func (r *Report) note(err error, passed string) (ok bool) {
	if err != nil {
		r.Problems = append(r.Problems, err.Error())
	} else {
		r.Passed = append(r.Passed, passed)
	}
	return err == nil
}

// Test contacts a provider. If user is not empty, it also looks that user up in the directory.
func (r *Registry) Test(ctx context.Context, name, user string) (Report, error) {
	report := Report{Passed: []string{}, Problems: []string{}}
	p, err := r.find(name)
	switch {
	case err != nil:
		return report, err
	case user != "" && p.directory == nil:
		return report, fmt.Errorf("%w: only a directory can look a user up; try osteon login --provider %s", config.ErrUsage, p.Name)
	case !isText(user):
		return report, fmt.Errorf("%w: the user's name must be one line of at most %d bytes", config.ErrUsage, textBytesMax)
	case p.openID != nil:
		p.openID.test(ctx, &report)
		return report, nil
	}
	for _, server := range p.LDAP.URLs {
		_, err := p.directory.askServer(ctx, server, func(conn *ldap.Conn) error {
			entries, err := p.directory.search(conn, ldap.ScopeBaseObject, 1, "(objectClass=*)", "1.1")
			if err == nil && len(entries) == 0 {
				err = fmt.Errorf("%s is not visible; check --base-dn and --bind-dn", p.LDAP.BaseDN)
			}
			return err
		})
		report.note(err, server+" answers and can be searched")
	}
	if user != "" && len(report.Passed) > 0 {
		report.note(p.lookUp(ctx, user, &report), "the user exists and has a role")
	}
	return report, nil
}

func (p *provider) lookUp(ctx context.Context, user string, report *Report) error {
	var found account
	err := p.directory.ask(ctx, func(conn *ldap.Conn) (err error) {
		_, found, err = p.directory.find(conn, user)
		return err
	})
	if err != nil {
		return err
	}
	id, err := p.identity(found)
	if err != nil {
		return err
	}
	report.User, report.Groups, report.Grants = id.String(), found.groups, p.grants(id)
	if len(report.Grants) == 0 {
		return errors.New("no group of the user is mapped to a role, so the user cannot sign in")
	}
	return nil
}

func (o *openID) test(ctx context.Context, report *Report) {
	d, err := o.fetchDiscovery(ctx)
	if !report.note(err, o.Issuer+" publishes its configuration") {
		return
	}
	keys, err := d.keys.fetch(ctx)
	if err == nil && len(keys) == 0 {
		err = errors.New("the provider publishes no signing key of a supported type")
	}
	report.note(err, fmt.Sprintf("signing keys published: %d", len(keys)))
}
