// Package missing keeps how many announced instances each study lacks.
//
// A completed performed procedure step, a request for Storage Commitment and a transfer that broke
// off all announce instances. A study has a record only while one of them has not arrived. An
// instance that was rejected or deleted has arrived.
//
// A record stays with the study that its instances name. After a move, a missing instance counts for
// the study that would show it.
//
// A curator can accept a study without its missing instances, and can excuse a device that announces
// instances which it never sends. docs/formats.md describes the three kinds of records.
package missing

import (
	"cmp"
	"context"
	"iter"
	"maps"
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
	// moreMax bounds the digests of further ones, so that the record stays under a MiB.
	moreMax = 32768
	// Count always looks up the UIDs of a record of up to checkedMax.
	checkedMax = 128
	// orphanKept is how long a record stays without its study.
	orphanKept = 7 * 24 * time.Hour
)

// A lack is the record of one study. Its index is the count.
type lack struct {
	Version int `json:"version"`
	// OfSteps counts the missing instances if UIDs does not have all. The performed steps or More have the rest.
	OfSteps int `json:"of_steps,omitempty"`
	// More has the sorted digests of the missing instances that neither UIDs nor a step lists.
	More []string `json:"more,omitempty"`
	// UIDs are the missing instances. Release 1.0.0 left out those of performed steps.
	UIDs []string `json:"uids,omitempty"`

	study  string
	number uint64
	homes  map[string]string // see catalog.HomesOf; only lacksOf sets it
}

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

// Count returns how many announced instances a study lacks. It is 0 as soon as r has the last one.
// It includes what the ring has yet to learn from here, which may be nil. It checks no permission.
func Count(ctx context.Context, r *catalog.Reader, here *Notes, study string) (total int, _ error) {
	list, err := lacksOf(ctx, r, here, study)
	for _, l := range list {
		count, err := l.countIn(ctx, r, study)
		if err != nil {
			return 0, err
		}
		total += count
	}
	return total, err
}

// lacksOf returns the records whose instances a study may show.
func lacksOf(ctx context.Context, r *catalog.Reader, here *Notes, study string) (list []lack, _ error) {
	sources, err := catalog.SourcesOf(ctx, r, study)
	for _, source := range sources {
		l, err := lacks.Load(ctx, r, keyPrefix+source)
		if err == nil {
			err = here.addTo(ctx, r, &l)
		}
		if l.count() > 0 && err == nil {
			l.homes, err = catalog.HomesOf(ctx, r, source)
		}
		if err != nil {
			return nil, err
		}
		if slices.Contains(slices.Collect(maps.Values(l.homes)), study) {
			list = append(list, l)
		}
	}
	return list, err
}

// countIn returns how many instances of l a study lacks. Every read of a short study comes here, so
// it reads the performed steps only if it must.
func (l lack) countIn(ctx context.Context, r *catalog.Reader, study string) (int, error) {
	isSplit := len(l.homes) > 1
	if n := len(l.UIDs); n > checkedMax && !isSplit { // while both ends are absent, the stored count will do
		if ends, err := absent(ctx, r, []string{l.UIDs[0], l.UIDs[n-1]}); len(ends) == 2 || err != nil {
			return l.count(), err
		}
	}
	if l.OfSteps == 0 && !isSplit {
		uids, err := absent(ctx, r, l.UIDs)
		return len(uids), err
	}
	all, own, err := l.refreshIn(ctx, r, study, "")
	return l.count() - len(all) + len(own), err
}

// refreshIn is refresh that also returns the instances that a study may show. An instance whose
// series no step names may be shown in any home.
func (l *lack) refreshIn(ctx context.Context, r *catalog.Reader, study, counted string) (all, own []string, err error) {
	if all, err = l.refresh(ctx, r, counted); len(l.homes) == 1 || err != nil {
		return all, all, err
	}
	steps, err := completedSteps(ctx, r, l.study)
	seriesOf := map[string]string{}
	for _, s := range steps {
		maps.Copy(seriesOf, s.seriesOf)
	}
	return all, slices.DeleteFunc(slices.Clone(all), func(uid string) bool {
		return seriesOf[uid] != "" && cmp.Or(l.homes[seriesOf[uid]], l.homes[""]) != study
	}), err
}

// A Mark is the record of a study that may lack instances.
type Mark struct {
	Study string
	// Homes are the studies that would show the missing instances. Only a move makes them differ.
	Homes []string
}

