package workflow

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/missing"
	"osteon/dicomsvc/status"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// PerformedStep is a Modality Performed Procedure Step (PS3.3 §B.17.2) as its messages have made it.
type PerformedStep struct {
	SOPInstanceUID string
	// Status is IN PROGRESS, DISCONTINUED or COMPLETED; empty while only an N-SET is known, whose N-CREATE another node has.
	Status string
	// CallingAE sent the first message, at Began; the last one came at Changed.
	CallingAE      string
	Began, Changed time.Time
	Attributes     *dicom.Dataset // in UTF-8; belongs to the caller
}

var errNoStep = fmt.Errorf("%w: no such performed procedure step", status.ErrNotFound)

// performedStates are the values of Performed Procedure Step Status (0040,0252).
var performedStates = map[string]catalog.PerformedState{
	"IN PROGRESS": catalog.PerformedInProgress, "DISCONTINUED": catalog.PerformedDiscontinued, "COMPLETED": catalog.PerformedCompleted,
}

// AttributeFault is an attribute of a request that a service does not take.
type AttributeFault struct {
	Tag     dicom.Tag
	Missing bool // not there, or empty; else its value is wrong
	Text    string
}

func (e *AttributeFault) Error() string { return fmt.Sprintf("%v %s", e.Tag, e.Text) }

// Is makes every fault one of a malformed object.
func (e *AttributeFault) Is(target error) bool { return target == status.ErrMalformed }

// CreatePerformed takes an N-CREATE (PS3.4 §F.7.2.1). When it returns without error the step is as durable as an
// acknowledged instance, also without a quorum. The same message again changes nothing. Errors: *AttributeFault,
// ErrDuplicate when there is another step under the UID, ErrDenied, ErrLimit, and those of Put for want of resources.
func (svc *Service) CreatePerformed(ctx context.Context, p catalog.Principal, sopInstanceUID string, set *dicom.Dataset) error {
	set = set.Clone()
	return svc.performed(ctx, p, svc.cfg.Guard.BeginChange, &about{object: sopInstanceUID, set: set}, func(p catalog.Principal) error {
		steps, err := checkPerformed(set)
		if err != nil {
			return err
		}
		c := catalog.AddPerformed{SOPInstanceUID: sopInstanceUID, Create: true, State: catalog.PerformedInProgress, Steps: steps}
		if c.Body, err = encodeSet(set); err != nil {
			return err
		}
		c.ID = messageID(&c, [32]byte{}) // of the message as it came, so that a repeat is known
		stamp(set, svc.cfg.Guard.Directory().Sender(p).Issuer)
		if c.Steps, err = svc.newResolver().matchOrders(ctx, set, c.Steps); err != nil {
			return err
		}
		if c.Body, err = encodeSet(set); err != nil {
			return err
		}
		known, err := svc.performedMessages(ctx, sopInstanceUID)
		switch {
		case err != nil:
			return err
		case len(known) > 0 && known[0].Create && known[0].ID == c.ID:
			return svc.takeAgain(ctx, p, c)
		case len(known) > 0 && known[0].Create:
			return fmt.Errorf("%w: another performed procedure step has this UID", status.ErrDuplicate)
		}
		return svc.takePerformed(ctx, p, c)
	})
}

// SetPerformed takes an N-SET (PS3.4 §F.7.2.2), as CreatePerformed takes an N-CREATE. Besides its errors: ErrFinal when the
// step is completed or discontinued, ErrNotFound when no node of the ring knows it.
func (svc *Service) SetPerformed(ctx context.Context, p catalog.Principal, sopInstanceUID string, set *dicom.Dataset) error {
	return svc.performed(ctx, p, svc.cfg.Guard.BeginChange, &about{object: sopInstanceUID, set: set}, func(p catalog.Principal) error {
		c := catalog.AddPerformed{SOPInstanceUID: sopInstanceUID}
		if set.Get(dicom.PerformedProcedureStepStatus) != nil {
			status := set.String(dicom.PerformedProcedureStepStatus)
			if c.State = performedStates[status]; c.State == 0 {
				return &AttributeFault{Tag: dicom.PerformedProcedureStepStatus, Text: "is not IN PROGRESS, DISCONTINUED or COMPLETED"}
			}
		}
		known, err := svc.awaitPerformed(ctx, sopInstanceUID)
		// An AE may always end its own step, and the limits of its user restrict no message.
		if err == nil && p.Kind == catalog.PrincipalAE && len(known) > 0 && known[0].Create && known[0].CallingAE != p.Name {
			_, err = svc.scopeOf(catalog.Principal{Kind: p.Kind, Name: p.Name, Called: p.Called}, access.MPPS).performed(ctx, known)
		}
		if err != nil {
			return err
		}
		if c.Body, err = encodeSet(set); err != nil {
			return err
		}
		state, last := catalog.PerformedUnchanged, [32]byte{}
		for _, m := range known {
			state, last = max(state, m.State), m.ID
		}
		if n := len(known); n > 0 && !known[n-1].Create && string(known[n-1].Body) == string(c.Body) {
			c.ID = last
			return svc.takeAgain(ctx, p, c)
		}
		if state.Final() {
			return fmt.Errorf("%w: the performed procedure step is %s", status.ErrFinal, state)
		}
		c.ID = messageID(&c, last)
		return svc.takePerformed(ctx, p, c)
	})
}

