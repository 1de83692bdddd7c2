package missing

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

const (
	// EditionAccept is the edition that Accept and Excuse need.
	EditionAccept = 8

	acceptedVersion, acceptedPrefix = 1, "accepted "
	excuseVersion, excusePrefix     = 1, "excused "
)

// An acceptance has the instances of a study that a curator no longer expects.
type acceptance struct {
	Version int `json:"version"`
	// Digests are sorted. Each has the first 8 bytes of the SHA-256 of a UID.
	Digests []string `json:"digests"`

	key    string
	number uint64
}

func digest(uid string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(uid))) }

func (a acceptance) has(uid string) bool {
	_, found := slices.BinarySearch(a.Digests, digest(uid))
	return found
}

func decodeAcceptance(w catalog.WorkRecord) (acceptance, error) {
	a := acceptance{key: w.Key, number: w.Number}
	err := record.DecodeJSON(w, &a, &a.Version, acceptedVersion)
	return a, err
}

var acceptances = record.Register(record.Kind[acceptance]{
	Number: catalog.WorkArrival, Name: "acceptances of studies",
	Holds: func(key string) bool { return strings.HasPrefix(key, acceptedPrefix) },
	Rules: record.Rules{
		Identity: record.FollowsStudy, Erasure: record.GoesWithItsStudy, OwnerLoss: record.NoOwner,
		Expiry: record.UntilRemoved, Backup: record.Carried,
	},
	Decode: decodeAcceptance,
	Blank:  func(key string) acceptance { return acceptance{Version: acceptedVersion, key: key} },
	Encode: func(a acceptance) (record.Row, error) { return record.JSON(a.key, a.number, "", a) },
	Envelope: func(_ record.Source, a acceptance) (record.Envelope, error) {
		return record.Envelope{Studies: []string{a.key[len(acceptedPrefix):]}}, nil
	},
})

// The key of an excuse names a device whose steps and commitment requests announce nothing.
var excuses = record.Register(record.Plain(record.Kind[record.Row]{
	Number: catalog.WorkArrival, Name: "excused devices",
	Holds: func(key string) bool { return strings.HasPrefix(key, excusePrefix) },
	Rules: record.Rules{
		Identity: record.NamesNobody, Erasure: record.NothingToErase, OwnerLoss: record.NoOwner,
		Expiry: record.UntilRemoved, Backup: record.Carried,
	},
}))

func isExcused(ctx context.Context, r *catalog.Reader, device string) (bool, error) {
	row, err := excuses.Load(ctx, r, excusePrefix+device)
	return row.Base != 0, err
}

// Excused returns the sorted AE titles of the excused devices.
func Excused(ctx context.Context, r *catalog.Reader) ([]string, error) {
	titles := []string{}
	for w, err := range r.Records(ctx, catalog.WorkArrival, excusePrefix, "") {
		if err != nil {
			return nil, err
		}
		titles = append(titles, w.Key[len(excusePrefix):])
	}
	return titles, nil
}

// Excuse sets whether the announcements of a device are ignored from now on.
func Excuse(ctx context.Context, s *record.Store, by catalog.Principal, device string, excused bool) error {
	_, err := excuses.Update(ctx, s, by, excusePrefix+device, func(row *record.Row) error {
		if excused == (row.Base != 0) {
			return record.ErrUnchanged
		}
		if row.Body = nil; excused {
			row.Body = fmt.Appendf(nil, `{"version":%d}`, excuseVersion)
		}
		return nil
	})
	return err
}

// byDevice sorts missing instances by the device that announced them. The record does not say who
// announced an instance that no step lists, so that counts for the device that began the study.
func (l lack) byDevice(ctx context.Context, r *catalog.Reader, study string, uids []string) (map[string][]string, error) {
	steps, err := completedSteps(ctx, r, l.study)
	if err != nil {
		return nil, err
	}
	first, err := catalog.FirstArrival(ctx, r, study)
	deviceOf, found := map[string]string{}, map[string][]string{}
	for _, s := range steps {
		for _, uid := range s.listed {
			deviceOf[uid] = s.device
		}
	}
	for _, uid := range uids {
		device, isListed := deviceOf[uid]
		if !isListed {
			device = first.Sender()
		}
		found[device] = append(found[device], uid)
	}
	if len(uids) == 0 && l.OfSteps > 0 { // the catalog has forgotten the steps
		found[first.Sender()] = nil
	}
	return found, err
}

// Describe returns how many instances a study lacks, and the devices that announced them.
func Describe(ctx context.Context, r *catalog.Reader, study string) (count int, devices []string, _ error) {
	list, err := lacksOf(ctx, r, nil, study)
	for _, l := range list {
		all, own, err1 := l.refreshIn(ctx, r, study, "")
		found, err2 := l.byDevice(ctx, r, study, own)
		if err := cmp.Or(err1, err2); err != nil {
			return 0, nil, err
		}
		delete(found, "")
		count, devices = count+l.count()-len(all)+len(own), slices.AppendSeq(devices, maps.Keys(found))
	}
	slices.Sort(devices)
	return count, slices.Compact(devices), err
}

// Accept stops expecting the instances that studies lack now. If device is not empty, it accepts only
// what that device announced. It returns how many instances it accepted of each study that it changed.
// It makes one proposal, so the caller bounds the list.
func Accept(ctx context.Context, s *record.Store, by catalog.Principal, device string, studies []string) (map[string]int, error) {
	accepted := map[string]int{}
	return accepted, record.Retry(func() error {
		var all []record.Change
		for _, study := range studies {
			list, err := lacksOf(ctx, s.Reader(), nil, study)
			if err != nil {
				return err
			}
			total := 0
			for _, l := range list {
				count, changes, err := l.accept(ctx, s.Reader(), device, study)
				if err != nil {
					return err
				}
				all, total = append(all, changes...), total+count
			}
			if total > 0 {
				accepted[study] = total
			}
		}
		return s.Commit(ctx, by, all...)
	})
}

func (l lack) accept(ctx context.Context, r *catalog.Reader, device, study string) (count int, _ []record.Change, _ error) {
	uids, gone, err := l.refreshIn(ctx, r, study, device)
	before := l.count()
	if before-len(uids)+len(gone) == 0 || err != nil {
		return 0, nil, err
	}
	if device != "" {
		found, err := l.byDevice(ctx, r, study, gone)
		var isOwn bool
		if gone, isOwn = found[device]; !isOwn || err != nil {
			return 0, nil, err
		}
	}
	a, err := acceptances.Load(ctx, r, acceptedPrefix+l.study)
	if err != nil {
		return 0, nil, err
	}
	for _, uid := range gone {
		a.Digests = append(a.Digests, digest(uid))
	}
	a.Digests = slices.Compact(slices.Sorted(slices.Values(append(a.Digests, l.More...))))
	l.OfSteps, l.More = 0, nil
	l.keep(slices.DeleteFunc(slices.Clone(uids), a.has))
	if _, err := r.Study(ctx, l.study); err != nil { // without a study, nothing would remove an acceptance
		return 0, []record.Change{lacks.Put(l)}, unlessNotFound(err)
	}
	return before - l.count(), []record.Change{acceptances.Put(a), lacks.Put(l)}, nil
}
