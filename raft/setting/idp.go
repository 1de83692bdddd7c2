package setting

import "encoding/json"

// IdentityProviders holds all identity providers of the ring with their secrets, in the format that
// node/idp defines. Missing: there are none.
var IdentityProviders = Key[json.RawMessage]{"idp/providers", verbatim[json.RawMessage]()}
