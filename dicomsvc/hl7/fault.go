package hl7

import "fmt"

// The error codes of HL7 table 0357.
const (
	CodeSegmentSequence = 100
	CodeRequiredField   = 101
	CodeDataType        = 102
	CodeTableValue      = 103
	CodeTooLong         = 104
	CodeMessageType     = 200
	CodeEvent           = 201
	CodeProcessingID    = 202
	CodeVersion         = 203
	CodeUnknownKey      = 204
	CodeDuplicateKey    = 205
	CodeLocked          = 206
	CodeInternal        = 207
)

var codeNames = map[int]string{
	CodeSegmentSequence: "Segment sequence error",
	CodeRequiredField:   "Required field missing",
	CodeDataType:        "Data type error",
	CodeTableValue:      "Table value not found",
	CodeTooLong:         "Value too long",
	CodeMessageType:     "Unsupported message type",
	CodeEvent:           "Unsupported event code",
	CodeProcessingID:    "Unsupported processing id",
	CodeVersion:         "Unsupported version id",
	CodeUnknownKey:      "Unknown key identifier",
	CodeDuplicateKey:    "Duplicate key identifier",
	CodeLocked:          "Application record locked",
	CodeInternal:        "Application internal error",
}

// A Fault says why a message is refused. Ack sends it in the ERR segment. The reason can quote the
// message, so it must not be written to the node's log.
type Fault struct {
	Reject bool   // answer AR; otherwise AE
	Code   int    // from table 0357
	Where  string // a path such as "PID-3", a segment name, or empty
	Reason string
}

// Faultf returns a Fault. It is a rejection (AR) for an unsupported type, event, processing ID or
// version, and for a failure of the receiver. Every other code means wrong content (AE).
func Faultf(code int, where, format string, args ...any) *Fault {
	reject := code >= CodeMessageType && code <= CodeVersion || code == CodeLocked || code == CodeInternal
	return &Fault{Reject: reject, Code: code, Where: where, Reason: fmt.Sprintf(format, args...)}
}

func (f *Fault) Error() string {
	if f.Where == "" {
		return f.Reason
	}
	return f.Where + ": " + f.Reason
}

// quote quotes the beginning of a text for a Fault.
func quote(text string) string { return fmt.Sprintf("%.*q", quoteRunesMax, text) }
