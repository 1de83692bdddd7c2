package adt

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Config is what a Service is made with. All fields are required.
type Config struct {
	Ring     *cluster.View
	Catalog  *catalog.Catalog
	Curate   *curate.Service
	Identity *identity.Service
	Now      func() time.Time
	Rand     io.Reader
	Log      *slog.Logger
	// Undone is optional. It gets the patient whose merge or correction a person undoes at this node.
	Undone func(catalog.PatientKey)
}

// A Service is the inbox.Handler of ADT messages. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service {
	if cfg.Identity != nil {
		cfg.Identity.UseRegistry(registered)
	}
	s := &Service{cfg: cfg}
	if cfg.Curate != nil {
		cfg.Curate.AfterUndo(s.afterUndo)
	}
	return s
}

// An action is what an ADT event asks for.
type action int

const (
	ignore action = iota
	update
	merge
	changeID
	link
	unlink
	forget
)

// actions lists the events that have an effect. All others are accepted, and change nothing.
var actions = map[string]action{
	"A01": update, "A04": update, "A05": update, "A08": update, "A28": update, "A31": update,
	"A18": merge, "A30": merge, "A34": merge, "A36": merge, "A39": merge, "A40": merge,
	"A46": changeID, "A47": changeID,
	"A24": link, "A37": unlink, "A29": forget,
}

// A subject is a PID segment and, for a merge, the identifiers of its MRG segment.
type subject struct {
	Patient
	prior []catalog.PatientKey
}

// read returns what a message asks for, and of whom. Its error is an *hl7.Fault.
func read(r inbox.Received) (action, []subject, error) {
	_, event := r.Message.Type()
	act, groups := actions[event], r.Message.Groups("PID")
	switch {
	case act == ignore, namesNoPatientID(r, event):
		return ignore, nil, nil
	case len(groups) == 0:
		return act, nil, hl7.Faultf(hl7.CodeSegmentSequence, "PID", "ADT^%s needs a PID segment", event)
	case len(groups) > patientsMax:
		return act, nil, hl7.Faultf(hl7.CodeSegmentSequence, "PID", "the message has more than %d PID segments; split it", patientsMax)
	case (act == link || act == unlink) && len(groups) < 2:
		return act, nil, hl7.Faultf(hl7.CodeSegmentSequence, "PID", "ADT^%s needs two PID segments, one for each record", event)
	case act == update || act == forget:
		groups = groups[:1]
	}
	subjects := make([]subject, len(groups))
	for i, group := range groups {
		var err error
		if subjects[i].Patient, err = ReadPatient(r, group.All("PID")[0]); err != nil {
			return act, nil, err
		}
		if act == merge || act == changeID {
			if err := subjects[i].readPrior(r, group); err != nil {
				return act, nil, err
			}
		}
	}
	return act, subjects, nil
}

// Check implements inbox.Handler.
func (s *Service) Check(r inbox.Received) error {
	_, _, err := read(r)
	return err
}

// Apply implements inbox.Handler.
func (s *Service) Apply(ctx context.Context, r inbox.Received) (inbox.Effect, error) {
	act, subjects, err := read(r)
	if err != nil {
		return inbox.Effect{}, err
	}
	j := &job{Service: s, Received: r, effect: inbox.Effect{Ignored: true}}
	switch act {
	case ignore:
		j.noteIgnored()
		err = j.askAboutMove(ctx)
	case update:
		if err = j.update(ctx, subjects[0].Patient); err == nil {
			err = j.askAboutMove(ctx)
		}
	case forget:
		err = j.forget(ctx, subjects[0].Patient)
	case link, unlink:
		err = j.linkRecords(ctx, act, subjects)
	default:
		for i := 0; i < len(subjects) && err == nil; i++ {
			err = j.merge(ctx, act, subjects[i])
		}
	}
	j.effect.Summary = strings.Join(j.sentences, " ")
	return j.effect, classify(err, j.effect.Summary)
}

// classify tells the inbox whether to try again. done describes what the message has changed so far.
func classify(err error, done string) error {
	switch {
	case err == nil, errors.Is(err, catalog.ErrRaced), errors.Is(err, catalog.ErrMalformed), errors.Is(err, status.ErrDenied):
		return err // tried a few times
	case errors.Is(err, status.ErrConflict), errors.Is(err, status.ErrMalformed):
		return hl7.Faultf(hl7.CodeDuplicateKey, "PID", "%s", strings.TrimSpace(done+" The archive refused the change: "+status.Message(err)))
	}
	return fmt.Errorf("%w: %w", status.ErrUnavailable, err)
}

// A job is one message while it is applied.
type job struct {
	*Service
	inbox.Received
	effect    inbox.Effect
	sentences []string
	vouched   bool // a person has said that the message is right
}

func (j *job) say(format string, args ...any) {
	j.sentences = append(j.sentences, fmt.Sprintf(format, args...))
}

// did is say for a part of the message that has taken effect, or was in force already.
func (j *job) did(format string, args ...any) {
	j.effect.Ignored = false
	j.say(format, args...)
}

// name adds patients to the effect.
func (j *job) name(keys ...catalog.PatientKey) {
	for _, key := range keys {
		if !slices.Contains(j.effect.Patients, key) {
			j.effect.Patients = append(j.effect.Patients, key)
		}
	}
}

// messageID returns the ID under which the log shows the message.
func (j *job) messageID() string { return hex.EncodeToString(j.ID[:16]) }

// source describes the message, as the reason of a correction or a link.
func (j *job) source() string {
	code, event := j.Message.Type()
	text := fmt.Sprintf("HL7 %s^%s %s from %s", code, event, j.Message.ControlID(), j.Sender.Name)
	return strings.ToValidUTF8(text[:min(len(text), sourceBytesMax)], "")
}

// noteIgnored names the patient, if there is one, so that the log finds the message.
func (j *job) noteIgnored() {
	if ids, err := j.Sender.Patients(j.Message.Get(j.Sender.Path("patient_id")[0])); err == nil {
		j.name(ids[0])
	}
	_, event := j.Message.Type()
	j.say("Nothing changed: the archive has no use for ADT event %.8q.", event)
}

// doubt asks quality control.
func (j *job) doubt(ctx context.Context, kind identity.Kind, why string, patients ...catalog.PatientKey) error {
	j.name(patients...)
	j.effect.Doubt = true
	j.say("%s Quality control was asked.", why)
	return j.cfg.Identity.Raise(ctx, identity.Doubt{Kind: kind, Patients: patients, Why: why, Message: j.messageID()})
}

// resolve returns the patient of a PID. If it names several, resolve raises a doubt and ok is false.
func (j *job) resolve(ctx context.Context, p Patient) (key catalog.PatientKey, ok bool, err error) {
	key, rivals, err := p.Resolve(ctx, j.cfg.Catalog.Reader)
	if err != nil {
		return key, false, err
	}
	if j.name(key); catalog.PlaceholderID(key.ID) {
		j.say("%s is a placeholder that many people get, so the message was not applied.", label(key))
		return key, false, nil
	}
	if len(rivals) == 0 {
		return key, true, nil
	}
	why := fmt.Sprintf("One PID segment names the patients %s and %s, so it was not applied.", label(key), label(rivals[0]))
	return key, false, j.doubt(ctx, identity.TwoPatients, why, append([]catalog.PatientKey{key}, rivals...)...)
}
