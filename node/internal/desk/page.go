package desk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

const (
	// PageMax bounds the questions of a page, and of one call of Answer.
	PageMax = 500
	// careDays is how long after an exam a patient counts as in care.
	careDays = 7
	// expectedMax bounds the patients on the worklist whose duplicates a page looks for.
	expectedMax = 200
	// lookupsPerEntry is about how many patients are looked up on the worklist while one entry is read.
	lookupsPerEntry = 8
)

// The sections of the list, in their order. A cursor begins with one.
const (
	inCare = iota
	others
	expectedDuplicates
	duplicates
)

// A Question is one line of the list.
type Question struct {
	ID string
	At time.Time
	// InCare is set if a patient is on the worklist, or had an exam in the last week.
	InCare bool
	// Item is zero for a question about patients, and Doubt is zero for any other.
	Item  catalog.QCItem
	Doubt identity.Doubt
	// Sender and Site say where the study or the instance came from.
	Sender, Site string
	// Versions counts those of a resend. Only a page sets it.
	Versions int
	// Descriptions has those of the Patient ID. For a question about an instance, it has that of its study.
	Descriptions []Description

	rivals int // the descriptions in question, also those beyond the caller's limits
}

// A Description is an identity.Description with the ID under which it is answered, if it is in question.
type Description struct {
	identity.Description
	Question string `json:"question,omitempty"`
}

// A Page is a part of the list.
type Page struct {
	Questions []Question
	// Total counts the matches on all pages, without the likely duplicates. It is -1 for a limited role.
	Total int
	// Next is the cursor of the next page, or "".
	Next string
}

// A lister fills one page.
type lister struct {
	*Desk
	matcher
	call     *access.Call
	size     int
	since    string                      // the day from which an exam puts its patient in care
	expected map[catalog.PatientKey]bool // without issuers, because an order often has none
	page     Page
	last     string // the cursor after the page's last question
}

// Page returns up to size questions that follow a cursor. Patients in care come first, then the newest
// questions, and then the likely duplicates by their rank. Errors: ErrDenied, ErrMalformed.
func (d *Desk) Page(ctx context.Context, p catalog.Principal, f Filter, cursor string, size int) (_ Page, err error) {
	c, err := d.cfg.Guard.Begin(p, access.Curate)
	c.Operation = "list questions"
	defer func() {
		if err != nil || len(c.Subjects) > 0 {
			c.End(ctx, err)
		}
	}()
	if err != nil {
		return Page{}, err
	}
	l := lister{Desk: d, call: &c, size: size, expected: map[catalog.PatientKey]bool{}}
	if l.matcher, err = d.newMatcher(ctx, c.Who, f); err != nil {
		return Page{}, err
	}
	head, place, _ := strings.Cut(cmp.Or(cursor, "0"), " ")
	section, err := strconv.Atoi(head)
	if err != nil || size < 1 || size > PageMax {
		return Page{}, badRequest(fmt.Sprintf("give a limit from 1 to %d, and the cursor of the page before or none", PageMax))
	}
	d.register.Update(ctx)
	l.since = d.cfg.Now().AddDate(0, 0, -careDays).Format(dayLayout)
	expected, err := l.readWorklist(ctx)
	if err = cmp.Or(err, l.addOpen(ctx, section, place)); err == nil && l.page.Next == "" && l.wantsDuplicates() {
		err = l.addDuplicates(ctx, section, place, expected)
	}
	return l.page, err
}

// readWorklist fills l.expected, and returns the first patients on the worklist. It does not read a
// long worklist to its end, but looks up the patients of the questions there.
func (l *lister) readWorklist(ctx context.Context) ([]catalog.PatientKey, error) {
	var ids []string
	if err := l.use(ctx, func(x *index) {
		for key, p := range x.patients {
			if p.exam != "" && p.exam < l.since { // a placeholder ID has no exam
				ids = append(ids, key.ID)
			}
		}
	}); err != nil {
		return nil, err
	}
	limit := max(expectedMax, len(ids)/lookupsPerEntry)
	first, err := l.cfg.Expected(ctx, nil, limit)
	var later []catalog.PatientKey
	if len(first) == limit && len(ids) > 0 && err == nil {
		later, err = l.cfg.Expected(ctx, ids, math.MaxInt)
	}
	for _, key := range slices.Concat(first, later) {
		l.expected[catalog.PatientKey{ID: key.ID}] = true
	}
	return first[:min(len(first), expectedMax)], err
}

