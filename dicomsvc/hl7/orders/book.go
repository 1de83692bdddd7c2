package orders

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/workflow"
	"osteon/raft/catalog"
)

// A book applies orders to steps in memory, on top of the local catalog. Apply stores the changed
// steps. The overlay only shows them, so an island's worklist is what the ring will decide.
type book struct {
	catalog *catalog.Reader
	steps   map[string]*step
	// stored has the IDs that the catalog lists for the hash of a number, and added has the others.
	stored, added map[string][]string
	changed       []*step
	isChanged     map[*step]bool
	// inStudy lists the changed steps by Study Instance UID.
	inStudy map[string][]*step
	// warnings are those of the last order.
	warnings []string
	// vouched is set if a curator has confirmed the patient of the message. Otherwise entries lists
	// in contradicted the steps that describe another person than ADT does.
	vouched      bool
	contradicted []*step
}

func newBook(r *catalog.Reader) *book {
	return &book{
		catalog: r, steps: map[string]*step{}, stored: map[string][]string{}, added: map[string][]string{},
		isChanged: map[*step]bool{}, inStudy: map[string][]*step{},
	}
}

// enter applies an order of a patient, and returns what became of each step. After an
// *hl7.Fault the book is unchanged.
func (b *book) enter(ctx context.Context, o *order, patient catalog.PatientKey) (outcomes []outcome, err error) {
	for i := range o.changes {
		if err := b.admit(ctx, o, &o.changes[i], patient); err != nil {
			return nil, err
		}
	}
	b.warnings = o.warnings
	claimed := map[*step]bool{}
	for i := range o.changes {
		c := &o.changes[i]
		own, others, err := b.related(ctx, o, c, patient)
		if err != nil {
			return nil, err
		}
		own, others, shared := c.withoutCoincidences(own, others)
		c.aim(own, others)
		targets := c.targets(o, own, claimed)
		if len(targets) == 0 {
			targets = []*step{b.create(o, c, own)}
		}
		for _, s := range targets {
			claimed[s] = true
			was := *s
			taken := c.apply(o, s)
			if err := b.name(ctx, s, own, len(others) > 0, shared); err != nil {
				return nil, err
			}
			b.note(s)
			outcomes = append(outcomes, outcomeOf(&was, s, taken))
		}
	}
	return outcomes, nil
}

// admit refuses a change whose numbers belong to another patient. Taking it would put two patients
// into one study, or cancel the wrong patient's examination.
func (b *book) admit(ctx context.Context, o *order, c *change, patient catalog.PatientKey) error {
	own, others, err := b.related(ctx, o, c, patient)
	if err != nil {
		return err
	}
	own, others, _ = c.withoutCoincidences(own, others)
	if len(own)+len(others) >= stepsMax && len(c.targets(o, own, nil)) == 0 {
		return hl7.Faultf(hl7.CodeDuplicateKey, "ORC-2", "%d steps already have this order number or accession number; give each order its own", stepsMax)
	}
	for _, s := range others {
		if same(c.numbers.Accession, s.Numbers.Accession) || same(c.numbers.Study, s.Study) ||
			c.verb != verbNew && c.fits(s.Numbers) && len(c.targets(o, own, nil)) == 0 {
			if s.ordered() && s.State != cancelled {
				return hl7.Faultf(hl7.CodeDuplicateKey, "PID-3", "another patient has an order with this number or Study UID. "+
					"Cancel that order or merge the patients, then replay this message")
			}
		}
	}
	if err := c.admitLateState(o, own, others); err != nil {
		return err
	}
	return b.admitStudy(ctx, c, o.named)
}

