package access

import (
	"context"
	"encoding/hex"
	"log/slog"
	"time"

	"osteon/raft/catalog"
)

// A Record describes one call. It holds no error text, because that may quote patient data.
type Record struct {
	Who    catalog.Principal
	Action Action
	Began  time.Time

	// The operation sets these fields.
	Study     string // Study Instance UID; empty for none or several. Never store it in the clear.
	Instances int    // number stored, matched or listed
	Bytes     int64
	Outcome   string // of a success, "success" by default; End replaces it after a failure

	Operation string             // a few fixed words, such as "C-MOVE" or "sign in"; no user's text
	Object    string             // what was acted on, if it is no study: a user, an AE, a destination
	Patient   catalog.PatientKey // the patient of Study, or the one patient that was acted on
	Subjects  []Subject          // the studies and patients, if the call touched several
	Emergency string             // the reason, if the caller had emergency access

	// Continues is set if the Trail has an earlier record of the same request.
	Continues bool

	// End sets these fields.
	Failed bool
	Denied bool
	Took   time.Duration
}

// A Subject is a study or a patient that a call touched. Either field may be empty.
type Subject struct {
	Study   string
	Patient catalog.PatientKey
}

// The values of catalog.Principal.Door.
const (
	DoorDIMSE    = "dimse"
	DoorDICOMweb = "dicomweb"
	DoorFHIR     = "fhir"
	DoorAPI      = "api"
	DoorSocket   = "socket"
)

// A Recorder keeps audit records. Record runs on the goroutine of the call, before the caller gets
// its answer, so it must be quick and safe for concurrent use.
type Recorder interface {
	Record(ctx context.Context, r Record)
}

// LogRecorder writes each record as one log line, at level Info, or Warn for a denial. A line names
// no patient and no UID.
type LogRecorder struct {
	Log *slog.Logger
	// Hash returns the keyed hash of a UID, which only the ring can compute.
	Hash func(uid string) [32]byte
}

// Record implements Recorder.
func (l LogRecorder) Record(ctx context.Context, r Record) {
	level := slog.LevelInfo
	if r.Denied {
		level = slog.LevelWarn
	}
	if !l.Log.Enabled(ctx, level) {
		return
	}
	attrs := []slog.Attr{
		slog.String("action", string(r.Action)), slog.String("outcome", r.Outcome),
		slog.String("kind", KindWord(r.Who.Kind)), slog.String("name", r.Who.Name), slog.String("node", r.Who.Node.String()),
		slog.Int("instances", r.Instances), slog.Int64("bytes", r.Bytes),
		slog.Int64("ms", r.Took.Milliseconds()),
	}
	if r.Who.User != "" {
		attrs = append(attrs, slog.String("user", r.Who.User))
	}
	if r.Study != "" {
		hash := l.Hash(r.Study)
		attrs = append(attrs, slog.String("study", hex.EncodeToString(hash[:8])))
	}
	l.Log.LogAttrs(ctx, level, "access", attrs...)
}

// KindWord returns the word that records use for a kind of principal.
func KindWord(k catalog.PrincipalKind) string {
	switch k {
	case catalog.PrincipalSystem:
		return "system"
	case catalog.PrincipalNode:
		return "node"
	case catalog.PrincipalAE:
		return "ae"
	case catalog.PrincipalToken:
		return "token"
	case catalog.PrincipalPerson:
		return "person"
	default:
		return "anonymous"
	}
}
