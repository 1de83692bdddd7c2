package access

import "osteon/raft/catalog"

// An Action is the kind of operation that a principal asks for. Audit records show its value.
type Action string

// Actions of modalities, workstations and other clients.
const (
	Store    Action = "store"
	Query    Action = "query"
	Retrieve Action = "retrieve"
	Commit   Action = "commitment"
	Worklist Action = "worklist"
	MPPS     Action = "mpps"
	// Schedule plans work for others: worklist items and workitems.
	Schedule Action = "schedule"
	// Perform claims, changes and follows planned work.
	Perform Action = "perform"
	// BreakGlass begins emergency access.
	BreakGlass Action = "emergency"
	// Share creates links that open studies without an account.
	Share Action = "share"
	// Send queues studies for a registered AE or DICOMweb server.
	Send Action = "send"
	// Annotate adds measurements, key images and labels to a study that the caller can see.
	Annotate Action = "annotate"
)

// Actions of administrators. Admin covers every operation that has no action of its own.
const (
	Admin   Action = "admin"
	Reject  Action = "reject"
	Restore Action = "restore"
	Delete  Action = "delete"
	Readmit Action = "readmit"
	Hold    Action = "hold"
	Erase   Action = "erase"
	// Observe reads the state of the ring. It shows no patient data.
	Observe Action = "observe"
	// Operate changes the ring's nodes, disks and background work. It shows no patient data.
	Operate Action = "operate"
	// Curate shows or changes patient data beyond a query, hidden studies included.
	Curate Action = "curate"
	// Audit reads and verifies the audit log, which names patients.
	Audit Action = "audit"
)

// SignIn is the action of records about signing in and out. No policy is asked about it.
const SignIn Action = "sign-in"

// A Policy decides whether a principal may act. The zero value allows everything.
type Policy struct {
	// Allow reports whether p may act; nil allows everything. It must not block.
	Allow func(p catalog.Principal, act Action) bool
	// Quality reports whether p still sees instances that were rejected for quality; nil: nobody does.
	Quality func(p catalog.Principal) bool
	// Links reports whether the DICOM queries of p follow patient links; nil: nobody's do.
	Links func(p catalog.Principal) bool
	// Bulk reports whether the reads and stores of p give way to all others; nil: nobody's do.
	Bulk func(p catalog.Principal) bool
	// Limits returns the studies for which Allow holds: all if limited is false, and otherwise those
	// within any of the limits. nil: nobody is limited.
	Limits func(p catalog.Principal, act Action) (limits []Limit, limited bool)
	// ReadOnly reports whether p may only read under an action that also covers changes, as MPPS
	// does. It may be nil.
	ReadOnly func(p catalog.Principal, act Action) bool
	// Emergency returns the reason of the emergency access that p has now, or "". It may be nil.
	Emergency func(p catalog.Principal) string
	// Mandate returns what the policy needs to know the rights of p after its session has ended; see
	// Delegate. It may be nil.
	Mandate func(p catalog.Principal) string
	// KnowsAnnotate says that Allow and Limits decide about Annotate. Otherwise they are asked about
	// Store instead, so that a policy which only lists what it forbids stays read-only.
	KnowsAnnotate bool
}

// known returns the action about which the policy is asked.
func (p *Policy) known(act Action) Action {
	if act == Annotate && !p.KnowsAnnotate {
		return Store
	}
	return act
}