// related returns the steps that share a number with a change: the patient's own, and the others.
func (b *book) related(ctx context.Context, o *order, c *change, patient catalog.PatientKey) (own, others []*step, err error) {
	var ids []string
	for _, h := range c.numbers.hashes(o.patients[0].Issuer) {
		if _, loaded := b.stored[h]; !loaded {
			if b.stored[h], err = stepsUnder(ctx, b.catalog, h); err != nil {
				return nil, nil, err
			}
		}
		ids = slices.Concat(ids, b.stored[h], b.added[h])
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		s, err := b.step(ctx, id)
		if errors.Is(err, catalog.ErrNotFound) {
			continue // forgotten
		}
		if err != nil {
			return nil, nil, err
		}
		survivor, err := b.catalog.Survivor(ctx, s.patient())
		switch {
		case err != nil:
			return nil, nil, err
		case survivor == patient || slices.Contains(o.patients, s.patient()):
			own = append(own, s)
		default:
			others = append(others, s)
		}
	}
	return own, others, nil
}

func (b *book) step(ctx context.Context, id string) (*step, error) {
	if s := b.steps[id]; s != nil {
		return s, nil
	}
	record, err := b.catalog.Work(ctx, catalog.WorkOrder, stepKey(id))
	if err != nil {
		return nil, err
	}
	s, err := decodeStep(record)
	if err == nil {
		b.steps[id] = s
	}
	return s, err
}

// targets returns the steps that a change is about. A status is about all steps that it fits. Any
// other change is about one step, which no earlier part of the message has claimed.
func (c *change) targets(o *order, steps []*step, claimed map[*step]bool) (list []*step) {
	for _, s := range steps {
		fits := c.fits(s.Numbers) || c.fitted(o, s)
		if fits && (c.verb == verbStatus && c.values == nil || s.ordered() && (c.verb == verbStatus || !claimed[s])) {
			list = append(list, s)
		}
	}
	// A message that is applied again must not reach the steps that were ordered after it.
	isLater := func(s *step) bool { return s.First.After(o.at) }
	if slices.ContainsFunc(list, func(s *step) bool { return s.ordered() && !isLater(s) }) {
		list = slices.DeleteFunc(list, isLater)
	}
	if len(list) < 2 {
		return list
	}
	best := slices.MaxFunc(list, func(x, y *step) int { return cmp.Compare(c.likeness(x), c.likeness(y)) })
	if c.verb != verbStatus || same(c.numbers.Step, best.StepID) {
		return []*step{best}
	}
	return list
}

// create adds a step for a change. Its ID does not depend on the message, so that all nodes derive
// the same one.
func (b *book) create(o *order, c *change, related []*step) *step {
	n, patient := c.numbers, o.named
	s := &step{
		Origin: c.origin, Issuer: o.patients[0].Issuer, Numbers: n, PatientID: patient.ID, PatientIssuer: patient.Issuer,
		Site: o.site, State: scheduled, First: o.at,
	}
	for i := 0; s.ID == "" || b.steps[s.ID] != nil; i++ {
		s.ID = hash(s.Issuer, patient.ID, n.Accession, n.Placer, n.Filler, n.Study, n.Procedure, n.Step, strconv.Itoa(i))
	}
	for _, early := range related {
		if !early.ordered() && c.fits(early.Numbers) && !early.StateAt.Before(s.StateAt) {
			s.State, s.StateAt, s.Sent, s.Starts = early.State, early.StateAt, early.Sent, slices.Clone(early.Starts)
		}
	}
	b.steps[s.ID] = s
	return s
}

// name sets the Study UID and the step ID of the worklist entry. A derived one never changes,
// unless a message gives the real one. reused says that another patient had these numbers, and
// shared that another hospital has them.
func (b *book) name(ctx context.Context, s *step, related []*step, reused, shared bool) (err error) {
	if !s.ordered() {
		return nil
	}
	if s.Numbers.Study == "" && s.Study == "" && !reused { // images outlive their order
		if reused, err = b.storedForAnother(ctx, s.deriveStudy(related, false, shared), s.patient()); err != nil {
			return err
		}
	}
	was := formerItem{s.Study, s.StepID}
	s.Study = cmp.Or(s.Numbers.Study, s.Study, s.deriveStudy(related, reused, shared))
	s.StepID = cmp.Or(s.Numbers.Step, s.StepID, strings.ToUpper(s.ID[:shortChars]))
	now := formerItem{s.Study, s.StepID}
	s.Former = slices.DeleteFunc(s.Former, func(f formerItem) bool { return f == now })
	if was.Study != "" && was != now {
		s.Former = append(s.Former[max(0, len(s.Former)-startsMax):], was)
	}
	return nil
}

