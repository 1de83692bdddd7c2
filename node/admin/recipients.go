package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/share"
	"osteon/node/config"
)

// This file tells a curator who has already received the studies of a correction.

const (
	// recipientsMax keeps the list readable.
	recipientsMax = 50
	// recipientRecordsMax bounds the audit records that one preview reads.
	recipientRecordsMax = audit.PageMax
)

// addRecipients fills in c.Recipients; c may be nil. A fault of the audit log becomes a warning,
// because it must not hold up a correction.
func (h *trailAPI) addRecipients(ctx context.Context, c *curate.Consequences) {
	if c != nil {
		h.recorder.Flush()
		listRecipients(c, func(study string, limit int) (audit.Page, error) {
			return h.store.List(ctx, audit.Filter{Study: study}, "", limit)
		})
	}
}

func listRecipients(c *curate.Consequences, recordsOf func(study string, limit int) (audit.Page, error)) {
	names, cut, left := map[string]bool{}, false, recipientRecordsMax
	for i, study := range c.Studies {
		if study == "" { // it would select the whole log
			continue
		}
		found, err := recordsOf(study, max(1, left/(len(c.Studies)-i)))
		if err != nil {
			c.Warnings = append(c.Warnings, fmt.Sprintf("Recipients may be missing, because the audit log cannot be read (%v). Try another node.", err))
			break
		}
		cut, left = cut || found.Next != "", left-len(found.Records)
		for _, r := range found.Records {
			if name := recipientOf(r); name != "" {
				names[name] = true
			}
		}
	}
	c.Recipients = slices.Sorted(maps.Keys(names))[:min(len(names), recipientsMax)]
	if cut || len(names) > recipientsMax {
		c.Warnings = append(c.Warnings, "The list of recipients is cut short. An auditor finds all with osteon audit list --study UID.")
	}
}

// recipientOf names who got instances by the request of a record, or returns "". A request that
// failed midway counts.
func recipientOf(r audit.Record) string {
	switch {
	case access.Action(r.Action) != access.Retrieve || r.Instances == 0,
		strings.HasSuffix(r.Operation, "/verify"), strings.HasSuffix(r.Operation, "/held-back"):
		return ""
	case r.Operation == "send" || r.Operation == "forward":
		return "destination " + r.Object
	case r.Operation == "C-MOVE":
		return "AE " + r.Object
	case r.Door == share.Door:
		return "link " + r.Session
	}
	switch r.Kind {
	case "system", "node":
		return ""
	case "person":
		return "user " + r.User
	case "ae":
		return "AE " + r.User
	case "anonymous":
		return "an anonymous caller at " + cmp.Or(r.From, "an unknown address")
	}
	return r.Kind + " " + r.User
}

// undoConsequences previews the undoing of a correction.
func (h *correctionAPI) undoConsequences(c call) (curate.Consequences, error) {
	number, err := strconv.ParseUint(c.path("number"), 10, 64)
	if err != nil {
		return curate.Consequences{}, fmt.Errorf("%w: give the number of a correction; osteon qc history lists them", config.ErrUsage)
	}
	touched, err := h.curate.UndoConsequences(c.ctx, c.by, number)
	if err != nil {
		return curate.Consequences{}, err
	}
	h.trail.addRecipients(c.ctx, touched)
	return *touched, nil
}
