package node

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"osteon/dicomsvc"
	"osteon/raft/catalog"
)

// requestBytesMax bounds a request: the UIDs of catalog.MaxErasedStudies.
const requestBytesMax = 1 << 20

// Request asks for something that two approvers must want.
type Request struct {
	ID string `json:"id"` // 32 hexadecimal digits, drawn by whoever asks
	// Kind is "erase", "unfreeze", "add approver", "remove approver", "set limits", "release" (all holds on studies, as of now) or "set retention".
	Kind     string   `json:"kind"`
	Studies  []string `json:"studies,omitempty"` // to erase or release, in order; of a record those that are still there
	Approver string   `json:"approver,omitempty"`
	Key      string   `json:"key,omitempty"` // Ed25519 public key of a new approver, 64 hexadecimal digits
	Delay    Duration `json:"delay,omitempty"`
	PerDay   int      `json:"per_day,omitempty"`
	// Rules are set; one without years removes that of its name.
	Rules []dicomsvc.RetentionRule `json:"rules,omitempty"`
	Why   string                   `json:"why"`
}

func (r Request) decode() (q catalog.Request, err error) {
	q = catalog.Request{
		Studies: r.Studies, Approver: catalog.Approver{Name: r.Approver}, Why: r.Why,
		Limits: catalog.Limits{Delay: time.Duration(r.Delay), PerDay: r.PerDay}, Rules: r.Rules,
	}
	if n, err := hex.Decode(q.ID[:], []byte(r.ID[:min(len(r.ID), 2*len(q.ID))])); err != nil || n != len(q.ID) || len(r.ID) != 2*n {
		return q, fmt.Errorf("%w: %.40q is no ID of a request: want 32 hexadecimal digits", ErrUsage, r.ID)
	}
	if n, err := hex.Decode(q.Approver.Key[:], []byte(r.Key[:min(len(r.Key), 2*len(q.Approver.Key))])); err != nil || r.Key != "" && len(r.Key) != 2*len(q.Approver.Key) {
		return q, fmt.Errorf("%w: a key of %d bytes: want Ed25519", ErrUsage, n)
	}
	for k := catalog.EraseStudies; k <= catalog.SetRetention; k++ {
		if k.String() == r.Kind {
			q.Kind = k
			return q, nil
		}
	}
	return q, fmt.Errorf("%w: nothing of the kind %.20q can be asked for", ErrUsage, r.Kind)
}

// Text returns what approvers sign, for the ring of that tag. ErrUsage for what is no request.
func (r Request) Text(ring string) ([]byte, error) {
	q, err := r.decode()
	return q.Text(ring), err
}

// RequestRecord is a request and what became of it.
type RequestRecord struct {
	Request
	State     string     `json:"state"` // open, approved, done or withdrawn
	By        string     `json:"by"`    // through whom it came in
	At        time.Time  `json:"at"`
	Approvals []string   `json:"approvals"` // names of approvers
	Ends      *time.Time `json:"ends,omitempty"`
	Ended     *time.Time `json:"ended,omitempty"`

	// Of an erasure: how much is gone, and what was kept.
	Erased    int    `json:"erased,omitempty"`
	Instances int    `json:"instances,omitempty"`
	Bytes     int64  `json:"bytes,omitempty"`
	Kept      int    `json:"kept,omitempty"`
	KeptWhy   string `json:"kept_why,omitempty"`
}

// Safeguards are what bounds deletions, and what waits.
type Safeguards struct {
	// Ring is the tag by which signed texts name the ring.
	Ring      string     `json:"ring_tag"`
	Frozen    *time.Time `json:"frozen,omitempty"`
	FrozenBy  string     `json:"frozen_by,omitempty"`
	FrozenWhy string     `json:"frozen_why,omitempty"`
	Delay     Duration   `json:"delay"`
	PerDay    int        `json:"per_day"`
	// Today is how much was deleted since the day began.
	Today     int             `json:"today"`
	Approvers []string        `json:"approvers"`
	Requests  []RequestRecord `json:"requests"` // the oldest first
}

