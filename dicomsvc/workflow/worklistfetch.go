package workflow

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Entries of another system's worklist become entries of ours, so that modalities get them from any node, also while that system or the line to it is down.

// FetchedWorklist says what became of the entries that another system gave.
type FetchedWorklist struct {
	Listed int `json:"listed"`
	New    int `json:"new"` // the others were here, and are now as they came
	// Removed had come from there, and are not listed any more.
	Removed int `json:"removed"`
	// Kept are not listed any more either, but the answer was empty or limited: see FetchWorklist.
	Kept int `json:"kept,omitempty"`
	// Limited is true if the other system limited an answer, so that the query had to be split.
	Limited bool `json:"limited,omitempty"`
	// Unproven says why the other system may have more entries. It is empty if the list is complete.
	Unproven string `json:"unproven,omitempty"`
	// Refused could not become entries; Why says what is wrong with the first of them.
	Refused int    `json:"refused"`
	Why     string `json:"why,omitempty"`
}

// What is asked of another worklist, of the entry and of its Scheduled Procedure Step: what modalities ask for (PS3.4 Table K.6-1).
var (
	worklistAsked = []dicom.Tag{
		dicom.AccessionNumber, dicom.ReferringPhysicianName, dicom.PatientName, dicom.PatientID, dicom.IssuerOfPatientID, dicom.PatientBirthDate, dicom.PatientSex, dicom.PatientSize,
		dicom.PatientWeight, dicom.MedicalAlerts, dicom.Allergies, dicom.PregnancyStatus, dicom.StudyInstanceUID, dicom.RequestingPhysician, dicom.RequestedProcedureDescription,
		dicom.RequestedProcedureCodeSequence, dicom.AdmissionID, dicom.SpecialNeeds, dicom.CurrentPatientLocation, dicom.PatientState, dicom.RequestedProcedureID,
		dicom.RequestedProcedurePriority, dicom.PatientTransportArrangements, dicom.ConfidentialityConstraintOnPatientDataDescription,
	}
	stepAsked = []dicom.Tag{
		dicom.Modality, dicom.RequestedContrastAgent, dicom.ScheduledStationAETitle, dicom.ScheduledProcedureStepStartTime, dicom.ScheduledPerformingPhysicianName,
		dicom.ScheduledProcedureStepDescription, dicom.ScheduledProtocolCodeSequence, dicom.ScheduledProcedureStepID, dicom.ScheduledStationName,
		dicom.ScheduledProcedureStepLocation, dicom.PreMedication, dicom.ScheduledProcedureStepStatus,
	}
)

