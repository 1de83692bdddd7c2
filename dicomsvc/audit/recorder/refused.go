package recorder

import (
	"context"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/refusal"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// refusedActions holds the action of each DIMSE operation that can fail outside of a guarded call.
var refusedActions = map[string]access.Action{
	"C-FIND": access.Query, "C-MOVE": access.Retrieve, "C-GET": access.Retrieve, "C-STORE": access.Store,
	"N-CREATE": access.Perform, "N-SET": access.Perform, "N-ACTION": access.Perform, "N-GET": access.Worklist,
}

// Refused records an event of the refusal log: a connection or an association that was turned
// away, or a DIMSE operation that failed. DICOMweb records its requests itself.
func Refused(guard *access.Guard, e refusal.Event) {
	r := access.Record{
		Who:    catalog.Principal{From: e.From, Door: access.DoorDIMSE},
		Action: access.SignIn, Operation: e.What, Object: e.Called, Outcome: "refused: " + e.Why,
	}
	if e.Calling != "" {
		r.Who.Kind, r.Who.Name = catalog.PrincipalAE, e.Calling
	} else {
		r.Who.Kind = catalog.PrincipalAnonymous
	}
	err := status.ErrUnsupported
	switch act, isOperation := refusedActions[e.What]; {
	case isOperation:
		// The Guard has recorded denials, unknown destinations, and every store that got as far as
		// the archive.
		if e.Code == "0124" || e.Code == "A801" || act == access.Store && e.Code != "0122" {
			return
		}
		r.Action, r.Object, r.Outcome = act, "", "failed with status "+e.Code+": "+e.Words
	case e.What == "association":
		if strings.Count(e.Code, "/") != 2 { // an abort or a lost connection, and no rejection
			return
		}
		if strings.HasPrefix(e.Code, "1/") {
			err = status.ErrDenied
		}
	case e.What == "TLS", e.What == "presentation contexts" && e.Code == "1":
		err = status.ErrDenied
	case e.What == "HTTP connection":
		r.Who.Door = access.DoorDICOMweb
	case e.What != "connection" && e.What != "presentation contexts":
		return
	}
	guard.Audit(context.Background(), r, err)
}
