// Package missing keeps how many announced instances each study lacks.
//
// A completed performed procedure step, a request for Storage Commitment and a transfer that broke
// off all announce instances. A study has a record only while one of them has not arrived. An
// instance that was rejected or deleted has arrived.
package missing

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

const (
	lackVersion = 1
	keyPrefix   = "missing "
	// uidsMax bounds the UIDs of a record. It keeps the last ones, which a sender sends last.
	uidsMax = 4096
	// Count looks up the UIDs of a record of up to checkedMax, so that it is exact at once.
	checkedMax = 16
	// orphanKept is how long a record stays without its study.
	orphanKept = 7 * 24 * time.Hour
)

// A lack is the record of one study. Its index is the count.
type lack struct {
	Version int `json:"version"`
	// OfSteps counts the missing instances that performed steps list. The steps keep their UIDs.
	OfSteps int `json:"of_steps,omitempty"`
	// UIDs are the missing instances that were announced in another way.
	UIDs []string `json:"uids,omitempty"`

	study  string
	number uint64
}

// count is a lower bound, because both kinds of announcements may name the same instances.
func (l lack) count() int { return max(l.OfSteps, len(l.UIDs)) }

var lacks = record.Register(record.Kind[lack]{
	Number: catalog.WorkArrival, Name: "marks of incomplete studies",
	Holds: func(key string) bool { return strings.HasPrefix(key, keyPrefix) },
	Rules: record.Rules{
		Identity: record.FollowsStudy, Erasure: record.GoesWithItsStudy, OwnerLoss: record.NoOwner,
		Expiry: record.Expires, Backup: record.Carried,
	},
	Decode: decode,
	Blank:  func(key string) lack { return lack{Version: lackVersion, study: key[len(keyPrefix):]} },
	Encode: func(l lack) (record.Row, error) {
		if l.count() == 0 {
			return record.Row{Key: keyPrefix + l.study, Base: l.number}, nil
		}
		return record.JSON(keyPrefix+l.study, l.number, strconv.Itoa(l.count()), l)
	},
	Envelope: func(s record.Source, l lack) (record.Envelope, error) {
		return record.Envelope{Studies: []string{l.study}, Expires: s.Changed.Add(orphanKept)}, nil
	},
	Needed: func(s record.Source, l lack) (bool, error) {
		if _, err := s.Catalog.Study(s.Context, l.study); err != nil {
			return false, unlessNotFound(err)
		}
		uids, err := absent(s.Context, s.Catalog, l.UIDs)
		return l.OfSteps+len(uids) > 0, err
	},
})

func decode(w catalog.WorkRecord) (lack, error) {
	l := lack{study: w.Key[len(keyPrefix):], number: w.Number}
	err := record.DecodeJSON(w, &l, &l.Version, lackVersion)
	return l, err
}

func unlessNotFound(err error) error {
	if status.IsNotFound(err) {
		return nil
	}
	return err
}

// Count returns how many announced instances a study lacks at least. It checks no permission.
func Count(ctx context.Context, r *catalog.Reader, study string) (int, error) {
	w, err := r.Record(ctx, catalog.WorkArrival, keyPrefix+study)
	if w.Number == 0 || err != nil {
		return 0, err
	}
	l, err := decode(w)
	if err == nil && len(l.UIDs) <= checkedMax {
		l.UIDs, err = absent(ctx, r, l.UIDs)
	} else if err == nil { // the end of a request may have been the next study, whose arrival recounts nothing here
		var other string
		if other, _, err = whereIs(ctx, r, l.UIDs[len(l.UIDs)-1]); other != "" && other != study {
			l.UIDs, err = absent(ctx, r, l.UIDs)
		}
	}
	return l.count(), err
}

// whereIs returns the study of an instance. That is empty if the instance was deleted.
func whereIs(ctx context.Context, r *catalog.Reader, uid string) (study string, hasArrived bool, _ error) {
	versions, err := r.Locate(ctx, uid)
	if len(versions) > 0 {
		return versions[0].Instance.StudyInstanceUID, true, nil
	}
	if err := unlessNotFound(err); err != nil {
		return "", false, err
	}
	hasArrived, err = r.Erased(ctx, uid)
	return "", hasArrived, err
}

// absent returns the UIDs that have not arrived, each once.
func absent(ctx context.Context, r *catalog.Reader, uids []string) (left []string, _ error) {
	seen := map[string]bool{}
	for _, uid := range uids {
		_, hasArrived, err := whereIs(ctx, r, uid)
		if err != nil {
			return nil, err
		}
		if !hasArrived && !seen[uid] {
			left, seen[uid] = append(left, uid), true
		}
	}
	return left, nil
}

// Recount brings the record of a study up to date. ofSteps has all instances that its steps list.
func Recount(ctx context.Context, s *record.Store, by catalog.Principal, study string, ofSteps []string) error {
	left, err := absent(ctx, s.Reader(), ofSteps)
	if err != nil {
		return err
	}
	return update(ctx, s, by, study, func(l *lack) { l.OfSteps = len(left) })
}

// update edits the record of a study, and drops the UIDs that have arrived.
func update(ctx context.Context, s *record.Store, by catalog.Principal, study string, edit func(*lack)) error {
	_, err := lacks.Update(ctx, s, by, keyPrefix+study, func(l *lack) (err error) {
		was := *l
		edit(l)
		l.UIDs, err = absent(ctx, s.Reader(), l.UIDs)
		l.UIDs = l.UIDs[max(0, len(l.UIDs)-uidsMax):]
		if err == nil && l.OfSteps == was.OfSteps && slices.Equal(l.UIDs, was.UIDs) {
			return record.ErrUnchanged
		}
		return err
	})
	return err
}
