package setting

import "encoding/json"

// HL7Sender holds the systems that may send HL7 messages, by name in lower case. Package hl7sender
// defines the document. It needs edition 5.
var HL7Sender = Family[json.RawMessage]{"hl7/sender/", verbatim[json.RawMessage]()}
