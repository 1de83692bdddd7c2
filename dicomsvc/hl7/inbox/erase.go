package inbox

import (
	"bytes"
	"context"
	"fmt"

	"osteon/dicomsvc/identity"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Erasable returns the text and the entries of the messages that name an erased patient or study.
// Their tickets stay, so that a repeat is not applied again. It fails while such a message waits,
// because its handler could still write the patient to another record.
//
// A refused message has no ticket, so the result first creates one. Otherwise a node would bring
// the message back from its journal.
func (in *Inbox) Erasable(ctx context.Context, erased identity.Erased) ([]catalog.PutWork, error) {
	return messages.Erasable(ctx, in.cfg.Ring.Records(), rec.Erased(erased))
}

// keepTicket returns the change that gives a message a ticket, if it has none.
func keepTicket(s rec.Source, r *record) ([]rec.Change, error) {
	if r.State == Waiting {
		return nil, fmt.Errorf("HL7 message %s still waits to be applied; see osteon hl7 log", r.ID)
	}
	if t, err := tickets.Load(s.Context, s.Catalog, r.ID); t.Base != 0 || err != nil {
		return nil, err
	}
	return []rec.Change{r.ticket(ticket{}, 0)}, nil
}

// textMentions reports whether the text of a refused message holds the ID of an erased patient.
func textMentions(s rec.Source, r *record, erased rec.Erased) (bool, error) {
	if len(erased.Patients) == 0 {
		return false, nil
	}
	ids := map[string]bool{}
	for key := range erased.Patients {
		ids[key.ID] = true
	}
	raw, err := lookup(s.Catalog.Work).raw(s.Context, r)
	if status.IsNotFound(err) { // its removal had begun
		return true, nil
	}
	return mentions(raw, ids), err
}

// mentions reports whether PID-2 to PID-4 or MRG-1 to MRG-4 hold one of the IDs, of any issuer. It
// is for messages whose patient is unknown, so it does not depend on the parser.
func mentions(raw []byte, ids map[string]bool) bool {
	for line := range bytes.FieldsFuncSeq(raw, func(r rune) bool { return r == '\r' || r == '\n' }) {
		first := 1
		if bytes.HasPrefix(line, []byte("PID")) {
			first = 2
		} else if !bytes.HasPrefix(line, []byte("MRG")) {
			continue
		}
		if len(line) < 4 {
			continue
		}
		fields := bytes.SplitN(line, line[3:4], 6)
		for i := first; i < min(len(fields), 5); i++ {
			for repeat := range bytes.SplitSeq(fields[i], []byte("~")) {
				id, _, _ := bytes.Cut(repeat, []byte("^"))
				if ids[string(bytes.TrimSpace(id))] {
					return true
				}
			}
		}
	}
	return false
}

// wasRemoved reports whether only the ticket of a message is left. A journal may still have the rest.
func (in *Inbox) wasRemoved(ctx context.Context, id string) bool {
	_, ticket := tickets.Get(ctx, in.cfg.Catalog.Reader, id)
	_, entry := messages.Get(ctx, in.cfg.Catalog.Reader, id)
	return ticket == nil && status.IsNotFound(entry)
}