// A beginner is one of the Begin methods of access.Guard.
type beginner func(catalog.Principal, access.Action) (access.Call, error)

// performed is the door of these services: who may use them, and the record of it.
func (svc *Service) performed(ctx context.Context, p catalog.Principal, begin beginner, what *about, do func(catalog.Principal) error) error {
	c, err := begin(p, access.MPPS)
	if err == nil {
		err = do(c.Who)
	}
	what.note(ctx, &c) // do may have added to it
	c.End(ctx, err)
	return err
}

// checkPerformed holds an N-CREATE against what cannot be done without (PS3.4 Table F.7.2-1), and returns what it says was
// scheduled. Modalities that leave other attributes out are not kept from working.
func checkPerformed(set *dicom.Dataset) (steps []catalog.StepID, err error) {
	switch status := set.String(dicom.PerformedProcedureStepStatus); status {
	case "IN PROGRESS":
	case "":
		return nil, &AttributeFault{Tag: dicom.PerformedProcedureStepStatus, Missing: true, Text: "is missing"}
	default:
		return nil, &AttributeFault{Tag: dicom.PerformedProcedureStepStatus, Text: "must be IN PROGRESS in a new step"}
	}
	scheduled := set.Get(dicom.ScheduledStepAttributesSequence)
	if scheduled == nil || len(scheduled.Items) == 0 {
		return nil, &AttributeFault{Tag: dicom.ScheduledStepAttributesSequence, Missing: true, Text: "is missing"}
	}
	for _, item := range scheduled.Items {
		step := catalog.StepID{StudyInstanceUID: item.String(dicom.StudyInstanceUID), ID: item.String(dicom.ScheduledProcedureStepID)}
		if step.StudyInstanceUID == "" {
			return nil, &AttributeFault{Tag: dicom.StudyInstanceUID, Missing: true, Text: "is missing in the Scheduled Step Attributes Sequence"}
		}
		if !slices.Contains(steps, step) {
			steps = append(steps, step)
		}
	}
	return steps, nil
}

// encodeSet returns a data set as the catalog keeps it: Explicit VR Little Endian and UTF-8.
func encodeSet(set *dicom.Dataset) ([]byte, error) {
	set = set.Clone()
	set.ToUTF8()
	set.Elements = slices.DeleteFunc(set.Elements, func(el dicom.Element) bool { return el.Tag.IsGroupLength() })
	b, err := set.Encode(nil, dicom.ExplicitVRLittleEndian)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", status.ErrMalformed, err)
	case len(b) > catalog.MaxWorkBytes:
		return nil, fmt.Errorf("%w: the data set has %d bytes; at most %d are allowed", status.ErrLimit, len(b), catalog.MaxWorkBytes)
	}
	return b, nil
}

func decodeSet(b []byte) (*dicom.Dataset, error) {
	set, err := dicom.Decode(b, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", status.ErrCorrupt, err)
	}
	return set, nil
}

// messageID names a message by its content and by the one before it: so one that is sent again, at another node too, has
// the same ID, and a step may return to an earlier value.
func messageID(c *catalog.AddPerformed, before [32]byte) [32]byte {
	h := sha256.New()
	h.Write([]byte("osteon performed 1\x00"))
	h.Write(binary.LittleEndian.AppendUint32(nil, uint32(len(c.SOPInstanceUID))))
	h.Write([]byte(c.SOPInstanceUID))
	h.Write(before[:])
	h.Write([]byte{byte(c.State)})
	h.Write(c.Body)
	return [32]byte(h.Sum(nil))
}

