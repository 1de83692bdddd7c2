package curate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/missing"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

const (
	// AcceptMax is the most studies that one call of Accept takes.
	AcceptMax = 1000
	// acceptAtOnce is how many studies share one proposal and one audit record.
	acceptAtOnce = 32
)

// Incomplete lets a curator decide about studies that lack announced images. Every method needs
// access.Curate.
type Incomplete struct{ Service *Service }

// An IncompleteStudy lacks announced images.
type IncompleteStudy struct {
	Summary StudySummary `json:"summary"`
	Missing int          `json:"missing"`
	// Devices are the AE titles that announced the missing images.
	Devices []string `json:"devices"`
}

// Accepted counts the studies that a decision changed, and the images that they no longer expect.
type Accepted struct {
	Studies int `json:"studies"`
	Images  int `json:"images"`
}

// List returns a page of about most incomplete studies, within the limits of p. Pass next as after for
// the following page; it is empty after the last one. If device is not empty, List returns only the
// studies that lack images which that device announced.
func (in Incomplete) List(ctx context.Context, p catalog.Principal, device, after string, most int) (list []IncompleteStudy, next string, _ error) {
	s := in.Service
	if err := s.cfg.Guard.Authorize(ctx, p, access.Curate); err != nil {
		return nil, "", err
	}
	reach, list, seen := s.cfg.Finder.Reach(p, access.Curate), []IncompleteStudy{}, map[string]bool{}
	for mark, err := range missing.Marks(ctx, s.catalog.Reader, after) {
		if err != nil {
			return nil, "", err
		}
		for _, uid := range mark.Homes {
			var found IncompleteStudy
			covered, err := reach.Covers(ctx, uid)
			if covered && err == nil {
				found.Summary, err = s.summarizeStudy(ctx, uid)
			}
			if covered && err == nil {
				found.Missing, found.Devices, err = missing.Describe(ctx, s.catalog.Reader, uid)
			}
			if err != nil && !status.IsNotFound(err) {
				return nil, "", err
			}
			if found.Missing > 0 && !seen[uid] && (device == "" || slices.Contains(found.Devices, device)) {
				list, seen[uid] = append(list, found), true
			}
		}
		if len(list) >= most {
			return list, mark.Study, nil
		}
	}
	return list, "", nil
}

// Accept takes studies as complete without the images that they lack now. It leaves a complete study
// as it is. Errors: ErrDenied, also for a study beyond the limits of p, ErrMalformed, ErrNotFound,
// and ErrConflict before the upgrade is finalized. After these, nothing has changed.
func (in Incomplete) Accept(ctx context.Context, p catalog.Principal, studies []string) (total Accepted, _ error) {
	s := in.Service
	c, err := s.cfg.Guard.BeginChange(p, access.Curate)
	if err == nil && (len(studies) == 0 || len(studies) > AcceptMax) {
		err = fmt.Errorf("%w: name from 1 to %d studies", status.ErrMalformed, AcceptMax)
	}
	if err == nil {
		err = in.prepare(ctx)
	}
	studies = slices.Compact(slices.Sorted(slices.Values(studies)))
	reach := s.cfg.Finder.Reach(c.Who, access.Curate)
	for i := 0; i < len(studies) && err == nil; i++ {
		if err = requireStudies(ctx, reach, studies[i]); err == nil {
			_, err = s.catalog.Study(ctx, studies[i])
		}
		if status.IsNotFound(err) {
			c.Study, err = studies[i], status.ErrNoStudy
		}
	}
	if err != nil {
		c.End(ctx, err)
		return total, err
	}
	return in.accept(ctx, c.Who, "", studies)
}

// prepare makes sure that the ring can store a decision, and that this node knows what is missing.
func (in Incomplete) prepare(ctx context.Context) error {
	if !in.Service.catalog.Reached(missing.EditionAccept) {
		return fmt.Errorf("%w: %w", status.ErrConflict, catalog.ErrEdition)
	}
	return in.Service.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout)
}

func (in Incomplete) accept(ctx context.Context, p catalog.Principal, device string, studies []string) (total Accepted, _ error) {
	s := in.Service
	for some := range slices.Chunk(studies, acceptAtOnce) {
		accepted, err := missing.Accept(ctx, s.cfg.Ring.Records(), p, device, some)
		r := access.Record{Who: p, Action: access.Curate, Object: "accept as complete"}
		for _, uid := range slices.Sorted(maps.Keys(accepted)) {
			subject := access.Subject{Study: uid}
			if study, err := s.catalog.Study(ctx, uid); err == nil {
				subject.Patient = study.PatientKey
			}
			r.Subjects, r.Instances = append(r.Subjects, subject), r.Instances+accepted[uid]
		}
		if len(accepted) > 0 {
			s.cfg.Guard.Note(ctx, r, err)
		}
		if err != nil {
			return total, err
		}
		total.Studies, total.Images = total.Studies+len(accepted), total.Images+r.Instances
	}
	return total, nil
}

// Excused returns the AE titles of the devices whose announcements do not count.
func (in Incomplete) Excused(ctx context.Context, p catalog.Principal) ([]string, error) {
	if err := in.Service.cfg.Guard.Authorize(ctx, p, access.Curate); err != nil {
		return nil, err
	}
	return missing.Excused(ctx, in.Service.catalog.Reader)
}

// Excuse sets whether a device announces images that it never sends. If it does, Excuse also accepts
// the studies that lack such images, and a repeat finishes that work. That affects the studies of
// all sites, so p must have no limits. Errors: ErrDenied, ErrMalformed and ErrConflict.
func (in Incomplete) Excuse(ctx context.Context, p catalog.Principal, device string, excused bool) (Accepted, error) {
	s := in.Service
	c, err := s.cfg.Guard.BeginForAll(p, access.Curate)
	if device = strings.TrimSpace(device); err == nil && (device == "" || len(device) > catalog.MaxTitleBytes) {
		err = fmt.Errorf("%w: name the device by its AE title, which has 1 to 16 characters", status.ErrMalformed)
	}
	if err == nil {
		c.Object, err = fmt.Sprintf("%s excused=%t", device, excused), in.prepare(ctx)
	}
	if err == nil {
		err = missing.Excuse(ctx, s.cfg.Ring.Records(), c.Who, device, excused)
	}
	if c.End(ctx, err); err != nil || !excused {
		return Accepted{}, err
	}
	var studies []string
	for mark, err := range missing.Marks(ctx, s.catalog.Reader, "") {
		if err != nil {
			return Accepted{}, err
		}
		studies = append(studies, mark.Homes...)
	}
	return in.accept(ctx, c.Who, device, slices.Compact(slices.Sorted(slices.Values(studies))))
}