// FetchWorklist asks an AE for its Modality Worklist (C-FIND, PS3.4 Annex K) of a date or range of dates, empty: from today on, and makes the ring's entries that come
// from there the same. They have the AE's title as their Worklist Label (0074,1202). An AE that lists nothing removes nothing: a RIS that has lost its list, or does not
// show it to us, would else take every patient from the modalities, who do without entries worse than with some too many. It may be repeated at any time. Errors: ErrDenied, ErrUnsupported, those of Config.Call, *dimse.StatusError, ErrResources without a quorum.
//
// A query whose answer the AE limits is split until the parts fit, and then removes nothing either.
func (svc *Service) FetchWorklist(ctx context.Context, p catalog.Principal, ae, date string) (result FetchedWorklist, err error) {
	if err := svc.cfg.Guard.Authorize(ctx, p, access.Schedule); err != nil {
		return result, err
	}
	if date == "" {
		date = svc.today() + "-"
	}
	conn := remote.NewConn(func(ctx context.Context) (*dimse.Client, error) {
		return svc.cfg.Call(ctx, notify.Call{Title: ae, Contexts: []dul.ProposedContext{{ID: 1, AbstractSyntax: dimse.ModalityWorklistFind, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian, dicom.ImplicitVRLittleEndian}}}})
	}, dimse.ModalityWorklistFind)
	defer conn.Close(ctx)
	client, err := conn.Client(ctx)
	if err != nil {
		return result, err
	}
	if !client.Accepts(dimse.ModalityWorklistFind, "") {
		return result, fmt.Errorf("%w: the AE has no Modality Worklist", status.ErrUnsupported)
	}
	keys, step := new(dicom.Dataset), new(dicom.Dataset)
	for _, tag := range worklistAsked {
		askFor(keys, tag)
	}
	for _, tag := range stepAsked {
		askFor(step, tag)
	}
	step.SetStrings(dicom.ScheduledProcedureStepStartDate, date)
	dicom.SetItems(keys, dicom.ScheduledProcedureStepSequence, step)
	var entries []*dicom.Dataset
	report, err := remote.Worklist(ctx, conn, keys, func(entry *dicom.Dataset) error {
		if len(entries) == worklistFetchMax {
			return fmt.Errorf("%w: it has more than %d entries: ask for fewer days", status.ErrLimit, worklistFetchMax)
		}
		entries = append(entries, entry)
		return nil
	})
	if errors.Is(err, remote.ErrTooMany) {
		err = fmt.Errorf("%w: %w", status.ErrLimit, err)
	}
	if err != nil {
		return result, fmt.Errorf("worklist of %s: %w", ae, err)
	}
	conn.Close(ctx)
	if result.Limited = report.Limited; len(report.Gaps) > 0 {
		result.Unproven = report.Gaps[0].Why // without the query, which can name a patient
	}
	source, _ := svc.cfg.Guard.Directory().Lookup(ae)
	listed := map[WorklistItem]bool{}
	for _, entry := range entries {
		result.Listed++
		nameEntry(ae, entry)
		stamp(entry, source.Issuer)
		listed[itemOf(entry)] = true // also where it is refused now: what was here before is better than nothing
		_, created, err := svc.PutWorklistItem(ctx, p, entry)
		var fault *AttributeFault
		switch {
		case errors.As(err, &fault):
			if result.Refused++; result.Refused == 1 {
				result.Why = fault.Error()
			}
		case err != nil:
			return result, err
		case created:
			result.New++
		}
	}
	gone, err := svc.unlisted(ctx, p, ae, date, listed)
	if err != nil || len(listed) == 0 || result.Limited || result.Unproven != "" {
		result.Kept = len(gone)
		return result, err
	}
	for _, item := range gone {
		if err := svc.RemoveWorklistItem(ctx, p, item); err != nil && !status.IsNotFound(err) {
			return result, err
		}
		result.Removed++
	}
	return result, nil
}

// unlisted returns the entries of a date that came from an AE and are not among those that it lists now, but for those that a modality is at.
func (svc *Service) unlisted(ctx context.Context, p catalog.Principal, ae, date string, listed map[WorklistItem]bool) (gone []WorklistItem, err error) {
	keys := []catalog.Key{
		{Tag: dicom.WorklistLabel, VR: dicom.LO, Values: []string{ae}},
		{Tag: dicom.ScheduledProcedureStepSequence, VR: dicom.SQ, Item: []catalog.Key{{Tag: dicom.ScheduledProcedureStepStartDate, VR: dicom.DA, Values: []string{date}}}},
	}
	for entry, err := range svc.Worklist(ctx, p, keys, catalog.Extended{}) {
		if err != nil {
			return nil, err
		}
		step, item := entry.Get(dicom.ScheduledProcedureStepSequence).Items[0], itemOf(entry)
		if !listed[item] && step.String(dicom.ScheduledProcedureStepStatus) != stepStarted && entry.String(dicom.WorklistLabel) == ae {
			gone = append(gone, item)
		}
	}
	return gone, nil
}

// itemOf returns the identifiers of an entry.
func itemOf(entry *dicom.Dataset) WorklistItem {
	item := WorklistItem{StudyInstanceUID: entry.String(dicom.StudyInstanceUID)}
	if steps := dicom.ItemsOf(entry, dicom.ScheduledProcedureStepSequence); len(steps) > 0 {
		item.ScheduledProcedureStepID = steps[0].String(dicom.ScheduledProcedureStepID)
	}
	return item
}

// today is the date where this node is.
func (svc *Service) today() string {
	now := svc.cfg.Now()
	if svc.cfg.LocalTime != nil {
		if zone := svc.cfg.LocalTime(); zone != nil {
			now = now.In(zone)
		}
	}
	return now.Format("20060102")
}

// askFor adds a return key.
func askFor(keys *dicom.Dataset, tag dicom.Tag) {
	if dicom.VROf(tag) == dicom.SQ {
		dicom.SetItems(keys, tag)
		return
	}
	keys.SetStrings(tag)
}

