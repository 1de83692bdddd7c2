package catalog

import (
	"crypto/ed25519"
	"fmt"
	"slices"
	"time"

	"osteon/erasure/place"
	"osteon/erasure/plant"
)

// Keys of tableSafeguard.
const (
	safeguardFrozen = "frozen" // since | by whom | why
	safeguardLimits = "limits" // delay | studies a day
	safeguardDay    = "day"    // studies deleted since it began | stopwatch
)

// approverPatience is how much longer somebody waits who wants to become an approver and whom two others could have approved.
const approverPatience = 4

// putRequest applies a PutRequest.
func (s *state) putRequest(c PutRequest) (Result, error) {
	known, err := s.request(c.ID)
	if err != nil {
		return Result{}, err
	}
	if known != nil {
		if known.State == RequestOpen && string(appendRequest(nil, &known.Request)) != string(appendRequest(nil, &c.Request)) {
			return refuse(CodeRaced, "another request has this ID"), nil
		}
		return Result{}, nil
	}
	r := &RequestRecord{Request: c.Request, By: s.by, At: s.now, OfPerson: c.Patient.ID != ""}
	refusal, err := s.checkRequest(r)
	if err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	able, err := s.reached(EditionIdentity)
	if able {
		err = s.bind(r, nil)
	}
	if err != nil {
		return Result{}, err
	}
	if r.Kind == AdmitApprover {
		if done, err := s.awaitAdmission(r); done || err != nil {
			return Result{}, err
		}
	}
	s.keepRequest(r)
	return Result{}, nil
}

// checkRequest tells why a request is not taken, with CodeOK when it is.
func (s *state) checkRequest(r *RequestRecord) (Result, error) {
	open, err := s.openRequests()
	if err != nil {
		return Result{}, err
	}
	if len(open) >= maxOpenRequests {
		return refuse(CodeInvalid, "256 requests are open; withdraw some"), nil
	}
	frozen, err := s.frozen()
	if err != nil {
		return Result{}, err
	}
	approvers, err := s.approvers()
	if err != nil {
		return Result{}, err
	}
	named := slices.ContainsFunc(approvers, func(a Approver) bool { return a.Name == r.Approver.Name })
	switch {
	case r.Kind == Unfreeze && !frozen:
		return refuse(CodeUnknown, "nothing is frozen"), nil
	case frozen && (r.Kind == EraseStudies || r.Kind == SetLimits):
		return refuse(CodeFrozen, "deletions are frozen"), nil
	case r.Kind == DismissApprover && !named:
		return refuse(CodeUnknown, "no approver has this name"), nil
	case r.Kind == AdmitApprover && named:
		return refuse(CodeRaced, "an approver has this name already"), nil
	case r.Kind == AdmitApprover && slices.ContainsFunc(approvers, func(a Approver) bool { return a.Key == r.Approver.Key }):
		return refuse(CodeRaced, "an approver has this key already; each approver needs a separate key"), nil
	}
	return Result{}, nil
}

// awaitAdmission lets a new approver in at once while there was never a study, else when his delay is over.
func (s *state) awaitAdmission(r *RequestRecord) (done bool, err error) {
	approvers, err := s.approvers()
	if err != nil {
		return false, err
	}
	limits, err := s.limits()
	if err != nil {
		return false, err
	}
	fresh, err := s.isNew()
	if err != nil {
		return false, err
	}
	if fresh {
		return true, s.carryOut(r)
	}
	if r.watch.length = max(limits.Delay, standardLimits.Delay); len(approvers) >= 2 {
		r.watch.length *= approverPatience
	}
	return false, nil
}

// isNew reports whether the ring never had a study.
func (s *state) isNew() (bool, error) {
	n, err := s.count(metaChanges)
	return n == 0, err
}