// takePerformed journals a message and waits a moment for the catalog, which hears of others that were first. Without a
// quorum the message is taken all the same.
func (svc *Service) takePerformed(ctx context.Context, p catalog.Principal, c catalog.AddPerformed) error {
	c.At, c.CallingAE = svc.cfg.Now(), p.Name
	body, err := catalog.EncodePerformed(c)
	if err != nil {
		return fmt.Errorf("%w: %w", status.ErrLimit, err)
	}
	m, err := svc.cfg.Backlog.JournalMessage(ctx, backlog.MessagePerformed, c.SOPInstanceUID, c.SOPInstanceUID, body)
	if err != nil {
		return err
	}
	late := time.NewTimer(performedDecided)
	defer late.Stop()
	select {
	case <-m.Settled():
	case <-late.C:
		return nil
	case <-ctx.Done():
		return nil
	}
	switch {
	case errors.Is(m.Err(), catalog.ErrRaced) && c.Create:
		return fmt.Errorf("%w: another performed procedure step has this UID", status.ErrDuplicate)
	case errors.Is(m.Err(), catalog.ErrRaced):
		return fmt.Errorf("%w: another message completed the performed procedure step", status.ErrFinal)
	case errors.Is(m.Err(), catalog.ErrInvalid):
		return fmt.Errorf("%w: %w", status.ErrLimit, m.Err())
	case errors.Is(m.Err(), catalog.ErrExpired): // one that has just come: this node's clock is far behind, or ring time ahead
		return fmt.Errorf("%w: by the ring's time the message is too old: compare the nodes' clocks (osteon doctor)", status.ErrResources)
	case m.Err() == nil && c.State == catalog.PerformedCompleted && svc.cfg.Catalog.Reached(catalog.EditionArrivals):
		// A read right after the answer must know what is missing. Arrivals repeats a count that fails.
		ctx, cancel := context.WithTimeout(ctx, performedDecided)
		defer cancel()
		_ = missing.RecountStep(ctx, svc.cfg.Ring.Records(), svc.cfg.Ring.AsNode(), c.SOPInstanceUID)
	}
	return nil
}

// takeAgain answers a message that was sent again. Unless the ring has it, it is journalled anew: the copy that waits here may be the
// only one, of a message that was refused for want of a partner.
func (svc *Service) takeAgain(ctx context.Context, p catalog.Principal, c catalog.AddPerformed) error {
	applied, err := svc.cfg.Catalog.HasPerformed(ctx, c.SOPInstanceUID, c.ID)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", status.ErrResources, err)
	case applied:
		return nil
	}
	return svc.takePerformed(ctx, p, c)
}

// performedMessages returns what this node knows of a step: the applied messages, the N-CREATE first, then those that wait
// here.
func (svc *Service) performedMessages(ctx context.Context, sopInstanceUID string) ([]catalog.AddPerformed, error) {
	waiting := svc.cfg.Backlog.MessagesAbout(backlog.MessagePerformed, sopInstanceUID) // first: what is applied meanwhile is in both
	applied, err := svc.cfg.Catalog.Performed(ctx, sopInstanceUID)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, fmt.Errorf("%w: %w", status.ErrResources, err)
	}
	list := make([]catalog.AddPerformed, 0, len(applied)+len(waiting))
	for _, m := range applied {
		list = append(list, m.AddPerformed)
	}
	for _, key := range waiting {
		c, err := svc.waitingPerformed(key)
		if err != nil {
			return nil, err
		}
		if c != nil && !slices.ContainsFunc(list, func(known catalog.AddPerformed) bool { return known.ID == c.ID }) {
			list = append(list, *c)
		}
	}
	slices.SortStableFunc(list, func(a, b catalog.AddPerformed) int {
		switch {
		case a.Create == b.Create:
			return 0
		case a.Create:
			return -1
		}
		return 1
	})
	return list, nil
}

// waitingPerformed reads a message that waits here; nil when it has gone since.
func (svc *Service) waitingPerformed(key journal.Key) (*catalog.AddPerformed, error) {
	body, err := svc.cfg.Backlog.ReadMessage(key)
	if errors.Is(err, journal.ErrNotFound) || errors.Is(err, journal.ErrCorrupt) {
		return nil, nil // applied and evicted; or offered by its other holder
	}
	if err != nil {
		return nil, status.FromStore(err)
	}
	c, err := catalog.DecodePerformed(body)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", status.ErrCorrupt, err)
	}
	return &c, nil
}

// awaitPerformed is performedMessages for a step that must have been created, with what the modality told other nodes. Its N-CREATE may be
// on its way from one, which may have died since: then its partner brings it in a moment. ErrNotFound when the ring does not have it;
// nothing, and no error, when the ring cannot tell.
func (svc *Service) awaitPerformed(ctx context.Context, sopInstanceUID string) ([]catalog.AddPerformed, error) {
	until := svc.cfg.Now().Add(performedPatience)
	for {
		fresh := svc.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout)
		list, err := svc.performedMessages(ctx, sopInstanceUID)
		if err != nil || len(list) > 0 && list[0].Create {
			return list, err
		}
		if svc.cfg.Now().After(until) {
			if fresh != nil {
				return list, nil
			}
			return nil, errNoStep
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(performedLook):
		}
	}
}

