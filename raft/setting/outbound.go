package setting

import "encoding/json"

// De-identification and routing. These settings need edition 5. The package that each comment names
// defines the document.
var (
	// DeidProfile holds the de-identification profiles, by name (deid/project).
	DeidProfile = Family[json.RawMessage]{"deid/profile/", verbatim[json.RawMessage]()}
	// DeidKey holds the secret key of each profile, by name (deid/project). Never show or log it.
	DeidKey = Family[[]byte]{"deid/key/", verbatim[[]byte]()}
	// DeviceRule holds the rules for what a device sends or receives, by name (route).
	DeviceRule = Family[json.RawMessage]{"device/rule/", verbatim[json.RawMessage]()}
	// Route holds the routing rules, by name (route).
	Route = Family[json.RawMessage]{"route/rule/", verbatim[json.RawMessage]()}
	// WebhookHost holds the hosts that webhooks may call (webhook).
	WebhookHost = Family[json.RawMessage]{"route/host/", verbatim[json.RawMessage]()}
)
