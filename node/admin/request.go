package admin

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/identity"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Request asks for something that two approvers must want.
type Request struct {
	ID string `json:"id"` // 32 hexadecimal digits, drawn by whoever asks
	// Kind is "erase", "unfreeze", "add approver", "remove approver", "set limits", "release" (all holds on studies, as of now) or "set retention".
	Kind     string          `json:"kind"`
	Studies  []string        `json:"studies,omitempty"` // to erase or release, in order; of a record those that are still there
	Approver string          `json:"approver,omitempty"`
	Key      string          `json:"key,omitempty"` // Ed25519 public key of a new approver, 64 hexadecimal digits
	Delay    config.Duration `json:"delay,omitempty"`
	PerDay   int             `json:"per_day,omitempty"`
	// Rules are set; one without years removes that of its name.
	Rules []curate.RetentionRule `json:"rules,omitempty"`
	Why   string                 `json:"why"`
	// Patient is set if Studies are all studies of this patient, as ID or ID^^^ISSUER. The erasure then
	// also removes the patient's orders and other planned work. A request forgets it when it ends.
	Patient string `json:"patient,omitempty"`
}

func (r Request) decode() (q catalog.Request, err error) {
	q = catalog.Request{
		Studies: r.Studies, Approver: catalog.Approver{Name: r.Approver}, Why: r.Why,
		Limits: catalog.Limits{Delay: time.Duration(r.Delay), PerDay: r.PerDay}, Rules: r.Rules,
	}
	if r.Kind == catalog.EraseStudies.String() {
		q.Patient = parsePatient(r.Patient)
	}
	if n, err := hex.Decode(q.ID[:], []byte(r.ID[:min(len(r.ID), 2*len(q.ID))])); err != nil || n != len(q.ID) || len(r.ID) != 2*n {
		return q, fmt.Errorf("%w: %.40q is not a request ID: want 32 hexadecimal digits", config.ErrUsage, r.ID)
	}
	if n, err := hex.Decode(q.Approver.Key[:], []byte(r.Key[:min(len(r.Key), 2*len(q.Approver.Key))])); err != nil || r.Key != "" && len(r.Key) != 2*len(q.Approver.Key) {
		return q, fmt.Errorf("%w: the key has %d bytes, so it is not an Ed25519 key", config.ErrUsage, n)
	}
	for k := catalog.EraseStudies; k <= catalog.SetRetention; k++ {
		if k.String() == r.Kind {
			q.Kind = k
			return q, nil
		}
	}
	return q, fmt.Errorf("%w: %.20q is not a kind of request", config.ErrUsage, r.Kind)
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

	// AwaitsClocks is set while the delay waits for the ring to trust its clocks, as after a power cut.
	AwaitsClocks bool `json:"awaits_clocks,omitempty"`

	// ToSign is what the approvers sign. It is set while the request is open.
	ToSign string `json:"to_sign,omitempty"`

	// Duplicates are the patients who are likely the same person as Patient. The erasure keeps them.
	Duplicates []string `json:"duplicates,omitempty"`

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
	Ring      string          `json:"ring_tag"`
	Frozen    *time.Time      `json:"frozen,omitempty"`
	FrozenBy  string          `json:"frozen_by,omitempty"`
	FrozenWhy string          `json:"frozen_why,omitempty"`
	Delay     config.Duration `json:"delay"`
	PerDay    int             `json:"per_day"`
	// Today is how much was deleted since the day began.
	Today     int             `json:"today"`
	Approvers []string        `json:"approvers"`
	Requests  []RequestRecord `json:"requests"` // the oldest first
}

// decide runs act, tells the ring this node's time for any new delay, and reports the new state.
func (h *removalAPI) decide(c call, act func() error) (Safeguards, error) {
	if err := h.withQuorum(c, act); err != nil {
		return Safeguards{}, err
	}
	if err := h.member.Clocks().Report(c.ctx); err != nil { // the loop tells it again
		h.log.Debug("the ring has not heard this node's time", "err", err)
	}
	return h.requests(c)
}

