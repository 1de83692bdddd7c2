package setting

import "encoding/json"

// AlertReceiver holds the receivers of alerts with their secrets, by name. Package
// node/internal/alert defines the document. It needs edition 6.
var AlertReceiver = Family[json.RawMessage]{"alert/receiver/", verbatim[json.RawMessage]()}