func (n *Node) requestRoutes(mux *http.ServeMux) {
	decide := func(pattern string, act func(r *http.Request) error) {
		mux.HandleFunc(pattern, answer(func(r *http.Request) (any, error) {
			if err := n.awaitQuorum(r.Context()); err != nil {
				return nil, err
			}
			if err := act(r); err != nil {
				return nil, err
			}
			if err := n.tellClock(r.Context()); err != nil { // the loop tells it again
				n.env.Log.Debug("the ring has not heard this node's time", "err", err)
			}
			return n.Safeguards(r.Context())
		}))
	}
	mux.HandleFunc("GET /v1/requests", answer(func(r *http.Request) (any, error) { return n.Safeguards(r.Context()) }))
	decide("POST /v1/requests", func(r *http.Request) error {
		var req Request
		if err := readRequest(r, requestBytesMax, &req); err != nil {
			return err
		}
		q, err := req.decode()
		if err == nil && strings.TrimSpace(req.Why) == "" {
			err = fmt.Errorf("%w: say why", ErrUsage)
		}
		if err != nil {
			return err
		}
		if len(q.Rules) > 0 {
			if err := n.fresh(r.Context()); err != nil {
				return err
			}
			if q.Rules, err = planRequest(r.Context(), n, q.Rules); err != nil {
				return err
			}
		}
		q.Studies = typedUIDs(q.Studies)
		return n.archive.Request(r.Context(), n.admin(), q)
	})
	decide("POST /v1/requests/{id}", func(r *http.Request) error {
		var req RequestAnswer
		if err := readRequest(r, requestBytesMax, &req); err != nil {
			return err
		}
		q, err := Request{ID: r.PathValue("id"), Kind: catalog.EraseStudies.String()}.decode()
		if err != nil {
			return err
		}
		a := catalog.AnswerRequest{ID: q.ID, Withdraw: req.Withdraw, Approver: req.Approver}
		if copy(a.Signature[:], req.Signature); !req.Withdraw && len(req.Signature) != len(a.Signature) {
			return fmt.Errorf("%w: a signature of %d bytes: want Ed25519", ErrUsage, len(req.Signature))
		}
		return n.archive.AnswerRequest(r.Context(), n.admin(), a)
	})
	decide("POST /v1/freeze", func(r *http.Request) error {
		var req Request
		if err := readRequest(r, requestBytesMax, &req); err != nil {
			return err
		}
		return n.archive.Freeze(r.Context(), n.admin(), req.Why)
	})
	n.keyEpochRoutes(mux)
	mux.HandleFunc("GET /v1/patient/studies", answer(func(r *http.Request) (any, error) {
		return n.PatientStudies(r.Context(), r.URL.Query().Get("id"))
	}))
}

// RequestAnswer approves a request, with an approver's signature over its text, or withdraws it.
type RequestAnswer struct {
	Withdraw  bool   `json:"withdraw,omitempty"`
	Approver  string `json:"approver,omitempty"`
	Signature []byte `json:"signature,omitempty"`
}

// PatientStudies lists all studies of a patient, hidden ones too, and those that any node has acknowledged by now.
func (n *Node) PatientStudies(ctx context.Context, patient string) ([]string, error) {
	if err := n.archive.Authorize(ctx, n.admin(), dicomsvc.ActionErase); err != nil {
		return nil, err
	}
	key, err := typedPatient(patient)
	if err != nil {
		return nil, err
	}
	soon, cancel := context.WithTimeout(ctx, quorumPatience)
	defer cancel()
	n.archive.Applied(soon, "")
	n.gather(soon, "", false)
	uids, err := n.cat.StudiesOfPatient(ctx, key, catalog.MaxErasedStudies)
	switch {
	case err != nil:
		return nil, err
	case len(uids) == 0:
		return nil, fmt.Errorf("patient: %w", ErrNotFound)
	case len(uids) > catalog.MaxErasedStudies:
		return nil, fmt.Errorf("%w: the patient has more than %d studies; name them in parts (osteon study erase)", ErrUsage, catalog.MaxErasedStudies)
	}
	return uids, nil
}

