package admin

import (
	"osteon/dicomsvc/display"
	"osteon/dicomsvc/hl7/outbox"
)

// outgoingAPI serves the queues of outgoing HL7 messages, and links from the health record.
type outgoingAPI struct {
	outbox  *outbox.Outbox
	display *display.Finder
}

// HL7Retry asks to send a receiver's refused messages again.
type HL7Retry struct {
	Receiver string `json:"receiver"`
}

// HL7Retried is the answer to an HL7Retry.
type HL7Retried struct {
	Queued int `json:"queued"`
}

func (h *outgoingAPI) queues(c call) ([]outbox.Queue, error) { return h.outbox.Queues(c.ctx, c.by) }

func (h *outgoingAPI) retry(c call, q HL7Retry) (HL7Retried, error) {
	queued, err := h.outbox.Retry(c.ctx, c.by, q.Receiver)
	return HL7Retried{queued}, err
}

func (h *outgoingAPI) find(c call, link display.Link) (display.Found, error) {
	found, err := h.display.Find(c.ctx, c.by, link)
	found.Stale = c.verdict.Behind > 0
	c.verdict.Add(found.Verdict())
	return found, err
}
