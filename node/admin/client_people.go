package admin

import (
	"context"
	"net/url"

	"osteon/node/people"
)

// peopleClient holds the calls about sign-in, users and sessions.
type peopleClient struct{ conn }

// Login checks a password and starts a session. Errors: ErrNotSignedIn for wrong credentials.
func (a peopleClient) Login(ctx context.Context, c people.Credentials) (t people.Ticket, err error) {
	return t, a.call(ctx, "POST", "/v1/login", c, &t)
}

// Logout ends the client's own session.
func (a peopleClient) Logout(ctx context.Context) error {
	return a.call(ctx, "POST", "/v1/logout", nil, new(none))
}

// Me describes the client's own user.
func (a peopleClient) Me(ctx context.Context) (u people.User, err error) {
	return u, a.call(ctx, "GET", "/v1/whoami", nil, &u)
}

// ChangePassword replaces the password of the client's own user, and ends that user's sessions.
func (a peopleClient) ChangePassword(ctx context.Context, change PasswordChange) error {
	return a.call(ctx, "POST", "/v1/password", change, new(none))
}

// Users lists the local users.
func (a peopleClient) Users(ctx context.Context) (list []people.User, err error) {
	return list, a.call(ctx, "GET", "/v1/users", nil, &list)
}

// User says which rights a person has, and why. Errors: ErrNotFound.
func (a peopleClient) User(ctx context.Context, name string) (u people.User, err error) {
	return u, a.call(ctx, "GET", "/v1/users/"+url.PathEscape(name), nil, &u)
}

// AddUser adds a local user. Errors: ErrUsage, ErrRing.
func (a peopleClient) AddUser(ctx context.Context, add people.NewUser) (u people.User, err error) {
	return u, a.call(ctx, "POST", "/v1/users", add, &u)
}

// ChangeUser changes a local user. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a peopleClient) ChangeUser(ctx context.Context, name string, change people.UserChange) (u people.User, err error) {
	return u, a.call(ctx, "POST", "/v1/users/"+url.PathEscape(name), change, &u)
}

// RemoveUser removes a local user. Errors: ErrNotFound, ErrRing.
func (a peopleClient) RemoveUser(ctx context.Context, name string) error {
	return a.call(ctx, "DELETE", "/v1/users/"+url.PathEscape(name), nil, new(none))
}

// Sessions lists the open sessions of a user, or of all users if user is empty.
func (a peopleClient) Sessions(ctx context.Context, user string) (list []people.Session, err error) {
	return list, a.call(ctx, "GET", "/v1/sessions?user="+url.QueryEscape(user), nil, &list)
}

// RevokeSession ends one session. Errors: ErrNotFound.
func (a peopleClient) RevokeSession(ctx context.Context, id string) (end SessionEnd, err error) {
	return end, a.call(ctx, "DELETE", "/v1/sessions/"+url.PathEscape(id), nil, &end)
}

// RevokeSessions ends the sessions of a user, or all sessions. Errors: ErrNotFound, ErrRing.
func (a peopleClient) RevokeSessions(ctx context.Context, which SessionRevocation) error {
	return a.call(ctx, "POST", "/v1/sessions/revoke", which, new(none))
}

// SessionPolicy returns when sessions end.
func (a peopleClient) SessionPolicy(ctx context.Context) (p SessionPolicy, err error) {
	return p, a.call(ctx, "GET", "/v1/session-policy", nil, &p)
}

// SetSessionPolicy sets when sessions end. Errors: ErrUsage, ErrRing.
func (a peopleClient) SetSessionPolicy(ctx context.Context, set SessionPolicy) (p SessionPolicy, err error) {
	return p, a.call(ctx, "PUT", "/v1/session-policy", set, &p)
}
