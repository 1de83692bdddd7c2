package admin

import (
	"context"
	"fmt"
	"time"

	"osteon/node/config"
	"osteon/node/people"
)

// A FirstAdminLink is the one-time address at which a browser creates the ring's first admin.
type FirstAdminLink struct {
	// Needed is false, and the other fields are empty, once the ring has had a user or an identity
	// provider.
	Needed bool `json:"needed"`
	// Path follows https://HOST:PORT of the node that made it. The secret is in the fragment, which
	// browsers do not send, so no proxy logs it.
	Path    string    `json:"path,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
}

func (h *peopleAPI) firstAdminLink(c call) (FirstAdminLink, error) {
	if underAPI(c.request) {
		return FirstAdminLink{}, fmt.Errorf(
			"%w: only the admin socket gives out this address; run osteon setup on the node", config.ErrUsage)
	}
	secret, expires, err := h.people.InviteFirstAdmin(c.ctx)
	if secret == "" {
		return FirstAdminLink{}, err
	}
	return FirstAdminLink{Needed: true, Path: "/#/welcome?secret=" + secret, Expires: expires}, nil
}

func (h *peopleAPI) createFirstAdmin(c call, req people.FirstAdmin) (people.Ticket, error) {
	t, err := h.people.CreateFirstAdmin(c.ctx, c.by.From, req)
	if err == nil {
		c.setCookie(people.Cookie(c.request, t))
	}
	return t, err
}

// FirstAdminLink returns a one-time address for creating the first admin. Earlier addresses stay
// valid until one is used. Errors: ErrUsage unless the client calls the admin socket.
func (a peopleClient) FirstAdminLink(ctx context.Context) (link FirstAdminLink, err error) {
	err = a.call(ctx, "POST", "/v1/first-admin/link", nil, &link)
	return link, err
}