// badRequest is status.ErrMalformed without its text, which speaks of a DICOM object.
type badRequest string

func (b badRequest) Error() string      { return string(b) }
func (badRequest) Is(target error) bool { return target == status.ErrMalformed }

// addOpen adds the questions of the index.
func (l *lister) addOpen(ctx context.Context, section int, place string) error {
	last := &question{at: time.Unix(1<<40, 0), entries: []*entry{{}}}
	if stamp, id, ok := strings.Cut(place, " "); ok && section <= others {
		nanos, _ := strconv.ParseInt(stamp, 10, 64) // a wrong cursor only gives another page
		last = &question{at: time.Unix(0, nanos), entries: []*entry{{id: id}}}
	}
	var found [others + 1][][]*entry
	isInCare := func(p *patient) bool { return p.exam >= l.since || l.expected[catalog.PatientKey{ID: p.key.ID}] }
	err := l.use(ctx, func(x *index) {
		before := x.place(last)
		for i, q := range slices.Backward(x.sorted) {
			if !l.isAll && !slices.ContainsFunc(q.entries, l.matches) {
				continue
			}
			l.page.Total++
			in := others
			if slices.ContainsFunc(q.patients, isInCare) {
				in = inCare
			}
			// A limited role may not see each of them. A question can also have ended since.
			if (in > section || in == section && i < before) && (l.isLimited || len(found[in]) <= 2*l.size) {
				found[in] = append(found[in], q.entries)
			}
		}
	})
	if l.isLimited {
		l.page.Total = -1
	}
	for in, list := range found {
		for i := 0; i < len(list) && err == nil; i++ {
			var q Question
			if q, err = l.describe(ctx, list[i]); q.ID == "" || err != nil {
				continue
			}
			q.InCare = in == inCare
			if !l.add(ctx, q, fmt.Sprint(in, " ", list[i][0].at.UnixNano(), " ", list[i][0].id)) {
				return nil
			}
		}
	}
	return err
}

// add puts a question on the page, unless that is full. cursor leads to the questions after it.
func (l *lister) add(ctx context.Context, q Question, cursor string) (hasRoom bool) {
	if len(l.page.Questions) == l.size {
		l.page.Next = l.last
		return false
	}
	show(ctx, l.call, q)
	l.page.Questions, l.last = append(l.page.Questions, q), cursor
	return true
}

func show(ctx context.Context, c *access.Call, q Question) {
	for _, d := range q.Descriptions {
		c.Show(ctx, d.Studies[0], catalog.PatientKey{ID: d.ID, Issuer: d.Issuer})
	}
	for _, key := range q.Doubt.Patients {
		c.Show(ctx, "", key)
	}
}

// describe returns the question that some entries make. It has no ID if the caller may see none of them.
func (l *lister) describe(ctx context.Context, entries []*entry) (q Question, err error) {
	candidates := entries
	if entries[0].item.Kind.IsResend() { // its newest version stands for a resend
		candidates = slices.Clone(entries)
		slices.Reverse(candidates)
	}
	for _, e := range candidates {
		if !l.matches(e) {
			continue
		}
		if q, err = l.questionOf(ctx, l.call.Who, e); q.ID != "" || err != nil {
			if q.Site = string(l.sites[e.about[0].node]); e.item.Kind.IsResend() {
				q.Versions = len(entries)
			}
			return q, err
		}
		if e.item.Kind.IsResend() {
			break
		}
	}
	return q, nil
}