// Marks yields the marks whose studies' UIDs follow after, in order of those UIDs.
func Marks(ctx context.Context, r *catalog.Reader, after string) iter.Seq2[Mark, error] {
	return func(yield func(Mark, error) bool) {
		for w, err := range r.Records(ctx, catalog.WorkArrival, keyPrefix, keyPrefix+after) {
			study := strings.TrimPrefix(w.Key, keyPrefix)
			var homes map[string]string
			if err == nil {
				homes, err = catalog.HomesOf(ctx, r, study)
			}
			if (err != nil || study != after) && !yield(Mark{study, slices.Compact(slices.Sorted(maps.Values(homes)))}, err) {
				return
			}
		}
	}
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

// refresh adds the instances that the study's completed steps list, and drops those that have
// arrived or were accepted. It returns all that are missing, of which l keeps up to uidsMax. The
// steps of the device counted are added even if it is excused.
func (l *lack) refresh(ctx context.Context, r *catalog.Reader, counted string) (uids []string, _ error) {
	steps, err := completedSteps(ctx, r, l.study)
	if err != nil {
		return nil, err
	}
	for _, s := range steps {
		if excused, err := isExcused(ctx, r, s.device); err != nil {
			return nil, err
		} else if !excused || s.device == counted {
			uids = append(uids, s.listed...)
		}
	}
	ofSteps := slices.Sorted(slices.Values(uids))
	var accepted acceptance
	if uids, err = absent(ctx, r, append(uids, l.UIDs...)); len(uids)+len(l.More) > 0 && err == nil {
		accepted, err = acceptances.Load(ctx, r, acceptedPrefix+l.study)
		uids = slices.DeleteFunc(uids, accepted.has)
	}
	// A record of release 1.0.0 has only the count, which stays once the catalog has forgotten the steps.
	if len(steps) > 0 || len(l.UIDs) >= uidsMax || len(l.More) > 0 {
		l.OfSteps = 0
	}
	l.keep(uids)
	if err == nil && (len(l.More) > 0 || len(uids) > uidsMax) {
		err = l.refreshMore(ctx, r, uids, ofSteps, accepted)
	}
	return uids, err
}

// refreshMore keeps the digests of the missing instances that neither l.UIDs nor the sorted ofSteps list.
func (l *lack) refreshMore(ctx context.Context, r *catalog.Reader, uids, ofSteps []string, accepted acceptance) error {
	more, listed := map[string]bool{}, 0
	for _, d := range l.More {
		more[d] = true
	}
	for i, uid := range uids {
		if _, isOfStep := slices.BinarySearch(ofSteps, uid); isOfStep || i >= len(uids)-uidsMax {
			delete(more, digest(uid))
			listed++
		} else {
			more[digest(uid)] = true
		}
	}
	for _, d := range accepted.Digests {
		delete(more, d)
	}
	if len(more) > 0 {
		for v, err := range r.Versions(ctx, l.study, "") {
			if err != nil {
				return err
			}
			delete(more, digest(v.Instance.SOPInstanceUID))
		}
	}
	if l.More = slices.Sorted(maps.Keys(more)); len(more) > 0 {
		l.More, l.OfSteps = l.More[:min(len(more), moreMax)], listed+len(more)
	}
	return nil
}

// keep makes uids the missing instances of l.
func (l *lack) keep(uids []string) {
	if l.UIDs = uids[max(0, len(uids)-uidsMax):]; len(uids) > uidsMax {
		l.OfSteps = len(uids)
	}
}

// Recount brings the record of a study up to date, and adds further announced instances. The study
// need not exist yet, because a scanner may complete its step before it sends.
func Recount(ctx context.Context, s *record.Store, by catalog.Principal, study string, announced ...string) error {
	_, err := lacks.Update(ctx, s, by, keyPrefix+study, func(l *lack) error {
		was := *l
		l.UIDs = slices.Concat(l.UIDs, announced)
		if _, err := l.refresh(ctx, s.Reader(), ""); err != nil {
			return err
		}
		if l.OfSteps == was.OfSteps && slices.Equal(l.UIDs, was.UIDs) && slices.Equal(l.More, was.More) {
			return record.ErrUnchanged
		}
		if isErased, err := s.Reader().Erased(ctx, study); err != nil || !isErased {
			return err
		}
		return record.ErrUnchanged
	})
	return err
}
