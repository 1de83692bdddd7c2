package inbox

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/identity"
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
	ids := map[string]bool{}
	for key := range erased.Patients {
		ids[key.ID] = true
	}
	var tickets, entries, parts []catalog.PutWork
	gone := map[string]bool{}
	for w, err := range in.cfg.Catalog.WorkBetween(ctx, catalog.WorkHL7Message, "", "") {
		if err != nil {
			return nil, err
		}
		r, err := decodeRecord(w)
		if err != nil {
			return nil, err
		}
		named := slices.ContainsFunc(r.Studies, func(uid string) bool { return erased.Studies[uid] }) ||
			slices.ContainsFunc(r.Patients, func(p Patient) bool {
				return erased.Covers(catalog.PatientKey{Issuer: p.Issuer, ID: p.ID}, r.Received)
			})
		if r.State == Refused && len(r.Patients) == 0 && len(ids) > 0 && !named {
			raw, err := lookup(in.cfg.Catalog.Work).raw(ctx, r)
			if err != nil && !status.IsNotFound(err) {
				return nil, err
			}
			named = err != nil || mentions(raw, ids) // without its text, its removal had begun
		}
		if named && r.State == Waiting {
			return nil, fmt.Errorf("HL7 message %s still waits to be applied; see osteon hl7 log", r.ID)
		}
		if named && r.State == Refused {
			t := r.ticket(ticket{}, 0)
			tickets = append(tickets, catalog.PutWork{Kind: t.Kind, Key: t.Key, Index: t.Index, Body: t.Body})
		}
		if named {
			entries, gone[r.ID] = append(entries, w.Removal()), true
		}
	}
	if len(entries) == 0 {
		return nil, nil
	}
	for w, err := range in.cfg.Catalog.WorkBetween(ctx, catalog.WorkHL7Part, "", "") { // a repeat can have parts of its own
		if err != nil {
			return nil, err
		}
		if id, _, _ := strings.Cut(w.Key, "/"); gone[id] {
			parts = append(parts, w.Removal())
		}
	}
	return slices.Concat(tickets, parts, entries), nil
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