// answerRequest applies an AnswerRequest.
func (s *state) answerRequest(c AnswerRequest) (Result, error) {
	r, err := s.request(c.ID)
	if err != nil {
		return Result{}, err
	}
	if r == nil {
		return refuse(CodeUnknown, "no such request"), nil
	}
	if c.Withdraw {
		switch r.State {
		case RequestDone:
			return refuse(CodeUnknown, "the request was carried out already"), nil
		case RequestOpen, RequestApproved:
			r.State, r.Ended, r.Studies = RequestWithdrawn, s.now, nil
			err = s.unbind(r)
			s.keepRequest(r)
		}
		return Result{}, err
	}
	if slices.ContainsFunc(r.Approvals, func(a Approval) bool { return a.Approver == c.Approver }) {
		return Result{}, nil
	}
	if r.State != RequestOpen {
		return refuse(CodeUnknown, "the request is not open any more"), nil
	}
	approvers, err := s.approvers()
	if err != nil {
		return Result{}, err
	}
	i := slices.IndexFunc(approvers, func(a Approver) bool { return a.Name == c.Approver })
	if i < 0 || !ed25519.Verify(approvers[i].Key[:], SignedBytes(r.Text(ringTag(s.sealed.keys))), c.Signature[:]) {
		return refuse(CodeUnsigned, "the signature does not match this approver's key and the text of this request"), nil
	}
	r.Approvals = append(r.Approvals, Approval{Approver: c.Approver, At: s.now})
	if len(r.Approvals) < 2 && !plant.Is(plant.ApprovedByOne) {
		s.keepRequest(r)
		return Result{}, nil
	}
	if r.Kind != EraseStudies {
		return Result{}, s.carryOut(r)
	}
	limits, err := s.limits()
	if err != nil {
		return Result{}, err
	}
	r.State, r.watch = RequestApproved, stopwatch{length: limits.Delay}
	s.keepRequest(r)
	return Result{}, nil
}

// carryOut does what a request other than an erasure asks for.
func (s *state) carryOut(r *RequestRecord) error {
	r.State, r.Ended = RequestDone, s.now
	s.keepRequest(r)
	switch r.Kind {
	case Unfreeze:
		return s.unfreeze()
	case AdmitApprover:
		if refusal, err := s.checkRequest(r); err != nil || refusal.Code != CodeOK { // somebody else was faster
			r.State = RequestWithdrawn
			s.keepRequest(r)
			return err
		}
		s.set(keyText(tableApprover, r.Approver.Name), append([]byte{requestVersion}, r.Approver.Key[:]...))
	case DismissApprover:
		s.delete(keyText(tableApprover, r.Approver.Name))
		return s.forgetApprovals(r.Approver.Name)
	case SetLimits:
		s.set(keyText(tableSafeguard, safeguardLimits), appendUint(appendInt([]byte{requestVersion}, int64(r.Limits.Delay)), uint64(r.Limits.PerDay)))
	case ReleaseHolds:
		return s.releaseHolds(r)
	case SetRetention:
		for i := range r.Rules {
			c, err := r.Rules[i].setting()
			if err != nil {
				return s.fault(err)
			}
			s.putSetting(c)
		}
	}
	return s.err
}

// forgetApprovals takes back what somebody approved who is no approver any more.
func (s *state) forgetApprovals(name string) error {
	open, err := s.openRequests()
	for _, r := range open {
		before := len(r.Approvals)
		r.Approvals = slices.DeleteFunc(r.Approvals, func(a Approval) bool { return a.Approver == name })
		if len(r.Approvals) == before {
			continue
		}
		if r.State == RequestApproved {
			r.State, r.watch = RequestOpen, stopwatch{}
		}
		s.keepRequest(r)
	}
	return err
}

// freeze applies a Freeze.
func (s *state) freeze(c Freeze) (Result, error) {
	frozen, err := s.frozen()
	if frozen || err != nil {
		return Result{}, err
	}
	row := appendString(appendTime([]byte{requestVersion}, s.now), s.by.Name)
	s.set(keyText(tableSafeguard, safeguardFrozen), appendString(row, c.Why))
	return Result{}, nil
}

// unfreeze ends a Freeze. What was waiting begins to wait anew, so that there is time to look at it.
func (s *state) unfreeze() error {
	s.delete(keyText(tableSafeguard, safeguardFrozen))
	open, err := s.openRequests()
	for _, r := range open {
		if r.Kind == EraseStudies {
			r.watch.marks = nil
			s.keepRequest(r)
		}
	}
	return err
}

// reportNode applies a ReportNode.
func (s *state) reportNode(c ReportNode) (Result, error) {
	nodes, err := s.membersOfRing()
	if err != nil {
		return Result{}, err
	}
	if !slices.Contains(nodes, c.Node) {
		return refuse(CodeUnknown, "no such node"), nil
	}
	if err := s.noteKeys(&c); err != nil || c.At.IsZero() {
		return Result{}, err
	}
	if err := s.readDay(c, nodes); err != nil {
		return Result{}, err
	}
	frozen, err := s.frozen()
	if err != nil {
		return Result{}, err
	}
	open, err := s.openRequests()
	if err != nil {
		return Result{}, err
	}
	left := erasedAtOnce
	for _, r := range open {
		if frozen && r.Kind == EraseStudies {
			continue
		}
		r.watch.read(c.Node, c.At)
		switch {
		case r.State == RequestApproved && (!r.watch.running() || r.watch.over(nodes)):
			err = s.erase(r, &left)
		case r.Kind == AdmitApprover && r.watch.over(nodes):
			err = s.carryOut(r)
		default:
			s.keepRequest(r)
		}
		if err != nil {
			return Result{}, err
		}
	}
	return Result{}, nil
}

