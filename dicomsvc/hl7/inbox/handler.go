package inbox

import (
	"context"
	"time"

	"osteon/dicomsvc/hl7"
	"osteon/raft/catalog"
)

// Door is the catalog.Principal.Door of HL7 senders.
const Door = "hl7"

// Received is a message together with the facts of its arrival.
type Received struct {
	// ID is the same for every repeat of the message, at every node.
	ID [32]byte
	// At is the time of the first receipt. A replay keeps it.
	At time.Time
	// Site is the site of the node that received the message.
	Site string
	// Sender is the registration at the time of receipt or replay. An empty Issuer or Zone has been
	// filled in from the settings of the receiving node.
	Sender Sender
	// Who stands for the sender in the catalog and the audit log. The policy allows it every action.
	Who catalog.Principal
	// Replayed is set if an administrator asked to apply the message again.
	Replayed bool
	Message  *hl7.Message
}

// An Effect is what a message changed. The log shows it.
type Effect struct {
	// Summary is one sentence for the interface engineer.
	Summary     string
	Patients    []catalog.PatientKey
	Studies     []string
	Corrections []uint64
	// Doubt is set if a question went to quality control.
	Doubt bool
	// Ignored is set if nothing of what the message asks for was done. Summary says why.
	Ignored bool
}

// A Handler gives messages of some types their effect.
type Handler interface {
	// Check decides from the message alone whether it can be used, so it also works on an island.
	// It returns nil or an *hl7.Fault.
	Check(Received) error
	// Apply makes the change. It must be idempotent: after a crash, or while two nodes own the inbox,
	// it can run again, also beside or after later messages. An *hl7.Fault is final. After any other
	// error, Apply is called again.
	Apply(context.Context, Received) (Effect, error)
}