func (d *Desk) questionOf(ctx context.Context, who catalog.Principal, e *entry) (Question, error) {
	q := Question{ID: e.id, At: e.at, Item: e.item, Sender: senderOf(e.about[0])}
	if e.item.Kind == 0 {
		doubt, err := d.register.RaisedAs(ctx, e.id)
		if doubt.Kind == "" || err != nil {
			return Question{}, err
		}
		if isWithin, err := d.register.Describe(ctx, who, &doubt); !isWithin {
			return Question{}, err
		}
		q.Doubt, q.Sender = doubt, ""
		return q, nil
	}
	reach := d.cfg.Query.Reach(who, access.Curate)
	if isWithin, err := reach.Covers(ctx, e.item.StudyInstanceUID, e.item.ServedStudy); !isWithin {
		return Question{}, err
	}
	all, err := d.cfg.Identities.Descriptions(ctx, e.item.StudyInstanceUID)
	if e.item.Kind != catalog.QCIdentity && err == nil {
		all[0].Exams = all[0].Exams[slices.Index(all[0].Studies, e.item.StudyInstanceUID):][:1]
		all, all[0].Studies = all[:1], []string{e.item.StudyInstanceUID}
	}
	for _, whole := range all {
		if whole.InQuestion {
			q.rivals++
		}
		part := Description{Description: whole}
		part.Studies, part.Exams = nil, nil
		for i, uid := range whole.Studies {
			isWithin, failed := reach.Covers(ctx, uid)
			if err = errors.Join(err, failed); !isWithin {
				continue
			}
			if part.Studies, part.Exams = append(part.Studies, uid), append(part.Exams, whole.Exams[i]); whole.InQuestion && part.Question == "" {
				item, failed := catalog.AskedAbout(ctx, d.cfg.Catalog.Reader, uid)
				if err = errors.Join(err, failed); item.Kind != 0 {
					part.Question = IDOf(item.Kind, item.Version)
				}
			}
		}
		if len(part.Studies) > 0 {
			q.Descriptions = append(q.Descriptions, part)
		}
	}
	return q, gone(err)
}

// Find returns the open question about an instance or a study that has an ID. Errors: ErrDenied, ErrNotFound.
func (d *Desk) Find(ctx context.Context, p catalog.Principal, id string) (Question, error) {
	if err := d.cfg.Guard.Authorize(ctx, p, access.Curate); err != nil {
		return Question{}, err
	}
	d.register.Update(ctx)
	return d.find(ctx, p, id)
}

func (d *Desk) find(ctx context.Context, p catalog.Principal, id string) (q Question, err error) {
	var e *entry
	if err = d.use(ctx, func(x *index) { e = x.entries[id] }); e != nil && !e.isSettled {
		q, err = d.questionOf(ctx, p, e)
	}
	if q.ID == "" && err == nil {
		err = errNotOpen
	}
	return q, err
}

var errNotOpen = fmt.Errorf("%w: quality control has no such open question; see osteon qc list", status.ErrNotFound)

// addDuplicates adds those of the patients on the worklist, and then the others.
func (l *lister) addDuplicates(ctx context.Context, section int, place string, expected []catalog.PatientKey) error {
	l.cfg.Curate.RaiseQuestions(ctx)
	first, err := l.register.DuplicatesAmong(ctx, expected)
	if err != nil {
		return err
	}
	listed := map[string]bool{}
	for _, d := range first {
		if listed[d.ID] = true; section > expectedDuplicates || section == expectedDuplicates && d.Place <= place {
			continue
		}
		if hasRoom, err := l.addDuplicate(ctx, d, expectedDuplicates); !hasRoom {
			return err
		}
	}
	if section != duplicates {
		place = ""
	}
	for d, err := range l.register.Duplicates(ctx, place, l.mayHavePair) {
		if err != nil || l.isSure && !d.IsRankedSure() {
			return err
		}
		if listed[d.ID] {
			continue
		}
		if hasRoom, err := l.addDuplicate(ctx, d, duplicates); !hasRoom {
			return err
		}
	}
	return nil
}

func (l *lister) addDuplicate(ctx context.Context, d identity.Doubt, section int) (hasRoom bool, err error) {
	e := &entry{kind: string(d.Kind), at: d.At, about: []subject{{patient: d.Patients[0]}, {patient: d.Patients[1]}}}
	if l.source != "" || l.site != "" || l.patient != "" {
		e.about, err = l.subjectsOf(ctx, d.Patients)
	}
	if err != nil || l.isSure && !d.Sure || !l.matches(e) {
		return err == nil, err
	}
	if isWithin, err := l.register.Describe(ctx, l.call.Who, &d); !isWithin {
		return err == nil, err
	}
	q := Question{ID: d.ID, At: d.At, Doubt: d, InCare: section == expectedDuplicates}
	return l.add(ctx, q, fmt.Sprint(section, " ", d.Place)), nil
}