func (h *removalAPI) request(c call, req Request) (Safeguards, error) {
	return h.decide(c, func() error {
		q, err := req.decode()
		if err == nil && strings.TrimSpace(req.Why) == "" {
			err = fmt.Errorf("%w: a reason is required; say why the change is made", config.ErrUsage)
		}
		if err != nil {
			return err
		}
		if len(q.Rules) > 0 {
			if err := h.member.CatchUp(c.ctx); err != nil {
				return err
			}
			if q.Rules, err = h.planRequest(c, q.Rules); err != nil {
				return err
			}
		}
		q.Studies = typedUIDs(q.Studies)
		if q.Kind == catalog.ReleaseHolds {
			if err := h.checkHeld(c, q.Studies); err != nil {
				return err
			}
		}
		if req.Patient != "" && q.Kind == catalog.EraseStudies {
			return h.requestPerson(c, q, req.Patient)
		}
		return h.curate.Request(c.ctx, c.by, q)
	})
}

// checkHeld returns config.ErrNotFound unless at least one of the studies has a hold.
func (h *removalAPI) checkHeld(c call, studies []string) error {
	if err := h.member.CatchUp(c.ctx); err != nil {
		return err
	}
	for _, study := range studies {
		if holds, err := h.cat.HoldsOf(c.ctx, study); err != nil || len(holds) > 0 {
			return err
		}
	}
	return fmt.Errorf("%w: the study has no hold; check it with osteon study show", config.ErrNotFound)
}

// requestPerson requests an erasure, and records whose it is. The studies must be the patient's.
func (h *removalAPI) requestPerson(c call, q catalog.Request, id string) error {
	if err := h.guard.Authorize(c.ctx, c.by, access.Erase); err != nil {
		return err
	}
	patient, err := exactPatient(c, h.query, id)
	if err != nil {
		return err
	}
	own, err := h.erasable(c, patient)
	if err != nil {
		return err
	}
	if q.Patient = patient; !h.cat.Reached(catalog.EditionIdentity) {
		q.Patient = catalog.PatientKey{}
	}
	if slices.ContainsFunc(q.Studies, func(uid string) bool { return !slices.Contains(own, uid) }) {
		return fmt.Errorf("%w: not all of these studies belong to the patient; list the patient's studies again", config.ErrUsage)
	}
	// The patient comes first, so that a crash leaves no request without it. An older request keeps its scope.
	if _, err = h.cat.Request(c.ctx, q.ID); errors.Is(err, catalog.ErrNotFound) {
		hash := setting.PersonHash(h.cat, patient)
		err = h.member.Do(c.ctx, c.by, setting.ErasedPerson(q.ID).Put(hash[:]))
	}
	if err != nil {
		return err
	}
	return h.curate.Request(c.ctx, c.by, q)
}

func (h *removalAPI) answerRequest(c call, req RequestAnswer) (Safeguards, error) {
	return h.decide(c, func() error {
		q, err := Request{ID: c.path("id"), Kind: catalog.EraseStudies.String()}.decode()
		if err != nil {
			return err
		}
		a := catalog.AnswerRequest{ID: q.ID, Withdraw: req.Withdraw, Approver: req.Approver}
		if copy(a.Signature[:], req.Signature); !req.Withdraw && len(req.Signature) != len(a.Signature) {
			return fmt.Errorf("%w: the signature has %d bytes, so it is not an Ed25519 signature", config.ErrUsage, len(req.Signature))
		}
		return h.curate.AnswerRequest(c.ctx, c.by, a)
	})
}

func (h *removalAPI) freeze(c call, req Request) (Safeguards, error) {
	return h.decide(c, func() error {
		return h.curate.Freeze(c.ctx, c.by, req.Why)
	})
}

// RequestAnswer approves a request, with an approver's signature over its text, or withdraws it.
type RequestAnswer struct {
	Withdraw  bool   `json:"withdraw,omitempty"`
	Approver  string `json:"approver,omitempty"`
	Signature []byte `json:"signature,omitempty"`
}

// patientStudies lists all studies of a patient, hidden ones too, and those that any node has acknowledged by now.
func (h *removalAPI) patientStudies(c call) ([]string, error) {
	if err := h.guard.Authorize(c.ctx, c.by, access.Erase); err != nil {
		return nil, err
	}
	key, err := exactPatient(c, h.query, c.query.Get("id"))
	if err != nil {
		return nil, err
	}
	soon, cancel := context.WithTimeout(c.ctx, member.QuorumTimeout)
	defer cancel()
	h.backlog.Applied(soon, "")
	h.member.Gatherer().Gather(soon, "", false)
	return h.erasable(c, key)
}

