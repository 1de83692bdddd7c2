package share

import (
	"context"
	"strings"
	"time"

	"osteon/dicomsvc/identity"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/share/internal/pieces"
	"osteon/raft/catalog"
)

// An upload link and each of its uploads have one work record in JSON. A link's key is its ID.
const (
	uploadVersion = 1
	uploadPrefix  = "upload " // precedes the ID in the key and in the index of an upload
)

// An uploadLink is a link without studies. All reservations are in this one record, so its
// compare-and-set keeps the quota across nodes.
type uploadLink struct {
	record
	Patient  catalog.PatientKey     `json:"patient,omitzero"`
	Quota    int64                  `json:"quota"`
	Begun    int                    `json:"begun,omitempty"`
	Reserved map[string]reservation `json:"reserved,omitempty"` // by the upload's ID
}

// A reservation is an upload's part of the quota. That of a whole upload stays for good, so the
// sender cannot tell what became of the files.
type reservation struct {
	Size    int64     `json:"size"`
	At      time.Time `json:"at"`
	IsWhole bool      `json:"is_whole,omitempty"`
}

func (l *uploadLink) used() (bytes int64, whole int) {
	for _, r := range l.Reserved {
		if bytes += r.Size; r.IsWhole {
			whole++
		}
	}
	return bytes, whole
}

type upload struct {
	Version int `json:"version"`
	// Note, Creator and Patient repeat those of the link, which may go first.
	Link    string             `json:"link"`
	Note    string             `json:"note,omitempty"`
	Creator string             `json:"creator"`
	Patient catalog.PatientKey `json:"patient,omitzero"`
	offer
	// Key encrypts the pieces. It exists nowhere else.
	Key   []byte    `json:"key"`
	Begun time.Time `json:"begun"`
	// Stored counts the pieces that are on disk. NextSum fixes the content of the next piece before
	// any copy is written. So a curator accepts the same bytes that the preview has shown.
	Stored  int       `json:"stored,omitempty"`
	NextSum []byte    `json:"next_sum,omitempty"`
	Arrived time.Time `json:"arrived"` // the time of the latest piece
	// Patients and Studies are those that the files name, once IsRead is set. Inspections counts the
	// attempts of the job that have not ended.
	IsRead      bool                 `json:"is_read,omitempty"`
	Inspections int                  `json:"inspections,omitempty"`
	Patients    []catalog.PatientKey `json:"patients,omitempty"`
	Studies     []string             `json:"studies,omitempty"`
	IsMissing   bool                 `json:"is_missing,omitempty"`
	// Erased is set while an erasure waits for a curator's decision.
	Erased rec.Mark `json:"erased,omitzero"`
	// Lease is the time until which one curator's import excludes other decisions.
	Lease time.Time `json:"lease,omitzero"`

	stored catalog.WorkRecord
}

func (u *upload) id() string        { return strings.TrimPrefix(u.stored.Key, uploadPrefix) }
func (u *upload) file() pieces.File { return pieces.File{ID: u.id(), Key: u.Key, Size: u.Size} }
func (u *upload) isWhole() bool     { return u.Stored == u.file().Count() }

func (u *upload) expires() time.Time {
	if u.isWhole() {
		return time.Time{}
	}
	return u.Arrived.Add(idleFor)
}

var uploadLinks = rec.Register(rec.Kind[*uploadLink]{
	Number: catalog.WorkUpload, Name: "upload links", Holds: isID,
	Rules: rec.Rules{
		Identity: rec.FollowsMerges, Erasure: rec.GoesWithPerson, OwnerLoss: rec.EndsWithOwner,
		Expiry: rec.Expires, Backup: rec.Carried,
	},
	Decode: func(w catalog.WorkRecord) (*uploadLink, error) {
		l := &uploadLink{record: record{stored: w}, Reserved: map[string]reservation{}}
		defer l.setBack()
		return l, rec.DecodeJSON(w, l, &l.Version, uploadVersion)
	},
	Encode: func(l *uploadLink) (rec.Row, error) { return rec.JSON(l.id(), l.stored.Number, linkIndex, l) },
	Envelope: func(s rec.Source, l *uploadLink) (e rec.Envelope, err error) {
		e = rec.Envelope{Patients: []catalog.PatientKey{l.Patient}, Since: l.Created, Expires: l.end().Add(KeptFor)}
		if l.Revoked.IsZero() {
			e.Owner, err = l.owner(s)
		}
		return e, err
	},
	End: func(l *uploadLink, now time.Time) *uploadLink {
		l.Revoked = now
		return l
	},
})

var uploads = rec.Register(rec.Kind[*upload]{
	Number: catalog.WorkUpload, Name: "uploads", Holds: func(key string) bool { return !isID(key) },
	Rules: rec.Rules{
		Identity: rec.FollowsMerges, Erasure: rec.GoesWithPerson, OwnerLoss: rec.NoOwner,
		Expiry: rec.Expires, Backup: rec.Carried,
	},
	Decode: func(w catalog.WorkRecord) (*upload, error) {
		u := &upload{stored: w}
		return u, rec.DecodeJSON(w, u, &u.Version, uploadVersion)
	},
	Encode: func(u *upload) (rec.Row, error) { return rec.JSON(u.stored.Key, u.stored.Number, u.stored.Key, u) },
	Envelope: func(_ rec.Source, u *upload) (rec.Envelope, error) {
		patients := append([]catalog.PatientKey{u.Patient}, u.Patients...)
		return rec.Envelope{Patients: patients, Studies: u.Studies, Since: u.Begun, Expires: u.expires()}, nil
	},
	// Only a person can tell whose a letter or a damaged file is, so no erasure takes an upload apart.
	Undecided: func(u *upload) *rec.Mark {
		if !u.isWhole() {
			return nil // nothing is acknowledged yet, and the sender's next request fails
		}
		return &u.Erased
	},
	Needed: func(_ rec.Source, u *upload) (bool, error) { return u.isWhole(), nil }, // release 1.0.0 gave it a date
	Unread: func(u *upload) bool { return !u.IsRead },
	Parts:  func(s rec.Source, u *upload) ([]rec.Change, error) { return u.remains(s.Context, s.Catalog) },
})

func (u *upload) question(r *catalog.Reader) identity.Unfiled {
	return identity.Unfiled{Catalog: r, Kind: identity.WaitingUpload, Key: u.id()}
}

// remains returns the changes that go with the upload's removal.
func (u *upload) remains(ctx context.Context, r *catalog.Reader) ([]rec.Change, error) {
	question, err := u.question(r).End(ctx)
	return append(u.Erased.Uncover(), question...), err
}
