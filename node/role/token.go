package role

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Edition is the edition from which every node enforces the roles and limits of this package.
const Edition = 5

// becauseToken is the source of every grant of a token.
const becauseToken = "token"

// recorded lists the roles that a catalog.Bearer can hold, in the order of their bits.
var recorded = []Role{Read, Store, Admin}

// OfTokens returns the roles that a token can have.
func OfTokens() []Role { return append([]Role{Read, Store}, OfPeople()...) }

// ForToken checks the roles that an admin typed for a token, and gives each the limits of limit.
// The error wraps config.ErrUsage.
func ForToken(words []string, limit Grant, nodes []place.Node) (grants []Grant, err error) {
	if len(words) == 0 {
		return nil, fmt.Errorf("%w: a token needs a role: choose from %s", config.ErrUsage, join(OfTokens()))
	}
	for _, word := range words {
		limit.Role, limit.Because = Role(word), becauseToken
		g, err := limit.clean(nodes, OfTokens())
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(grants, func(have Grant) bool { return have.Role == g.Role }) {
			grants = append(grants, g)
		}
	}
	slices.SortFunc(grants, func(a, b Grant) int { return slices.Index(OfTokens(), a.Role) - slices.Index(OfTokens(), b.Role) })
	return grants, nil
}

func grantsKey(t catalog.Bearer) setting.Key[json.RawMessage] {
	return setting.TokenGrants.Key(hex.EncodeToString(t.Hash[:]))
}

// CreatorKey returns the setting that says who created a token.
func CreatorKey(t catalog.Bearer) setting.Key[setting.TokenCreator] {
	return setting.TokenCreators.Key(hex.EncodeToString(t.Hash[:]))
}

// PutToken returns the commands that record a token with the grants from ForToken.
//
// Grants that the token's record cannot hold go into a setting. The record then has a view that
// matches no study, so the token sees nothing without the setting. Errors: catalog.ErrEdition.
func PutToken(cat *catalog.Catalog, t catalog.Bearer, grants []Grant) (_ []catalog.Command, err error) {
	fits := true
	for _, g := range grants {
		if bit := slices.Index(recorded, g.Role); bit >= 0 && len(g.Sites)+len(g.Issuers) == 0 && !g.FollowLinks {
			t.Roles |= 1 << bit
		} else {
			fits = false
		}
	}
	if fits {
		t.Keys, err = config.ParseViewKeys(grants[0].View)
		return []catalog.Command{catalog.PutBearer{Bearer: t}}, err
	}
	if !cat.Reached(Edition) {
		return nil, catalog.ErrEdition
	}
	t.Roles, t.Keys = catalog.RoleRead, []catalog.Key{{Tag: dicom.StudyInstanceUID, Values: []string{"none"}}}
	stored, err := json.Marshal(grants)
	return []catalog.Command{grantsKey(t).Put(stored), catalog.PutBearer{Bearer: t}}, err
}

// RemoveToken returns the commands that revoke a token.
func RemoveToken(cat *catalog.Catalog, t catalog.Bearer) []catalog.Command {
	commands := []catalog.Command{catalog.RemoveBearer{Name: t.Name}}
	if _, err := grantsKey(t).Get(cat); err == nil {
		commands = append(commands, grantsKey(t).Remove())
	}
	if isBulk, _ := setting.BulkTokens.Key(t.Name).Get(cat); isBulk { // most have no mark
		commands = append(commands, setting.BulkTokens.Key(t.Name).Remove())
	}
	if cat.Reached(Edition) {
		commands = append(commands, setting.Emergencies.Key("token/"+t.Name).Remove(), CreatorKey(t).Remove())
	}
	return commands
}

// A Token is a recorded HTTP token with its grants, which all have the same limits.
type Token struct {
	// Bearer has keys only if they are the token's view.
	catalog.Bearer
	Grants []Grant
}

// Tokens returns the ring's HTTP tokens in the order of their names.
func Tokens(ctx context.Context, cat *catalog.Catalog) ([]Token, error) {
	bearers, err := cat.Bearers(ctx)
	if err != nil {
		return nil, err
	}
	list := make([]Token, len(bearers))
	for i, b := range bearers {
		if list[i], err = readToken(cat, b); err != nil {
			return nil, fmt.Errorf("roles of the token %s: %w", b.Name, err)
		}
	}
	return list, nil
}

func readToken(cat *catalog.Catalog, b catalog.Bearer) (Token, error) {
	t := Token{Bearer: b}
	stored, err := grantsKey(b).Get(cat)
	if err == nil {
		t.Keys = nil
		return t, json.Unmarshal(stored, &t.Grants)
	}
	if !errors.Is(err, catalog.ErrNotFound) {
		return t, err
	}
	for bit, r := range recorded {
		if b.Roles&(1<<bit) != 0 {
			t.Grants = append(t.Grants, Grant{Role: r, View: config.FormatViewKeys(b.Keys), Because: becauseToken})
		}
	}
	return t, nil
}
