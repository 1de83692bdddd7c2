package dimse

import (
	"context"
	"errors"

	"osteon/dicomsvc/dul"
)

// ErrIdentityIgnored is what a Verify returns for a user identity that is not looked at: the association is judged as if there
// were none, and no response goes out (PS3.7 §D.3.3.7).
var ErrIdentityIgnored = errors.New("user identities are ignored")

// IdentityError is why a user identity was refused, for this node's admin. The peer hears no more than that it was.
type IdentityError struct{ Advice }

func (e *IdentityError) Error() string { return e.Why }

// Identify judges the user identity that a request carries (PS3.7 §D.3.3.7) and gives the server response, which goes
// out only where one was asked for.
//
// A user name alone (type 1) proves nothing and claims nothing here: it is let in, with the empty response that the
// standard has for it, and not used. A passcode, a Kerberos ticket, a SAML assertion and a JSON Web Token (types 2 to 5)
// are shown to be checked: without verify nothing could, so they are refused, as are types that the standard does not have.
// To answer them positively would tell the peer that its user was authenticated.
func Identify(ctx context.Context, r *dul.Request, verify func(context.Context, *dul.Request) ([]byte, error)) (response []byte, rej *dul.Rejection, advice Advice) {
	id := r.User.Identity
	switch {
	case id == nil:
		return nil, nil, Advice{}
	case id.Type < dul.IdentityUsername || id.Type > dul.IdentityJWT:
		return nil, dul.RejectIdentity(), Advice{"the user identity has an unknown type", "report this to the vendor of the peer's software"}
	case verify == nil && id.Type == dul.IdentityUsername:
		return []byte{}, nil, Advice{}
	case verify == nil:
		return nil, dul.RejectIdentity(), Advice{"the peer sent a user identity, but this node is not configured to verify it", "turn user identity negotiation off at the peer"}
	}
	response, err := verify(ctx, r)
	var told *IdentityError
	switch {
	case errors.Is(err, ErrIdentityIgnored):
		return nil, nil, Advice{}
	case errors.As(err, &told):
		return nil, dul.RejectIdentity(), told.Advice
	case err != nil:
		return nil, dul.RejectIdentity(), Advice{"the user identity was not verified", "check whether the credentials configured at the peer are valid"}
	}
	if response == nil {
		response = []byte{}
	}
	return response, nil, Advice{}
}
