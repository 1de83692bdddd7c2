package share

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/raft/catalog"
)

// A link has two work records, both JSON. The record under its ID changes only on revocation. The
// usage, under its ID and usageSuffix, changes at each opening. So openings cannot delay a revocation.
const (
	recordVersion = 1
	usageSuffix   = " usage"
	linkIndex     = "link " // followed by the time at which the link ends
	usageIndex    = "usage"
)

type record struct {
	Version     int                   `json:"version"`
	Studies     []string              `json:"studies"`
	Note        string                `json:"note,omitempty"`
	Creator     string                `json:"creator"`
	CreatorKind catalog.PrincipalKind `json:"creator_kind"`
	Created     time.Time             `json:"created"`
	Expires     time.Time             `json:"expires"`
	Revoked     time.Time             `json:"revoked,omitzero"`
	HasPIN      bool                  `json:"has_pin,omitempty"`
	Download    bool                  `json:"download,omitempty"`
	Profile     string                `json:"profile,omitempty"`
	SecretHash  []byte                `json:"secret_hash"`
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

func (r *record) index() string {
	if !r.Revoked.IsZero() && r.Revoked.Before(r.Expires) {
		return indexAt(r.Revoked)
	}
	return indexAt(r.Expires)
}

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

func decode(w catalog.WorkRecord, into any, version *int) error {
	if err := json.Unmarshal(w.Body, into); err != nil {
		return fmt.Errorf("read the record of link %s: %w", w.Key, err)
	}
	if *version != recordVersion {
		return fmt.Errorf("the record of link %s has version %d; upgrade this node", w.Key, *version)
	}
	return nil
}

func decodeRecord(w catalog.WorkRecord) (*record, error) {
	r := &record{stored: w}
	return r, decode(w, r, &r.Version)
}

// record returns a link, or catalog.ErrNotFound.
func (s *Service) record(ctx context.Context, id string) (*record, error) {
	if !isID(id) {
		return nil, catalog.ErrNotFound
	}
	w, err := s.cfg.Catalog.Work(ctx, catalog.WorkShare, id)
	if err != nil {
		return nil, err
	}
	return decodeRecord(w)
}

// records yields the links up to an index. The index linkIndex stands for all links.
func (s *Service) records(ctx context.Context, upTo string) iter.Seq2[*record, error] {
	return func(yield func(*record, error) bool) {
		for w, err := range s.cfg.Catalog.WorkBetween(ctx, catalog.WorkShare, linkIndex, upTo) {
			var r *record
			if err == nil {
				r, err = decodeRecord(w)
			}
			if !yield(r, err) {
				return
			}
		}
	}
}

func (s *Service) usage(ctx context.Context, id string) (*usage, error) {
	w, err := s.cfg.Catalog.Work(ctx, catalog.WorkShare, id+usageSuffix)
	if errors.Is(err, catalog.ErrNotFound) {
		return &usage{Version: recordVersion, stored: catalog.WorkRecord{Key: id + usageSuffix}}, nil
	}
	if err != nil {
		return nil, err
	}
	u := &usage{stored: w}
	return u, decode(w, u, &u.Version)
}

// put replaces the record that was read as old.
func (s *Service) put(ctx context.Context, by catalog.Principal, old catalog.WorkRecord, index string, value any) (err error) {
	put := catalog.PutWork{Kind: catalog.WorkShare, Key: old.Key, Base: old.Number, Index: index}
	if put.Body, err = json.Marshal(value); err != nil {
		return err
	}
	if _, err := io.ReadFull(s.cfg.Rand, put.Change[:]); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.DecideTimeout)
	defer cancel()
	return s.ring.ProposeAs(ctx, by, put)
}

// untilUnraced repeats a read and its put while other changes come between them.
func untilUnraced(change func() error) (err error) {
	for range racesMax {
		if err = change(); !errors.Is(err, catalog.ErrRaced) {
			break
		}
	}
	return err
}
