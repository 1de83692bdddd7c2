package inbox

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/identity"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

var messages = rec.Register(rec.Kind[*record]{
	Number: catalog.WorkHL7Message, Name: "HL7 messages",
	Rules: rec.Rules{
		Identity: rec.KeepsFirstName, Erasure: rec.GoesWithStudies, OwnerLoss: rec.NoOwner,
		Expiry: rec.Expires, Backup: rec.Carried,
	},
	Decode: decodeRecord,
	Encode: func(r *record) (rec.Row, error) {
		r.Version = recordVersion
		return rec.JSON(r.ID, r.number, newestFirst(r.Received), r)
	},
	Envelope: func(_ rec.Source, r *record) (rec.Envelope, error) {
		e := rec.Envelope{Studies: r.Studies, Since: r.Received, Expires: r.Received.Add(Keep), Unsure: r.State == Refused && len(r.Patients) == 0}
		e.Patients, e.Terms = r.patientKeys(), r.terms()
		return e, nil
	},
	// A repeat can have parts of its own.
	Parts: func(s rec.Source, r *record) ([]rec.Change, error) {
		texts, err1 := parts.RemoveAll(s, r.ID+"/")
		question, err2 := questionOf(s.Catalog, r.ID).End(s.Context)
		return append(texts, question...), cmp.Or(err1, err2)
	},
	Needed:   func(s rec.Source, r *record) (bool, error) { return stillWaits(s, r.ID) },
	Mentions: textMentions, BeforeErasure: keepTicket,
})

// A part has its own expiry, because a crash can leave it without its message.
var parts = rec.Register(rec.Plain(rec.Kind[rec.Row]{
	Number: catalog.WorkHL7Part, Name: "texts of HL7 messages",
	Rules: rec.Rules{
		Identity: rec.KeepsFirstName, Erasure: rec.GoesWithMain, OwnerLoss: rec.NoOwner,
		Expiry: rec.Expires, Backup: rec.Carried,
	},
	Envelope: func(_ rec.Source, r rec.Row) (rec.Envelope, error) { return keptFor(r.Index, Keep) },
	Needed: func(s rec.Source, r rec.Row) (bool, error) {
		id, _, _ := strings.Cut(r.Key, "/")
		return stillWaits(s, id)
	},
}))

// A ticket names patients only while its message waits, and an erasure waits for that message.
var tickets = rec.Register(rec.Plain(rec.Kind[rec.Row]{
	Number: catalog.WorkHL7Seen, Name: "tickets of HL7 messages",
	Rules: rec.Rules{
		Identity: rec.NamesNobody, Erasure: rec.NothingToErase, OwnerLoss: rec.NoOwner,
		Expiry: rec.Expires, Backup: rec.Carried,
	},
	Envelope: func(_ rec.Source, r rec.Row) (rec.Envelope, error) {
		if received, done := strings.CutPrefix(r.Index, indexDone); done {
			return keptFor(received, KeepSeen)
		}
		return rec.Envelope{}, nil
	},
}))

// keptFor returns an envelope that expires some time after a result of oldestFirst.
func keptFor(received string, keep time.Duration) (rec.Envelope, error) {
	nanos, err := strconv.ParseInt(received, 16, 64)
	return rec.Envelope{Expires: time.Unix(0, nanos).Add(keep)}, err
}

func stillWaits(s rec.Source, id string) (bool, error) {
	t, err := tickets.Load(s.Context, s.Catalog, id)
	if waits := strings.HasPrefix(t.Index, indexWaiting); waits || err != nil {
		return waits, err
	}
	if isAsked, answer, err := questionOf(s.Catalog, id).State(s.Context); isAsked || err != nil {
		return answer != identity.AnswerDrop, err
	}
	r, err := lookup(s.Catalog.Work).record(s.Context, id)
	if status.IsNotFound(err) {
		return false, nil
	}
	return err == nil && r.State == Failed, err // askAboutFailed has yet to see it
}

func questionOf(r *catalog.Reader, id string) identity.Unfiled {
	return identity.Unfiled{Catalog: r, Kind: identity.FailedMessage, Key: id}
}

func (r *record) patientKeys() (keys []catalog.PatientKey) {
	for _, p := range r.Patients {
		keys = append(keys, catalog.PatientKey{Issuer: p.Issuer, ID: p.ID})
	}
	return keys
}

// journalled returns the form in which a message's records wait in a journal.
func journalled(changes []rec.Change) []byte {
	records := make([]catalog.WorkRecord, len(changes))
	for i, c := range changes {
		records[i] = c.Record()
	}
	return backlog.EncodeRecords(records)
}
