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

// TokenCreators holds who created an HTTP token, by the token's SHA-256 in hexadecimal. It needs
// edition 6.
var TokenCreators = Family[TokenCreator]{"token/creator/", record[TokenCreator]()}

// A TokenCreator is the caller who created a token.
type TokenCreator struct {
	Version int `json:"version"`
	// By is the caller's kind and name. Owner tells the caller from a namesake.
	By    string `json:"by"`
	Owner string `json:"owner"`
	// IsLent is set if the token works only while that caller is an admin. Mandate is the caller's.
	IsLent  bool   `json:"lent,omitempty"`
	Mandate string `json:"mandate,omitempty"`
	// From lists the networks of the system for which the token was made. Such a token is the ring's.
	From []string `json:"from,omitempty"`
}

// EmergencyLasts is the time from the beginning of an Emergency to its end.
const EmergencyLasts = time.Hour

// An Emergency is a period in which a clinician sees beyond the limits of the role.
type Emergency struct {
	Reason string    `json:"reason"`
	Until  time.Time `json:"until"`
}

// Began returns when the access began.
func (e Emergency) Began() time.Time { return e.Until.Add(-EmergencyLasts) }