// erase erases up to left studies of a request whose delay is over. What is held stays, and needs another request.
func (s *state) erase(r *RequestRecord, left *int) error {
	if restoring, err := s.restoring(); *left == 0 || restoring || err != nil {
		s.keepRequest(r)
		return err
	}
	bound, err := s.newErasure(r)
	if err != nil {
		return err
	}
	for ; len(r.Studies) > 0 && *left > 0; *left-- {
		uid := r.Studies[0]
		row, err := s.study(uid)
		if err != nil {
			return err
		}
		instances, bytes, patient := 0, int64(0), PatientKey{}
		if row != nil {
			instances, bytes, patient = row.versions, row.bytes, row.patient
		}
		moved, err := s.hasMoved(uid)
		if err != nil {
			return err
		}
		result := refuse(CodeRaced, "series were moved into or out of it, so old copies of their packs would still be readable; undo that first")
		why, err := bound.spares(uid, row)
		if why != "" {
			result = refuse(CodeRaced, why)
		} else if !moved && err == nil {
			result, err = s.eraseWithCopies(r, uid)
		}
		if err == nil {
			err = s.dropGone()
		}
		if err != nil {
			return err
		}
		if result.Code == CodeLimited { // it goes on tomorrow
			break
		}
		r.Studies = r.Studies[1:]
		if result.Code != CodeOK {
			r.Kept, r.KeptWhy = r.Kept+1, result.Detail
			if bound != nil {
				r.except("A study was kept: " + result.Detail + ".")
			}
			continue
		}
		if err := firstError(s.forgetCorrections(uid, bound != nil), s.eraseInCopies(uid), s.noteErased(uid, patient)); err != nil {
			return err
		}
		r.Erased = append(r.Erased, s.sealed.keys.hash(uid))
		r.Instances, r.Bytes = r.Instances+instances, r.Bytes+bytes
	}
	done := len(r.Studies) == 0
	if done {
		done, err = bound.finish()
	}
	if done {
		r.Studies, r.State, r.Ended = nil, RequestDone, s.now
		err = firstError(err, s.unbind(r))
	}
	s.keepRequest(r)
	return err
}

// hasMoved reports whether a study shows series of others, or others series of it.
func (s *state) hasMoved(study string) (bool, error) {
	away, err := s.keysWith(appendKeyString(keyOf(tableMoved), study))
	if len(away) > 0 || err != nil {
		return true, err
	}
	return s.receives(study)
}

// forgetCorrections removes what corrections say of a study. Those of its patient stay: they are for studies to come.
func (s *state) forgetCorrections(study string, reasons bool) error {
	if any, err := s.corrected(); !any || err != nil {
		return err
	}
	all, err := s.correctionsIn(keyCorrectionsOf(correctionsOfStudy, study))
	for _, r := range all {
		if r.Study == study && (reasons || len(r.PatientAttributes)+len(r.Attributes) > 0) {
			if reasons {
				r.Why, r.UndoneWhy = erasedWhy, ""
			}
			r.PatientAttributes, r.Attributes, r.names = nil, nil, nil
			s.keepCorrection(r)
		}
	}
	return err
}

// spend counts one deletion, or refuses it when the day has had as many as it may. Rings that have not agreed on this edition count nothing.
func (s *state) spend() (Result, error) {
	if ok, err := s.reached(2); !ok || err != nil {
		return Result{}, err
	}
	limits, err := s.limits()
	if err != nil {
		return Result{}, err
	}
	day, err := s.day()
	if err != nil {
		return Result{}, err
	}
	if day.spent >= limits.PerDay {
		return refuse(CodeLimited, fmt.Sprintf("the daily limit of %d deleted studies is reached", limits.PerDay)), nil
	}
	day.spent++
	s.setDay(day)
	return Result{}, nil
}

// day counts what was deleted since it began.
type day struct {
	spent int
	watch stopwatch
}

func (s *state) day() (day, error) {
	row, err := s.get(keyText(tableSafeguard, safeguardDay))
	if row == nil || err != nil {
		return day{watch: stopwatch{length: dayLength}}, err
	}
	d, err := decodeDay(row)
	if err != nil {
		return day{}, s.fault(err)
	}
	return d, nil
}

func decodeDay(b []byte) (day, error) {
	d := &decoder{b: b}
	d.version(requestVersion)
	v := day{spent: d.size(maxPerDay), watch: decodeStopwatch(d)}
	return v, rowError("day", d)
}

func (s *state) setDay(d day) {
	s.set(keyText(tableSafeguard, safeguardDay), d.watch.append(appendUint([]byte{requestVersion}, uint64(d.spent))))
}