// Safeguards returns what bounds deletions in the ring; without a quorum, as this node knows it.
func (n *Node) Safeguards(ctx context.Context) (s Safeguards, err error) {
	n.hear(ctx)
	g, err := n.cat.Safeguard(ctx)
	if err != nil {
		return s, err
	}
	s = Safeguards{
		Ring: n.cat.RingTag(), Frozen: whenSet(g.Frozen), FrozenBy: g.FrozenBy, FrozenWhy: g.FrozenWhy,
		Delay: Duration(g.Limits.Delay), PerDay: g.Limits.PerDay, Today: g.Spent, Approvers: []string{}, Requests: []RequestRecord{},
	}
	approvers, err := n.cat.Approvers(ctx)
	if err != nil {
		return s, err
	}
	for _, a := range approvers {
		s.Approvers = append(s.Approvers, a.Name)
	}
	requests, err := n.cat.Requests(ctx)
	for _, r := range requests {
		s.Requests = append(s.Requests, n.requestRecord(r))
	}
	return s, err
}

func (n *Node) requestRecord(r *catalog.RequestRecord) RequestRecord {
	out := RequestRecord{
		Request: Request{
			ID: hex.EncodeToString(r.ID[:]), Kind: r.Kind.String(), Studies: r.Studies, Approver: r.Approver.Name,
			Delay: Duration(r.Limits.Delay), PerDay: r.Limits.PerDay, Rules: r.Rules, Why: r.Why,
		},
		State: r.State.String(), By: n.byText(r.By), At: r.At, Approvals: []string{}, Ended: whenSet(r.Ended),
		Erased: len(r.Erased), Instances: r.Instances, Bytes: r.Bytes, Kept: r.Kept, KeptWhy: r.KeptWhy,
	}
	if r.Approver.Key != (catalog.Approver{}).Key {
		out.Key = hex.EncodeToString(r.Approver.Key[:])
	}
	if r.Ended.IsZero() {
		out.Ends = whenSet(r.Ends)
	}
	for _, a := range r.Approvals {
		out.Approvals = append(out.Approvals, a.Approver)
	}
	return out
}

func whenSet(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

// Safeguards returns what bounds deletions, and the requests that there are.
func (a *Admin) Safeguards(ctx context.Context) (s Safeguards, err error) {
	return s, a.call(ctx, "GET", "/v1/requests", nil, &s)
}

// Request records a request. Errors: ErrUsage, ErrRing, and others that say what stands against it.
func (a *Admin) Request(ctx context.Context, r Request) (s Safeguards, err error) {
	return s, a.call(ctx, "POST", "/v1/requests", r, &s)
}

// AnswerRequest approves or withdraws a request. Errors: ErrNotFound, and as of Request.
func (a *Admin) AnswerRequest(ctx context.Context, id string, answer RequestAnswer) (s Safeguards, err error) {
	return s, a.call(ctx, "POST", "/v1/requests/"+url.PathEscape(id), answer, &s)
}

// Freeze stops every deletion and erasure. Errors: ErrRing.
func (a *Admin) Freeze(ctx context.Context, why string) (s Safeguards, err error) {
	return s, a.call(ctx, "POST", "/v1/freeze", Request{Why: why}, &s)
}

// PatientStudies lists all studies of a patient, written ID or ID^^^ISSUER, hidden ones included. Errors: ErrNotFound.
func (a *Admin) PatientStudies(ctx context.Context, patient string) (uids []string, err error) {
	return uids, a.call(ctx, "GET", "/v1/patient/studies?id="+url.QueryEscape(patient), nil, &uids)
}
