package workflow

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/missing"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Arrivals compares the studies that arrive with their orders and their performed steps. It finishes
// the orders, and counts the images that a study lacks.
type Arrivals struct {
	Service    *Service
	Identities *identity.Service
	Curate     *curate.Service
}

// suppliedWhy is the reason of the correction by which an order completes its study.
const suppliedWhy = "the order supplies what the images lack"

// Run follows the changes of studies and the performed steps until ctx ends. One node does the work.
// It begins a little before the present, because the previous node may have left some.
func (a Arrivals) Run(ctx context.Context) {
	c, isFollowing := a.Service.cfg.Catalog, false
	var change, event uint64
	late := lateOrders{Arrivals: a}
	owner := func(ring job.Ring) bool {
		owns := job.OneNode("arrivals")(ring) && c.Reached(catalog.EditionArrivals)
		isFollowing = isFollowing && owns
		return owns
	}
	a.Service.cfg.Ring.Run(ctx, job.Job{Name: "compare studies with their orders", Owner: owner, Every: arrivalsEvery, Step: func(ctx context.Context) (err error) {
		if !isFollowing {
			lastChange, err1 := c.LastChange(ctx)
			_, lastEvent, err2 := c.WorkEvents(ctx, 0, 0)
			if err := cmp.Or(err1, err2); err != nil {
				return err
			}
			change, event, isFollowing = lastChange-min(lastChange, arrivalsAgain), lastEvent-min(lastEvent, classifyAtOnce), true
		}
		change, _, err = job.Follow(ctx, c.Reader, change, job.Follower{
			Page: func(changes []catalog.ChangeEntry) error { return a.follow(ctx, changes) },
			Gap: func(uint64) error {
				a.Service.cfg.Log.Warn("too many studies arrived at once to be compared with their orders, which stay on the worklist")
				return nil
			},
		})
		return errors.Join(err, a.followSteps(ctx, &event), late.follow(ctx))
	}})
}

