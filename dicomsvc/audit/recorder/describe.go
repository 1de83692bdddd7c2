package recorder

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// textBytesMax bounds each text that a caller chooses.
const textBytesMax = 256

// dimseOperations names the DIMSE calls that come without an access.Request.
var dimseOperations = map[access.Action]string{
	access.Store: "C-STORE", access.Query: "C-FIND", access.Worklist: "C-FIND", access.Commit: "N-ACTION",
	access.MPPS: "MPPS", access.Schedule: "UPS", access.Perform: "UPS",
}

type reasonKey struct{}

// WithReason returns a context whose records carry the reason that the caller gave for a request.
func WithReason(ctx context.Context, reason string) context.Context {
	return context.WithValue(ctx, reasonKey{}, reason)
}

// describe returns the record of a call that ended at now.
func (rec *Recorder) describe(ctx context.Context, c *access.Record, now time.Time) audit.Record {
	r := audit.Record{
		Time: now, Last: now, Node: rec.cfg.Node, Site: rec.cfg.Site,
		Kind: access.KindWord(c.Who.Kind), User: clip(c.Who.Name), OnBehalfOf: clip(c.Who.User),
		Session: c.Who.Session, From: c.Who.From, Door: c.Who.Door,
		Action: string(c.Action), Operation: c.Operation, Object: clip(c.Object), Emergency: c.Emergency,
		Outcome: c.Outcome, Failed: c.Failed, Denied: c.Denied,
		Requests: 1, Instances: int64(c.Instances), Bytes: c.Bytes,
	}
	// Services report every wrong request as ErrMalformed, whose text speaks of a DICOM object.
	if c.Action != access.Store && c.Outcome == "refused: "+status.ErrMalformed.Error() {
		r.Outcome = "refused: the request is not valid"
	}
	r.Reason, _ = ctx.Value(reasonKey{}).(string)
	if r.Operation == "" && r.Door == access.DoorDIMSE {
		r.Operation = dimseOperations[c.Action]
	}
	subjects := c.Subjects
	if len(subjects) == 0 && (c.Study != "" || c.Patient.ID != "") {
		subjects = []access.Subject{{Study: c.Study, Patient: c.Patient}}
	}
	if len(subjects) > 0 {
		r.Subjects = make([]audit.Subject, len(subjects))
	}
	for i := range r.Subjects {
		study, patient := clip(subjects[i].Study), subjects[i].Patient
		// A store names its own patient, and its study may not be in the catalog yet.
		if patient.ID == "" && study != "" && c.Action != access.Store {
			patient = rec.patients.get(ctx, study, now, rec.cfg.PatientOf)
		}
		r.Subjects[i] = audit.Subject{Study: study, Patient: clip(patient.ID), Issuer: clip(patient.Issuer)}
	}
	return r
}

func clip(text string) string {
	if len(text) <= textBytesMax {
		return text
	}
	return strings.Clone(strings.ToValidUTF8(text[:textBytesMax], ""))
}

// folds reports whether like requests may add their counts to r. Each change, each sign-in and each
// look at the audit log keeps a record of its own.
func folds(r *audit.Record) bool {
	act := access.Action(r.Action)
	return r.Failed || act.Reads() && act != access.Retrieve || act == access.Retrieve && len(r.Subjects) > 0 || act == access.Store ||
		strings.HasPrefix(r.Operation, "GET ") && act != access.Audit && act != access.Admin
}

// A burstKey holds all that the requests of one burst have in common.
type burstKey struct {
	kind, user, onBehalfOf, session, from, door   string
	action, operation, object, emergency, outcome string
	reason                                        string
	query                                         [sha256.Size]byte // if it is kept
	subject                                       audit.Subject     // if there is one
	subjects                                      [sha256.Size]byte // if there are several
}

func keyOf(r *audit.Record) burstKey {
	key := burstKey{
		kind: r.Kind, user: r.User, onBehalfOf: r.OnBehalfOf, session: r.Session, from: r.From, door: r.Door,
		action: r.Action, operation: r.Operation, object: r.Object, emergency: r.Emergency, outcome: r.Outcome,
		reason: r.Reason,
	}
	if len(r.Subjects) == 1 {
		key.subject = r.Subjects[0]
	} else if len(r.Subjects) > 1 {
		all := make([]byte, 0, 96*len(r.Subjects))
		for _, s := range r.Subjects {
			for _, text := range [...]string{s.Study, s.Patient, s.Issuer} {
				all = append(binary.AppendUvarint(all, uint64(len(text))), text...)
			}
		}
		key.subjects = sha256.Sum256(all)
	}
	return key
}

// A patientCache spares a viewer's requests a lookup each. It forgets quickly, so that a burst ends
// when a correction gives the study to another patient.
type patientCache struct {
	mu       sync.Mutex
	since    time.Time
	patients map[string]catalog.PatientKey
}

const (
	patientsAge = time.Second
	patientsMax = 1024
)

func (c *patientCache) get(ctx context.Context, study string, now time.Time, lookup func(context.Context, string) catalog.PatientKey) catalog.PatientKey {
	c.mu.Lock()
	if c.patients == nil || now.Sub(c.since).Abs() > patientsAge || len(c.patients) >= patientsMax {
		c.since, c.patients = now, map[string]catalog.PatientKey{}
	}
	patients := c.patients
	patient, known := patients[study]
	c.mu.Unlock()
	if known {
		return patient
	}
	// A caller who hangs up must not keep the patient out of the record.
	if patient = lookup(context.WithoutCancel(ctx), study); patient.ID != "" {
		c.mu.Lock()
		patients[study] = patient
		c.mu.Unlock()
	}
	return patient
}
