package idp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-ldap/ldap/v3"

	"osteon/node/config"
	"osteon/node/people"
	"osteon/node/role"
)

// A Report is the result of testing a provider from one node.
type Report struct {
	// Passed lists the checks that succeeded.
	Passed []string `json:"passed"`
	// Problems lists the checks that failed.
	Problems []string `json:"problems"`
	// User, Groups and Grants describe the user who was looked up, or the bearer of the token.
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
		return report, fmt.Errorf("%w: only a directory can look a user up; try --token-file, or osteon login --provider %s", config.ErrUsage, p.Name)
	case !isText(user):
		return report, fmt.Errorf("%w: the user's name must be one line of at most %d bytes", config.ErrUsage, textBytesMax)
	case p.openID != nil:
		p.openID.test(ctx, &report)
		return report, nil
	}
	for _, server := range p.LDAP.URLs {
		_, err := p.directory.askServer(ctx, server, p.directory.checkBase)
		report.note(err, server+" answers and can be searched")
	}
	if user != "" && len(report.Passed) > 0 {
		report.note(p.lookUp(ctx, user, r.env.Now(), &report), "the user exists and has a role")
	}
	return report, nil
}

func (p *provider) lookUp(ctx context.Context, user string, now time.Time, report *Report) error {
	var entry *ldap.Entry
	err := p.directory.ask(ctx, func(conn *ldap.Conn) (err error) {
		entry, err = p.directory.find(conn, user)
		return err
	})
	if err != nil {
		return err
	}
	found, err := p.directory.accountOf(ctx, entry)
	return cmp.Or(checkState(entry, now), err, found.ambiguity(), p.describe(found, report))
}

// TestToken tests an OpenID provider, and checks an access token as a request with it is checked.
// It starts no session.
func (s *Service) TestToken(ctx context.Context, name, token string) (Report, error) {
	return s.registry.testToken(ctx, name, token, s.people.CheckRevocation)
}

func (r *Registry) testToken(ctx context.Context, name, token string,
	checkRevocation func(people.AccessToken) error) (Report, error) {
	p, err := r.find(name)
	if err != nil {
		return Report{}, err
	} else if p.openID == nil {
		return Report{}, fmt.Errorf("%w: %s is a directory, which issues no tokens; try --user", config.ErrUsage, p.Name)
	}
	report := Report{Passed: []string{}, Problems: []string{}}
	p.openID.test(ctx, &report)
	issuer, err := r.issuerOf(ctx, token)
	if err == nil && issuer.Name != p.Name {
		err = fmt.Errorf("the token belongs to the provider %s", issuer.Name)
	}
	if !report.note(err, "the token goes to this provider") {
		return report, nil
	}
	proof, found, err := p.checkToken(ctx, token)
	if err == nil {
		err = checkRevocation(proof)
	}
	if !report.note(err, "the token is valid until "+proof.Expires.UTC().Format(time.RFC3339)) {
		return report, nil
	}
	if err := p.describe(found, &report); proof.Launch != nil && proof.Launch.Scoped {
		report.note(nil, "the token opens one patient, and needs no role")
	} else {
		report.note(err, "the bearer has a role")
	}
	return report, nil
}

// describe adds a user to the report. It fails if the user has no role.
func (p *provider) describe(found account, report *Report) error {
	id, err := p.identity(found)
	if err != nil {
		return err
	}
	report.User, report.Groups, report.Grants = id.String(), found.groups, p.grants(id)
	if found.noGroups != nil {
		return found.noGroups
	}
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