// nameEntry says where an entry comes from, and gives it the Study Instance UID and Scheduled Procedure Step ID that it lacks: the same each time it is fetched.
func nameEntry(ae string, entry *dicom.Dataset) {
	entry.SetStrings(dicom.WorklistLabel, ae)
	about := []string{"worklist", ae, entry.String(dicom.PatientID), entry.String(dicom.AccessionNumber), entry.String(dicom.RequestedProcedureID)}
	if entry.String(dicom.StudyInstanceUID) == "" {
		entry.SetStrings(dicom.StudyInstanceUID, dicom.DeriveUID(about...))
	}
	if steps := entry.Get(dicom.ScheduledProcedureStepSequence); steps != nil && len(steps.Items) == 1 && steps.Items[0].String(dicom.ScheduledProcedureStepID) == "" {
		step := steps.Items[0]
		uid := dicom.DeriveUID(append(about, step.String(dicom.Modality), step.String(dicom.ScheduledStationAETitle), step.String(dicom.ScheduledProcedureStepStartDate))...)
		step.SetStrings(dicom.ScheduledProcedureStepID, uid[len(uid)-16:])
	}
}

// WorklistSources returns whose worklists are fetched regularly, and how often.
func (svc *Service) WorklistSources(ctx context.Context) (map[string]time.Duration, error) {
	settings, err := setting.WorklistFrom.All(ctx, svc.cfg.Catalog)
	sources := map[string]time.Duration{}
	for _, s := range settings {
		if every, derr := s.Value(); derr == nil {
			sources[s.ID] = every
		}
	}
	return sources, err
}

// FollowWorklist has the worklist of an AE fetched again and again, at whichever node is up; 0 ends that.
func (svc *Service) FollowWorklist(ctx context.Context, p catalog.Principal, ae string, every time.Duration) error {
	if err := svc.cfg.Guard.Authorize(ctx, p, access.Admin); err != nil {
		return err
	}
	key := setting.WorklistFrom.Key(ae)
	set := key.Remove()
	if every > 0 {
		set = key.Put(max(every, worklistEveryMin))
	}
	return svc.cfg.Ring.Propose(ctx, set)
}

// worklistLoop fetches those worklists that this node looks after, from today on.
func (svc *Service) worklistLoop(ctx context.Context) {
	if svc.cfg.Call == nil {
		return
	}
	fetched, empty, limited := map[string]time.Time{}, map[string]bool{}, map[string]bool{}
	const name = "fetch worklists"
	svc.cfg.Ring.Run(ctx, job.Job{Name: name, Every: worklistLook, Step: func(ctx context.Context) error {
		sources, err := svc.WorklistSources(ctx)
		maps.DeleteFunc(sources, func(ae string, _ time.Duration) bool { return !svc.cfg.Ring.Owns("worklist "+ae, place.NodeID{}) })
		svc.cfg.Ring.Jobs().KeepParts(name, slices.Collect(maps.Keys(sources)))
		for ae, every := range sources {
			now := svc.cfg.Now()
			if now.Sub(fetched[ae]) < every {
				continue
			}
			fetched[ae] = now
			fetching, cancel := context.WithTimeout(ctx, notify.Timeout)
			result, err := svc.FetchWorklist(fetching, catalog.Principal{Kind: catalog.PrincipalSystem}, ae, "")
			cancel()
			if result.Kept > 0 && result.Listed == 0 && !empty[ae] {
				svc.cfg.Log.Warn("an AE returned an empty worklist; its earlier entries stay until it lists new ones", "ae", ae, "entries", result.Kept)
			}
			if result.Limited && !limited[ae] {
				svc.cfg.Log.Warn("an AE limits its worklist answers, so cancelled entries are not removed: raise its limit", "ae", ae)
			}
			empty[ae], limited[ae] = result.Kept > 0 && result.Listed == 0, result.Limited
			switch {
			case err == nil && result.Unproven != "":
				err = fmt.Errorf("the fetched worklist may lack entries; raise the AE's limit on C-FIND results: %s", result.Unproven)
			case err == nil && result.Refused > 0:
				err = fmt.Errorf("%d entries were skipped as invalid: %s", result.Refused, result.Why)
			}
			svc.cfg.Ring.Jobs().Report(ctx, job.Part(name, ae), err)
		}
		return err
	}})
}
