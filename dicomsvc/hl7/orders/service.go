package orders

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/workflow"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Config is what a Service needs. All fields but Undos are required.
type Config struct {
	Catalog    *catalog.Catalog
	Ring       *cluster.View
	Workflow   *workflow.Service
	Identities *identity.Service
	// Waiting is inbox.Inbox.Waiting.
	Waiting func(ctx context.Context, codes ...string) ([]inbox.Received, error)
	Now     func() time.Time
	Rand    io.Reader
	Log     *slog.Logger
	// Undos is adt.Service.FollowUndos.
	Undos func(context.Context, func(context.Context, catalog.PatientKey) error) error
}

// A Service keeps the orders. It is safe for concurrent use.
type Service struct {
	cfg     Config
	preview preview
	changed sync.Map // holds the catalog.PatientKey of each call of PatientChanged
}

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Check implements inbox.Handler.
func (svc *Service) Check(r inbox.Received) error {
	_, _, err := read(r)
	return err
}

// Apply implements inbox.Handler. It stores the steps first and their worklist entries afterwards.
// A second run after a crash finds the steps, and writes the entries that are missing.
func (svc *Service) Apply(ctx context.Context, r inbox.Received) (inbox.Effect, error) {
	b := newBook(svc.cfg.Catalog.Reader)
	patients, outcomes, err := svc.enter(ctx, b, r)
	effect := inbox.Effect{Patients: patients, Summary: strings.Join(append([]string{summarise(outcomes)}, b.warnings...), " ")}
	if err != nil {
		return effect, err
	}
	effect.Ignored = !slices.ContainsFunc(outcomes, func(o outcome) bool { return o.effective })
	if len(patients) > 1 {
		effect.Doubt = true
		effect.Summary = "PID-3 names several patients, so nothing was scheduled. Merge them and replay the message, " +
			"or send the order again with one ID."
		if len(outcomes) > 0 {
			effect.Summary += " " + summarise(outcomes)
		}
		err := svc.cfg.Identities.Raise(ctx, identity.Doubt{
			Kind: identity.TwoPatients, Patients: patients, Message: hex.EncodeToString(r.ID[:16]),
			Why: "An order names these patients as one person. It is not on the worklist.",
		})
		if err != nil {
			return effect, err
		}
	}
	for _, s := range b.changed {
		if s.ordered() && !slices.Contains(effect.Studies, s.Study) {
			effect.Studies = append(effect.Studies, s.Study)
		}
	}
	puts, err := b.puts(ctx)
	if err == nil {
		err = svc.cfg.Ring.Records().Commit(ctx, r.Who, puts...)
	}
	if err != nil {
		return effect, fmt.Errorf("store an order: %w", err)
	}
	if b.vouched, err = svc.vouched(ctx, r, patients[0]); err == nil {
		err = svc.publish(ctx, r.Who, b)
	}
	if err != nil || !slices.ContainsFunc(b.contradicted, func(s *step) bool { return s.Changed.Equal(r.At) }) {
		return effect, err
	}
	doubt := otherPerson(r, patients[0])
	effect.Doubt, effect.Summary = true, effect.Summary+" "+doubt.Why
	return effect, svc.cfg.Identities.Raise(ctx, doubt)
}

// enter reads a message and applies it to a book. It returns the message's patient, or all of them
// if PID-3 names several. In that case it applies only the changes that end a step.
func (svc *Service) enter(ctx context.Context, b *book, r inbox.Received) ([]catalog.PatientKey, []outcome, error) {
	o, named, err := read(r)
	if err != nil {
		return nil, nil, err
	}
	if !svc.cfg.Catalog.Reached(catalog.EditionIdentity) {
		o.keepToVersion1()
	}
	patient, rivals, err := named.Resolve(ctx, b.catalog)
	if err != nil {
		return nil, nil, err
	}
	if len(rivals) > 0 {
		o.changes = slices.DeleteFunc(o.changes, func(c change) bool { return c.verb != verbStatus || !c.state.final() })
	}
	// A step keeps the ID that the order named, so that it returns to that patient if a merge is undone.
	first, err := b.catalog.Survivor(ctx, o.patients[0])
	if err != nil {
		return nil, nil, err
	}
	if o.named = patient; first == patient {
		o.named = o.patients[0]
	}
	for i := range o.changes {
		c := &o.changes[i]
		c.site = svc.siteNamed(c.site)
		if o.named != o.patients[0] { // the qualifiers describe another ID
			for _, tag := range qualifierTags {
				delete(c.values, tag.Keyword())
			}
		}
	}
	outcomes, err := b.enter(ctx, o, patient)
	return append([]catalog.PatientKey{patient}, rivals...), outcomes, err
}