func (a Arrivals) follow(ctx context.Context, changes []catalog.ChangeEntry) error {
	ring := a.Service.cfg.Ring
	isChanged := map[string]bool{} // by more than new instances
	for _, c := range changes {
		if uid := c.StudyInstanceUID; c.Kind != catalog.ChangeSealed && uid != "" {
			isChanged[uid] = isChanged[uid] || c.Kind != catalog.ChangeStored
		}
	}
	studies, err := catalog.SourcesOf(ctx, a.Service.cfg.Catalog.Reader, slices.Collect(maps.Keys(isChanged))...)
	if err != nil {
		return err
	}
	for _, uid := range studies {
		err := missing.Recount(ctx, ring.Records(), ring.AsNode(), uid)
		if isChanged[uid] && err == nil {
			err = a.finishOrders(ctx, uid)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (a Arrivals) followSteps(ctx context.Context, seen *uint64) error {
	cfg := &a.Service.cfg
	events, _, err := cfg.Catalog.WorkEvents(ctx, *seen, classifyAtOnce)
	for i := 0; i < len(events) && err == nil; i++ {
		if uid := events[i].Performed; uid != "" {
			err = missing.RecountStep(ctx, cfg.Ring.Records(), cfg.Ring.AsNode(), uid)
		}
		if err == nil {
			*seen = events[i].Number
		}
	}
	return err
}

// ownOrders returns the orders of a study that are for its patient. A study in question has none.
func (a Arrivals) ownOrders(ctx context.Context, study *catalog.Study, refs catalog.OrderRefs) (own []*dicom.Dataset, _ error) {
	c, uid := a.Service.cfg.Catalog.Reader, study.StudyInstanceUID
	byUID, named, err := Orders{a.Service}.of(ctx, c, uid, refs)
	if len(byUID)+len(named) == 0 || err != nil {
		return nil, err
	}
	isQuestioned, err1 := a.Identities.Questioned(ctx, c, uid)
	ids, err2 := a.Identities.Linked(ctx, study.PatientKey)
	first, err3 := catalog.FirstArrival(ctx, c, uid)
	if err := cmp.Or(err1, err2, err3); isQuestioned || err != nil {
		return nil, err
	}
	if first.Sender() == "" && !refs.IsCorrected { // an import files outside images under a coming exam
		named = nil
	}
	// So does a workstation that relabels earlier images. Their date is before their arrival and the exam.
	examined, arrived := plainDate(string(catalog.TextIn(study.StudyAttributes, dicom.StudyDate))), study.First.AddDate(0, 0, -1).Format("20060102")
	named = slices.DeleteFunc(named, func(entry *dicom.Dataset) bool {
		return !refs.IsCorrected && examined != "" && examined < arrived && startOf(entry) > study.First.Format("20060102")
	})
	for _, entry := range append(byUID, named...) {
		p, err := a.Service.newResolver().of(ctx, entry.String)
		if err != nil {
			return nil, err
		}
		if catalog.SameID(p.now, study.PatientKey) || slices.Contains(ids, p.now) {
			own = append(own, entry)
		}
	}
	return own, nil
}

// finishOrders marks the orders whose images a study has, and opens those that it no longer fulfils.
func (a Arrivals) finishOrders(ctx context.Context, uid string) error {
	cfg := &a.Service.cfg
	marks, err1 := imagedTable.NamingStudy(ctx, cfg.Ring.Records(), uid)
	refs, err2 := catalog.OrderRefsOf(ctx, cfg.Catalog.Reader, uid)
	isRestless, err3 := catalog.IsRestless(ctx, cfg.Catalog.Reader, uid)
	needsMPPS, err4 := setting.NeedsMPPS.Get(cfg.Catalog)
	study, err5 := cfg.Catalog.Study(ctx, uid)
	err := cmp.Or(err1, unlessNotFound(err2), err3, unlessNotFound(err4), unlessNotFound(err5))
	var orders []*dicom.Dataset
	if err == nil && refs.Images > 0 && study != nil {
		orders, err = a.ownOrders(ctx, study, refs)
	}
	if err != nil {
		return err
	}
	var changes []rec.Change
	keys := map[string]bool{}
	for _, m := range marks {
		if !slices.ContainsFunc(orders, func(entry *dicom.Dataset) bool { return itemOf(entry).key() == m.entry }) {
			changes = append(changes, imagedTable.Remove(imagedPrefix+m.entry, m.number))
		}
		keys[m.entry] = true
	}
	for _, entry := range orders {
		m, err := imagedTable.Load(ctx, cfg.Catalog.Reader, imagedPrefix+itemOf(entry).key())
		if err != nil {
			return err
		}
		isNew := !m.covers(entry) && (m.Study != uid || refs.Images > m.Images)
		if isNew && !needsMPPS && !isRestless && isImaged(entry, orders, uid, refs) {
			m.Study, m.Images, m.Until = uid, refs.Images, max(startOf(entry), a.Service.today())
			changes, keys[m.entry] = append(changes, imagedTable.Put(m)), true
		} else if m.covers(entry) && m.Study == uid && refs.Images > m.Images && !isRestless { // they are not new if the order moves
			m.Images = refs.Images
			changes = append(changes, imagedTable.Put(m))
		}
	}
	if err := cfg.Ring.Records().Apply(ctx, changes...); err != nil {
		return err
	}
	if err := (&classifier{Service: a.Service}).classify(ctx, keys); err != nil || isRestless || refs.Own.Number != "" || refs.IsCorrected {
		return err
	}
	return a.supply(ctx, study, orders)
}

// isImaged reports whether a study has the images of one of its orders. If that is not plain, as for
// two steps of one modality, the entry stays open. A scanned referral so finishes no order.
func isImaged(entry *dicom.Dataset, all []*dicom.Dataset, study string, refs catalog.OrderRefs) bool {
	item := itemOf(entry)
	kind := kindOf(stepOf(entry).String(dicom.Modality))
	fits := slices.ContainsFunc(refs.Modalities, func(modality string) bool {
		modality = strings.ToUpper(modality)
		candidates := candidatesOf(entry)
		return kindOf(modality) == kind && candidates == nil || slices.Contains(candidates, modality) ||
			slices.Contains(candidates, AnyModality) && modality != "OT"
	})
	hasRival := slices.ContainsFunc(all, func(other *dicom.Dataset) bool {
		rival := itemOf(other)
		isSibling := rival.StudyInstanceUID == item.StudyInstanceUID || item.StudyInstanceUID != study && numberOf(other) == numberOf(entry)
		return rival != item && isSibling && kindOf(stepOf(other).String(dicom.Modality)) == kind
	})
	return fits && (!hasRival || slices.ContainsFunc(refs.Steps, func(ref catalog.StepRef) bool {
		procedure := entry.String(dicom.RequestedProcedureID)
		return ref.Step == item.ScheduledProcedureStepID && (ref.Procedure == procedure && procedure != "" || ref.Procedure == "" && item.StudyInstanceUID == study)
	}))
}

// supply corrects a study without an accession number from the order that has its UID. It does so
// only once, so an undo lasts.
func (a Arrivals) supply(ctx context.Context, study *catalog.Study, orders []*dicom.Dataset) error {
	cfg := &a.Service.cfg
	if len(orders) == 0 || numberOf(orders[0]).Number == "" || slices.ContainsFunc(orders, func(entry *dicom.Dataset) bool {
		return numberOf(entry) != numberOf(orders[0]) || itemOf(entry).StudyInstanceUID != study.StudyInstanceUID
	}) {
		return nil
	}
	made, err1 := catalog.CorrectionsNaming(ctx, cfg.Catalog.Reader, study.PatientKey, study.StudyInstanceUID)
	values, err2 := supplied(orders[0], study)
	isDone := slices.ContainsFunc(made, func(r *catalog.CorrectionRecord) bool {
		return r.Why == suppliedWhy && r.Study == study.StudyInstanceUID
	})
	if err := cmp.Or(err1, err2); isDone || err != nil {
		return err
	}
	c := catalog.Correction{Kind: catalog.CorrectStudy, Study: study.StudyInstanceUID, Why: suppliedWhy}
	_, err := a.Curate.Correct(ctx, cfg.Ring.AsSystem(), curate.Decision{Correction: c, Values: values})
	if errors.Is(err, status.ErrMalformed) || errors.Is(err, status.ErrConflict) || status.IsNotFound(err) {
		cfg.Log.Warn("a study did not get the accession number of its order; set it with osteon study correct", "err", err)
		return nil
	}
	return err
}
