package people

import (
	"context"
	"errors"
	"time"

	"osteon/node/role"
)

// An Identity is a person whom a password or an identity provider has proven.
type Identity struct {
	// Name is the user's name at the provider, without "@PROVIDER".
	Name string `json:"name"`
	// Provider is the name under which the provider is registered. It is empty for a local user.
	Provider string   `json:"provider,omitempty"`
	Groups   []string `json:"groups,omitempty"`
}

// String returns the name of the principal: alice for a local user, and alice@PROVIDER otherwise.
// Neither a local name nor a provider's name contains "@", so no two identities share a name.
func (id Identity) String() string {
	if id.Provider == "" {
		return id.Name
	}
	return id.Name + "@" + id.Provider
}

// An AccessToken is what a provider's valid access token proves.
type AccessToken struct {
	Identity
	// Issued is zero if the token does not say.
	Issued, Expires time.Time
	// Launch is set if the token is for one patient, or has SMART scopes.
	Launch *Launch
	// ListsGroups is set if the provider has stated the groups. Many tokens for APIs lack them.
	ListsGroups bool
	// NoGroups may explain why the groups are missing. A bearer who needs a role gets it as the answer.
	NoGroups *Refusal
}

// ErrRejected is wrapped by a provider that found a password or a token to be wrong, or that does
// not exist. Any other error means that the provider could not be asked.
var ErrRejected = errors.New("the credential is not accepted")

// Providers are the ring's identity providers. The methods must be safe for concurrent use.
type Providers interface {
	// Any reports whether the ring has a provider. It is called for each request and must be quick.
	Any() bool
	// CheckPassword asks the directory of that name. The identity carries the directory's own
	// spelling of the user's name.
	CheckPassword(ctx context.Context, provider, user, password string) (Identity, error)
	// CheckToken verifies a bearer token that is not one of Osteon's. The Service caches a success
	// for a minute at most.
	CheckToken(ctx context.Context, token string) (AccessToken, error)
	// Grants maps the groups of id to roles. known is false if the provider is not registered. It
	// is called for each permission check and must not block.
	Grants(id Identity) (grants []role.Grant, known bool)
}

// noProviders stands for a ring that can have none.
type noProviders struct{}

func (noProviders) Any() bool { return false }

func (noProviders) CheckPassword(context.Context, string, string, string) (Identity, error) {
	return Identity{}, ErrRejected
}

func (noProviders) CheckToken(context.Context, string) (AccessToken, error) {
	return AccessToken{}, ErrRejected
}

func (noProviders) Grants(Identity) ([]role.Grant, bool) { return nil, false }