// readDay lets a day end once most clocks say so.
func (s *state) readDay(c ReportNode, nodes []place.NodeID) error {
	day, err := s.day()
	if err != nil || day.spent == 0 {
		return err
	}
	if day.watch.read(c.Node, c.At); day.watch.over(nodes) {
		s.delete(keyText(tableSafeguard, safeguardDay))
		return nil
	}
	s.setDay(day)
	return nil
}

// guard tells why nothing may be deleted on the word of whoever asks, with CodeOK when it may.
func (s *state) guard() (Result, error) {
	if restoring, err := s.restoring(); restoring || err != nil {
		return refuse(CodeRaced, restoringDetail), err
	}
	frozen, err := s.frozen()
	if err != nil {
		return Result{}, err
	}
	if frozen {
		return refuse(CodeFrozen, "deletions are frozen"), nil
	}
	if s.by.Kind == PrincipalSystem {
		return Result{}, nil
	}
	approvers, err := s.approvers()
	if err != nil || len(approvers) < 2 {
		return Result{}, err
	}
	return refuse(CodeUnsigned, "two approvers must approve this change"), nil
}

func (s *state) frozen() (bool, error) {
	row, err := s.get(keyText(tableSafeguard, safeguardFrozen))
	return row != nil, err
}

func (s *state) limits() (Limits, error) {
	row, err := s.get(keyText(tableSafeguard, safeguardLimits))
	if row == nil || err != nil {
		return standardLimits, err
	}
	limits, err := decodeLimits(row)
	if err != nil {
		return limits, s.fault(err)
	}
	return limits, nil
}

func (s *state) approvers() ([]Approver, error) { return rowsOf(s, tableApprover, decodeApproverRow) }

// rowsOf returns all rows of a table in the order of their keys.
func rowsOf[T any](s *state, t table, decode func(key, row []byte) (T, error)) (list []T, err error) {
	return rowsWith(s, keyOf(t), decode)
}

// rowsWith is rowsOf for the keys that begin with prefix.
func rowsWith[T any](s *state, prefix []byte, decode func(key, row []byte) (T, error)) (list []T, err error) {
	keys, err := s.keysWith(prefix)
	for _, key := range keys {
		row, err := s.get([]byte(key))
		if err != nil {
			return nil, err
		}
		one, err := decode([]byte(key), row)
		if err != nil {
			return nil, s.fault(err)
		}
		list = append(list, one)
	}
	return list, err
}

// membersOfRing returns the nodes that were not removed, in the order of their IDs.
func (s *state) membersOfRing() (ids []place.NodeID, err error) {
	nodes, err := rowsOf(s, tableNode, func(_, row []byte) (Node, error) { return decodeNodeRow(row) })
	for _, n := range nodes {
		if n.State != NodeRemoved {
			ids = append(ids, n.ID)
		}
	}
	return ids, err
}

func (s *state) request(id [16]byte) (*RequestRecord, error) {
	row, err := s.get(keyID(tableRequest, id))
	if row == nil || err != nil {
		return nil, err
	}
	r, err := decodeRequestRow(row)
	if err != nil {
		return nil, s.fault(err)
	}
	return r, nil
}

// openRequests returns the requests of which something may still become, in the order of their IDs.
func (s *state) openRequests() (list []*RequestRecord, err error) {
	keys, err := s.keysWith(keyOf(tableRequestOpen))
	for _, key := range keys {
		r, err := s.request([16]byte([]byte(key)[2:]))
		if err != nil {
			return nil, err
		}
		if r != nil {
			list = append(list, r)
		}
	}
	return list, err
}

// keepRequest writes a request, and lists it while it is open.
func (s *state) keepRequest(r *RequestRecord) {
	s.set(keyID(tableRequest, r.ID), r.encode())
	if able, _ := s.reached(EditionIdentity); able { // an error stays in s.err
		s.indexRequest(r)
	}
	if r.open() {
		s.mark(keyID(tableRequestOpen, r.ID))
	} else {
		s.delete(keyID(tableRequestOpen, r.ID))
	}
}

func decodeLimits(b []byte) (Limits, error) {
	d := &decoder{b: b}
	d.version(requestVersion)
	l := Limits{Delay: time.Duration(d.int()), PerDay: d.size(maxPerDay)}
	return l, rowError("limits", d)
}

func decodeApproverRow(key, b []byte) (a Approver, err error) {
	name, ok := keyStringAt(key, 0)
	if !ok {
		return a, fmt.Errorf("%w key of an approver", ErrMalformed)
	}
	d := &decoder{b: b}
	d.version(requestVersion)
	a.Name = name
	d.fixed(a.Key[:])
	return a, rowError("approver", d)
}