// siteNamed returns the ring's site with a name in any case, or "" if there is none.
func (svc *Service) siteNamed(name string) string {
	if name == "" {
		return ""
	}
	for _, n := range svc.cfg.Ring.Nodes() {
		if strings.EqualFold(string(n.Site), name) {
			return string(n.Site)
		}
	}
	return ""
}

// publish makes the worklist match the changed steps of a book. While two nodes own the inbox, the
// other can change a step meanwhile. publish then replaces the outdated entry that it has written.
func (svc *Service) publish(ctx context.Context, by catalog.Principal, b *book) error {
	return rec.Retry(func() error {
		if err := svc.writeEntries(ctx, by, b); err != nil {
			return err
		}
		replaced, err := b.reload(ctx)
		if replaced {
			return catalog.ErrRaced
		}
		return err
	})
}

func (svc *Service) writeEntries(ctx context.Context, by catalog.Principal, b *book) error {
	entries, err := b.entries(ctx, svc.cfg)
	if err != nil {
		return err
	}
	for item, entry := range entries {
		if entry != nil {
			_, _, err = svc.cfg.Workflow.PutWorklistItem(ctx, by, entry)
		} else if err = svc.cfg.Workflow.RemoveWorklistItem(ctx, by, item); status.IsNotFound(err) {
			err = nil
		}
		if errors.Is(err, status.ErrMalformed) || errors.Is(err, status.ErrLimit) {
			return hl7.Faultf(hl7.CodeDataType, "OBR", "the worklist refused the entry: %v", err)
		}
		if err != nil {
			return fmt.Errorf("change the worklist: %w", err)
		}
	}
	return nil
}

// summarise returns a sentence such as "Worklist: 2 steps scheduled; 1 step cancelled.".
func summarise(outcomes []outcome) string {
	var words []string
	count := map[string]int{}
	for _, o := range outcomes {
		if count[o.words]++; count[o.words] == 1 {
			words = append(words, o.words)
		}
	}
	if len(words) == 0 {
		return "The message changes no imaging order."
	}
	for i, word := range words {
		if words[i] = "1 step " + word; count[word] > 1 {
			words[i] = fmt.Sprintf("%d steps %s", count[word], word)
		}
	}
	return "Worklist: " + strings.Join(words, "; ") + "."
}

// An Appointment is a scheduled step of an order.
type Appointment struct {
	// Patient is the patient at the time of the order. A merge may have followed.
	Patient catalog.PatientKey
	// Study is the UID of the ordered study, and Description names its procedure.
	Modality, Study, Description string
	Due                          time.Time
}

// Appointments returns the steps at a site that are due in a period and were not called off, the
// earliest first. A step that is ordered after its start time is due when the order arrives.
func (svc *Service) Appointments(ctx context.Context, site place.SiteID, from, until time.Time) (list []Appointment, err error) {
	low, high := stepIndex(string(site), from), stepIndex(string(site), until)
	for record, err := range svc.cfg.Catalog.WorkBetween(ctx, catalog.WorkOrder, low, high) {
		if err != nil {
			return nil, err
		}
		s, err := decodeStep(record)
		if err != nil {
			return nil, err
		}
		if a, ok := s.appointment(); ok {
			list = append(list, a)
		}
	}
	return list, nil
}

// appointment reports false for a step that was called off.
func (s *step) appointment() (Appointment, bool) {
	return Appointment{
		Patient: s.patient(), Modality: s.modality(), Study: s.Study,
		Description: s.Values.get(dicom.RequestedProcedureDescription), Due: s.due(),
	}, s.listed() && s.State != discontinued
}
