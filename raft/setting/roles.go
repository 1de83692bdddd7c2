package setting

import (
	"encoding/json"
	"time"
)

// Roles and emergency access. Both need edition 5.
var (
	// TokenGrants holds the roles and limits of an HTTP token that its own record cannot hold, as a
	// list of role.Grant, by the token's SHA-256 in hexadecimal.
	TokenGrants = Family[json.RawMessage]{"token/grants/", verbatim[json.RawMessage]()}
	// Emergencies holds the latest emergency access, by person/NAME or token/NAME.
	Emergencies = Family[Emergency]{"emergency/", record[Emergency]()}
)

// An Emergency is a period in which a clinician sees beyond the limits of the role.
type Emergency struct {
	Reason string    `json:"reason"`
	Until  time.Time `json:"until"`
}