// Performed returns a performed procedure step. ErrNotFound when the ring has none under the UID; without a quorum, when
// this node has none.
func (svc *Service) Performed(ctx context.Context, p catalog.Principal, sopInstanceUID string) (step *PerformedStep, err error) {
	what := &about{object: sopInstanceUID}
	err = svc.performed(ctx, p, svc.cfg.Guard.BeginForAllSites, what, func(catalog.Principal) error {
		defer func() {
			if step != nil {
				what.set = step.Attributes
			}
		}()
		svc.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) // without a quorum what is known here has to do
		list, err := svc.performedMessages(ctx, sopInstanceUID)
		if err != nil {
			return err
		}
		step, err = svc.scopeOf(p, access.MPPS).performed(ctx, list)
		return err
	})
	return step, err
}

// foldPerformed makes a step of its messages: an N-SET replaces the attributes that it has (PS3.7 §10.1.3).
func foldPerformed(list []catalog.AddPerformed) (*PerformedStep, error) {
	step := &PerformedStep{SOPInstanceUID: list[0].SOPInstanceUID, CallingAE: list[0].CallingAE, Began: list[0].At, Attributes: new(dicom.Dataset)}
	state := catalog.PerformedUnchanged
	for _, m := range list {
		set, err := decodeSet(m.Body)
		if err != nil {
			return nil, err
		}
		for _, el := range set.Elements {
			step.Attributes.Set(el)
		}
		state = max(state, m.State)
		if step.Changed = m.At; state.Final() {
			break // what follows came too late
		}
	}
	step.Status = state.String()
	if list[0].Create {
		step.Attributes.SetStrings(dicom.PerformedProcedureStepStatus, step.Status)
	}
	return step, nil
}

// PerformedLine is what a listing says of a performed procedure step. It names no patient.
type PerformedLine struct {
	SOPInstanceUID    string
	Status            string
	Began             time.Time
	StudyInstanceUIDs []string
}

// PerformedSteps lists the performed procedure steps that began last, the latest first, at most max.
func (svc *Service) PerformedSteps(ctx context.Context, p catalog.Principal, max int) (lines []PerformedLine, err error) {
	err = svc.performed(ctx, p, svc.cfg.Guard.BeginForAllSites, &about{}, func(catalog.Principal) error {
		seen := map[string]bool{}
		add := func(uid, status string, began time.Time, steps []catalog.StepID) {
			line := PerformedLine{SOPInstanceUID: uid, Status: status, Began: began}
			for _, step := range steps {
				if !slices.Contains(line.StudyInstanceUIDs, step.StudyInstanceUID) {
					line.StudyInstanceUIDs = append(line.StudyInstanceUIDs, step.StudyInstanceUID)
				}
			}
			lines, seen[uid] = append(lines, line), true
		}
		_, waiting := svc.cfg.Backlog.MessageSubjects(backlog.MessagePerformed)
		for _, uid := range waiting {
			list, err := svc.performedMessages(ctx, uid)
			if err != nil {
				return err
			}
			if len(list) == 0 {
				continue
			}
			step, err := foldPerformed(list)
			if err != nil {
				return err
			}
			add(step.SOPInstanceUID, step.Status, step.Began, list[0].Steps)
		}
		scope := svc.scopeOf(p, access.MPPS)
		for step, err := range svc.latestPerformed(ctx, scope, max) {
			if err != nil {
				return err
			}
			if !seen[step.SOPInstanceUID] {
				add(step.SOPInstanceUID, step.State.String(), step.First, step.Steps)
			}
		}
		lines, err = latestLines(ctx, scope, lines, max)
		return err
	})
	if err != nil {
		return nil, err
	}
	return lines, nil
}

// latestLines returns up to most of the lines that a scope covers, the latest first.
func latestLines(ctx context.Context, s *scope, all []PerformedLine, most int) (lines []PerformedLine, err error) {
	slices.SortFunc(all, func(a, b PerformedLine) int {
		return cmp.Or(b.Began.Compare(a.Began), cmp.Compare(a.SOPInstanceUID, b.SOPInstanceUID))
	})
	for i := 0; i < len(all) && len(lines) < most; i++ {
		if covered, err := s.coversPerformed(ctx, all[i].SOPInstanceUID); err != nil {
			return nil, err
		} else if covered {
			lines = append(lines, all[i])
		}
	}
	return lines, nil
}