// storedForAnother reports whether the archive has a study with this UID under another patient.
func (b *book) storedForAnother(ctx context.Context, uid string, patient catalog.PatientKey) (bool, error) {
	study, err := b.catalog.Study(ctx, uid)
	if errors.Is(err, catalog.ErrNotFound) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	survivor, err := b.catalog.Survivor(ctx, patient)
	return study.PatientKey.ID != patient.ID && study.PatientKey != survivor, err
}

// deriveStudy returns a Study UID from the issuer and the accession number. The steps of one
// requested procedure share it, and each further procedure under the accession gets its own.
func (s *step) deriveStudy(related []*step, reused, shared bool) string {
	accession := s.Values.get(dicom.AccessionNumber)
	parts := []string{"hl7 order", s.Issuer, accession}
	further := false
	for _, r := range related {
		if r == s || !r.ordered() || r.Values.get(dicom.AccessionNumber) != accession {
			continue
		}
		if r.Numbers.Procedure == s.Numbers.Procedure {
			return r.Study
		}
		further = true
	}
	if further {
		parts = append(parts, "procedure", s.Numbers.Procedure)
	}
	// Order numbers of different systems can be equal, so they alone do not name a study.
	if reused || s.Numbers.Accession == "" {
		parts = append(parts, "patient", s.PatientID)
	}
	if shared {
		parts = append(parts, "step", s.ID)
	}
	return dicom.DeriveUID(parts...)
}

// hashes returns the hashes of the numbers that lead to a step.
func (s *step) hashes() []string {
	n := s.Numbers
	n.Study = cmp.Or(s.Study, n.Study)
	return n.hashes(s.Issuer)
}

// note records that a step has changed.
func (b *book) note(s *step) {
	if !b.isChanged[s] {
		b.changed, b.isChanged[s] = append(b.changed, s), true
	}
	if s.ordered() && !slices.Contains(b.inStudy[s.Study], s) {
		b.inStudy[s.Study] = append(b.inStudy[s.Study], s)
	}
	for _, h := range s.hashes() {
		if !slices.Contains(b.added[h], s.ID) {
			b.added[h] = append(b.added[h], s.ID)
		}
	}
}

// entries returns the worklist entries of the changed steps. nil stands for a removed entry.
func (b *book) entries(ctx context.Context, cfg Config) (map[workflow.WorklistItem]*dicom.Dataset, error) {
	entries := map[workflow.WorklistItem]*dicom.Dataset{}
	for _, s := range b.changed {
		for _, f := range append(slices.Clip(s.Former), formerItem{s.Study, s.StepID}) {
			if taken, err := b.takenItem(ctx, f, s.patient()); err != nil {
				return nil, err
			} else if s.ordered() && !taken {
				entries[f.item()] = nil
			}
		}
	}
	for _, s := range b.changed {
		if s.listed() {
			entry, contradicted, err := s.currentEntry(ctx, cfg, b.vouched)
			if err != nil {
				return nil, err
			}
			entries[s.item()] = entry
			if contradicted {
				b.contradicted = append(b.contradicted, s)
			}
		}
	}
	return entries, nil
}

// An outcome is what a message did to one step.
type outcome struct {
	words     string // complete the phrase "1 step ..." in the log
	effective bool
}

func outcomeOf(was, s *step, taken bool) outcome {
	word := strings.ToLower(string(s.State))
	switch {
	case !s.ordered():
		return outcome{"not known yet, noted as " + word, false}
	case !taken:
		return outcome{"left alone, already " + word, false}
	case was.ordered() && was.State == s.State && !s.State.final():
		return outcome{"changed", true}
	}
	return outcome{word, true}
}
