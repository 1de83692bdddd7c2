package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/node/people"
	"osteon/node/role"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// ownedNamesMax bounds the names that a removal lists of each kind.
	ownedNamesMax  = 100
	creatorVersion = 1
)

// An OwnerRemoval lists the things that a removed user or a revoked token had created.
type OwnerRemoval struct {
	Ended   []Owned `json:"ended"`
	Remains []Owned `json:"remains"`
	// Incomplete says why the lists may lack something. The removal has succeeded all the same.
	Incomplete string `json:"incomplete,omitempty"`
}

// Owned describes one owner's things of one kind.
type Owned struct {
	Kind  string `json:"kind"` // such as "shared links"
	Count int    `json:"count"`
	// Names holds the first names or IDs, as the commands for that kind take them.
	Names []string `json:"names"`
}

// owners finds out who created what.
type owners struct {
	ring   *cluster.View
	cat    *catalog.Catalog
	people *people.Service
}

// removal lists the things of a user or a token. Call it while the account still exists. No fault
// in the listing may keep an admin from removing the account.
func (o owners) removal(ctx context.Context, p catalog.Principal, created time.Time) OwnerRemoval {
	owner, err := o.ring.OwnerOf(ctx, p)
	ending, remaining, recordsErr := o.ring.OwnedBy(ctx, owner)
	tokens, tokensErr := o.cat.Bearers(ctx)
	for _, t := range tokens {
		creator, err := o.creatorOf(t)
		switch tokensErr = cmp.Or(tokensErr, err); {
		case creator.Owner == owner && creator.IsLent:
			ending["tokens"] = append(ending["tokens"], t.Name)
		case creator.Owner == owner:
			remaining["tokens"] = append(remaining["tokens"], t.Name)
		case creator.Owner == "" && t.Created.After(created):
			const kind = "tokens whose creator is not recorded"
			remaining[kind] = append(remaining[kind], t.Name)
		}
	}
	users, usersErr := o.people.Users(ctx)
	for _, u := range users {
		if u.CreatedBy == p.Name && u.Created != nil && !u.Created.Before(created) {
			remaining["users"] = append(remaining["users"], u.Name)
		}
	}
	r := OwnerRemoval{Ended: listOwned(ending), Remains: listOwned(remaining)}
	if err := cmp.Or(err, recordsErr, tokensErr, usersErr); err != nil {
		r.Incomplete = err.Error()
	}
	return r
}

func listOwned(byKind map[string][]string) []Owned {
	list := []Owned{}
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		names := byKind[kind]
		list = append(list, Owned{Kind: kind, Count: len(names), Names: names[:min(len(names), ownedNamesMax)]})
	}
	return list
}

// creator describes the caller as the creator of a token.
func (o owners) creator(c call) (setting.TokenCreator, error) {
	owner, err := o.ring.OwnerOf(c.ctx, c.by)
	return setting.TokenCreator{Version: creatorVersion, By: access.KindWord(c.by.Kind) + " " + c.by.Name, Owner: owner}, err
}

// creatorOf returns the zero value for a token from before edition 6.
func (o owners) creatorOf(t catalog.Bearer) (setting.TokenCreator, error) {
	creator, err := role.CreatorKey(t).Get(o.cat)
	if errors.Is(err, catalog.ErrNotFound) {
		return creator, nil
	} else if err == nil && creator.Version != creatorVersion {
		err = fmt.Errorf("the creator of the token %s was recorded by a newer release; upgrade this node", t.Name)
	}
	return creator, err
}

// RemoveUserAndList is RemoveUser, and lists the things that the user had created.
func (a peopleClient) RemoveUserAndList(ctx context.Context, name string) (r OwnerRemoval, err error) {
	return r, a.call(ctx, "DELETE", "/v1/users/"+url.PathEscape(name), nil, &r)
}

// RevokeHTTPTokenAndList is RevokeHTTPToken, and lists the things that the token had created.
func (a keyClient) RevokeHTTPTokenAndList(ctx context.Context, name string) (r OwnerRemoval, err error) {
	return r, a.call(ctx, "DELETE", "/v1/http-tokens/"+url.PathEscape(name), nil, &r)
}
