package share

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// A link has two work records, both JSON. The record under its ID changes only on revocation. The
// usage, under its ID and usageSuffix, changes at each opening. So openings cannot delay a revocation.
const (
	recordVersion  = 1
	contentVersion = 2 // of a link with a Content, which needs edition 7
	usageSuffix    = " usage"
	linkIndex      = "link " // followed by the time at which the link ends
	usageIndex     = "usage"
)

type record struct {
	Version     int                   `json:"version"`
	Studies     []string              `json:"studies"`
	Note        string                `json:"note,omitempty"`
	Creator     string                `json:"creator"`
	CreatorKind catalog.PrincipalKind `json:"creator_kind"`
	// Holders, by study, Mandate and Owner are missing in the links of release 5f0cbb5.
	Holders  map[string]catalog.Holder `json:"holders,omitempty"`
	Mandate  string                    `json:"mandate,omitempty"`
	Owner    rec.Owner                 `json:"owner,omitempty"`
	Created  time.Time                 `json:"created"`
	Expires  time.Time                 `json:"expires"`
	Revoked  time.Time                 `json:"revoked,omitzero"`
	HasPIN   bool                      `json:"has_pin,omitempty"`
	Download bool                      `json:"download,omitempty"`
	Profile  string                    `json:"profile,omitempty"`
	// Content is empty for access.ContentFinal.
	Content    access.Content `json:"content,omitempty"`
	SecretHash []byte         `json:"secret_hash"`
	// Salt never leaves the ring, so the holder of a secret cannot try PINs by forging passes.
	Salt     []byte `json:"salt"`
	PassHash []byte `json:"pass_hash"`

	stored catalog.WorkRecord
}

type usage struct {
	Version    int       `json:"version"`
	Wrong      int       `json:"wrong,omitempty"` // PINs in a row
	Opened     int       `json:"opened,omitempty"`
	LastOpened time.Time `json:"last_opened,omitzero"`

	stored catalog.WorkRecord
}

func (r *record) id() string { return r.stored.Key }

func (r *record) content() access.Content { return cmp.Or(r.Content, access.ContentFinal) }

// state ignores the PIN, which locks out only those who have not opened the link yet.
func (r *record) state(now time.Time) State {
	switch {
	case !r.Revoked.IsZero():
		return Revoked
	case !now.Before(r.Expires):
		return Expired
	}
	return Active
}

func (r *record) end() time.Time {
	if !r.Revoked.IsZero() && r.Revoked.Before(r.Expires) {
		return r.Revoked
	}
	return r.Expires
}

// setBack gives a link that was made while the clocks were ahead the dates of its record, which the
// catalog has corrected.
func (r *record) setBack() {
	if ahead := r.Created.Sub(r.stored.At); ahead > clockSkewMax && !r.stored.At.IsZero() {
		r.Created, r.Expires = r.Created.Add(-ahead), r.Expires.Add(-ahead)
	}
}

// clockSkewMax is how far a link's creation may lie after the ring's time of it.
const clockSkewMax = time.Hour

func indexAt(t time.Time) string { return linkIndex + t.UTC().Format(time.RFC3339) }

// pass returns the value of the cookie that a secret and a PIN earn.
func (r *record) pass(secret, pin string) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(r.Salt)
	mac.Write([]byte(pin))
	return encode(mac.Sum(nil))
}

func hash(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return sum[:]
}

// encode uses only letters and digits, which mail programs keep in a link.
func encode(b []byte) string {
	return strings.ToLower(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(b))
}

func isID(text string) bool {
	return len(text) == idBytes*8/5 && strings.Trim(text, "abcdefghijklmnopqrstuvwxyz234567") == ""
}

var links = rec.Register(rec.Kind[*record]{
	Number: catalog.WorkShare, Name: "shared links", Holds: isID,
	Rules: rec.Rules{
		Identity: rec.StaysWithPerson, Erasure: rec.GoesWithStudies, OwnerLoss: rec.EndsWithOwner,
		Expiry: rec.Expires, Backup: rec.Carried,
	},
	Decode: func(w catalog.WorkRecord) (*record, error) {
		r := &record{stored: w}
		defer r.setBack()
		return r, rec.DecodeJSON(w, r, &r.Version, contentVersion)
	},
	Encode: func(r *record) (rec.Row, error) {
		if r.Content != "" {
			r.Version = contentVersion
		}
		return rec.JSON(r.id(), r.stored.Number, indexAt(r.end()), r)
	},
	Envelope: func(s rec.Source, r *record) (e rec.Envelope, err error) {
		if e.Studies, e.Expires = r.Studies, r.end().Add(KeptFor); r.Revoked.IsZero() {
			e.Owner, err = r.owner(s)
		}
		e.Terms = []string{termAll + r.position(), creatorTerm(r.CreatorKind, r.Creator) + r.position()}
		for _, h := range r.Holders {
			e.Patients = append(e.Patients, h.Patient)
		}
		return e, err
	},
	Grant: func(r *record, now time.Time) string {
		if r.state(now) != Active {
			return ""
		}
		return fmt.Sprintf("link %s by %s, valid until %s", r.id(), r.Creator, r.Expires.Format(time.DateOnly))
	},
	Parts: func(s rec.Source, r *record) ([]rec.Change, error) { return usages.RemoveAll(s, r.id()+usageSuffix) },
	End: func(r *record, now time.Time) *record {
		r.Revoked = now
		return r
	},
})

var usages = rec.Register(rec.Kind[*usage]{
	Number: catalog.WorkShare, Name: "uses of shared links", Holds: func(key string) bool { return !isID(key) },
	Rules: rec.Rules{
		Identity: rec.NamesNobody, Erasure: rec.GoesWithMain, OwnerLoss: rec.NoOwner,
		Expiry: rec.UntilRemoved, Backup: rec.Carried,
	},
	Decode: func(w catalog.WorkRecord) (*usage, error) {
		u := &usage{stored: w}
		return u, rec.DecodeJSON(w, u, &u.Version, recordVersion)
	},
	Encode: func(u *usage) (rec.Row, error) { return rec.JSON(u.stored.Key, u.stored.Number, usageIndex, u) },
	Blank: func(key string) *usage {
		u := &usage{Version: recordVersion}
		u.stored.Key = key
		return u
	},
})

func (r *record) owner(s rec.Source) (rec.Owner, error) {
	if r.Owner != "" {
		return r.Owner, nil
	}
	return s.OwnerAt(catalog.Principal{Kind: r.CreatorKind, Name: r.Creator}, r.Created)
}

// record returns a link, or catalog.ErrNotFound.
func (s *Service) record(ctx context.Context, id string) (*record, error) {
	if !isID(id) {
		return nil, catalog.ErrNotFound
	}
	return links.Get(ctx, s.cfg.Catalog.Reader, id)
}

func (s *Service) usage(ctx context.Context, id string) (*usage, error) {
	return usages.Load(ctx, s.cfg.Catalog.Reader, id+usageSuffix)
}