// erasable returns the studies that the erasure of a patient names. A patient who is known only from
// orders or messages has none.
func (h *removalAPI) erasable(c call, key catalog.PatientKey) ([]string, error) {
	if catalog.PlaceholderID(key.ID) {
		return nil, fmt.Errorf("%w: many people get this placeholder for an ID; erase the person's studies with osteon study erase", config.ErrUsage)
	}
	h.curate.RaiseQuestions(c.ctx) // a stranger's unchecked study would put the uncopied ones in doubt
	survivor, err1 := h.cat.Survivor(c.ctx, key)
	stored, err2 := h.cat.StudiesOfPatient(c.ctx, key, catalog.MaxErasedStudies)
	uncopied, err3 := h.uncopied(c.ctx, key)
	uids, err := append([]string{}, slices.Compact(slices.Sorted(slices.Values(append(uncopied, stored...))))...), errors.Join(err1, err2, err3)
	known := len(uids) > 0
	if !known && err == nil {
		known, err = h.curate.Knows(c.ctx, key)
	}
	switch {
	case err != nil:
		return nil, err
	case survivor != key:
		return nil, fmt.Errorf("%w: the ID was merged into another patient; erase that patient, or undo the merge first", config.ErrNotFound)
	case !known:
		return nil, fmt.Errorf("%w: there is no such patient; see osteon patient list", config.ErrNotFound)
	case (len(stored) == 0 || len(stored) < len(uids)) && !h.cat.Reached(catalog.EditionIdentity):
		return nil, fmt.Errorf("%w: the patient has records or uncopied studies that only a finalized ring can erase; run osteon upgrade finalize", config.ErrUsage)
	case len(uids) > catalog.MaxErasedStudies:
		return nil, fmt.Errorf("%w: the patient has more than %d studies; erase them in several requests (osteon study erase)", config.ErrUsage, catalog.MaxErasedStudies)
	}
	return uids, nil
}

// requests returns what bounds deletions in the ring; without a quorum, as this node knows it.
func (h *removalAPI) requests(c call) (s Safeguards, err error) {
	h.member.TryCatchUp(c.ctx)
	g, err := h.cat.Safeguard(c.ctx)
	if err != nil {
		return s, err
	}
	s = Safeguards{
		Ring: h.cat.RingTag(), Frozen: whenSet(g.Frozen), FrozenBy: g.FrozenBy, FrozenWhy: g.FrozenWhy,
		Delay: config.Duration(g.Limits.Delay), PerDay: g.Limits.PerDay, Today: g.Spent, Approvers: []string{}, Requests: []RequestRecord{},
	}
	approvers, err := h.cat.Approvers(c.ctx)
	if err != nil {
		return s, err
	}
	for _, a := range approvers {
		s.Approvers = append(s.Approvers, a.Name)
	}
	requests, err := h.cat.Requests(c.ctx)
	for _, r := range requests {
		record := h.requestRecord(r)
		if r.Patient.ID != "" && r.Ended.IsZero() && h.guard.PermitsAll(c.by, access.Query) && err == nil {
			record.Duplicates, err = h.duplicatesOf(c, r.Patient)
		}
		s.Requests = append(s.Requests, record)
	}
	return s, err
}

func (h *removalAPI) duplicatesOf(c call, patient catalog.PatientKey) (others []string, _ error) {
	list, err := identity.Register{Service: h.identities}.DuplicatesOf(c.ctx, patient)
	for _, d := range list {
		others = append(others, patientText(d.Patients[1-slices.Index(d.Patients, patient)]))
	}
	return others, err
}

func (h *removalAPI) requestRecord(r *catalog.RequestRecord) RequestRecord {
	out := RequestRecord{
		Request: Request{
			ID: hex.EncodeToString(r.ID[:]), Kind: r.Kind.String(), Studies: r.Studies, Approver: r.Approver.Name,
			Delay: config.Duration(r.Limits.Delay), PerDay: r.Limits.PerDay, Rules: r.Rules, Why: r.Why, Patient: patientText(r.Patient),
		},
		State: r.State.String(), By: byText(h.cat, r.By), At: r.At, Approvals: []string{}, Ended: whenSet(r.Ended),
		Erased: len(r.Erased), Instances: r.Instances, Bytes: r.Bytes, Kept: r.Kept, KeptWhy: r.KeptWhy,
	}
	if r.Approver.Key != (catalog.Approver{}).Key {
		out.Key = hex.EncodeToString(r.Approver.Key[:])
	}
	if r.State == catalog.RequestOpen {
		out.ToSign = string(r.Text(h.cat.RingTag()))
	}
	if r.Ended.IsZero() {
		out.Ends, out.AwaitsClocks = whenSet(r.Ends), h.member.Clocks().HoldUp(r)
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
