package desk

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/studyindex"
)

// entriesMax bounds the entries in memory, which then take about 150 MB. Others appear as these are answered.
const entriesMax = 200_000

// An entry is one question as the catalog has it. It does not change.
type entry struct {
	id, kind string
	at       time.Time
	item     catalog.QCItem // zero for a doubt about patients
	// isSettled is set while a move answers it, or while the question about a resend covers it.
	isSettled bool
	about     []subject
}

// A subject is a patient of an entry, with what the filters look at.
type subject struct {
	patient catalog.PatientKey
	named   string // the issuer that the study came with
	name    string // studyindex.Searchable
	sender  string
	node    place.NodeID
}

// A question is one line of the list. All studies in question under one ID make one, and so do
// the further versions of a study.
type question struct {
	key     string
	at      time.Time // of its oldest entry
	entries []*entry
	// patients is shared with the other questions about each of them.
	patients []*patient
}

type patient struct {
	key       catalog.PatientKey
	questions int
	exam      string // the date of the latest one that does not lie in the future
}

func (e *entry) key() string {
	if p := e.about[0].patient; e.item.Kind == catalog.QCIdentity && !catalog.PlaceholderID(p.ID) {
		return keyOf(p)
	}
	if e.item.Kind.IsResend() {
		return curate.ResendKey(e.item)
	}
	return e.id
}

func keyOf(p catalog.PatientKey) string { return p.ID + "\x00" + p.Issuer }

func oldestFirst(a, b *question) int {
	return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.entries[0].id, b.entries[0].id))
}

// An index holds the open questions.
type index struct {
	entries   map[string]*entry
	ofStudy   map[string][]string // the IDs of its entries
	questions map[string]*question
	patients  map[catalog.PatientKey]*patient
	sorted    []*question // oldestFirst
	// isCut is set if an entry was left out, and isBroken after a failed update.
	isCut, isBroken bool
}

func (x *index) place(q *question) int {
	at, _ := slices.BinarySearchFunc(x.sorted, q, oldestFirst)
	return at
}

// change removes an entry from its question, adds one, or does both.
func (x *index) change(key string, without, with *entry) {
	q := x.questions[key]
	if q == nil {
		q = &question{key: key}
		for _, s := range with.about {
			p := cmp.Or(x.patients[s.patient], &patient{key: s.patient})
			p.questions++
			q.patients, x.patients[s.patient] = append(q.patients, p), p
		}
	} else {
		at := x.place(q)
		x.sorted = slices.Delete(x.sorted, at, at+1)
	}
	// A page may still read the old list.
	q.entries = slices.DeleteFunc(slices.Clone(q.entries), func(e *entry) bool { return e == without })
	if with != nil {
		at, _ := slices.BinarySearchFunc(q.entries, with, func(a, b *entry) int { return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.id, b.id)) })
		q.entries = slices.Insert(q.entries, at, with)
	}
	if len(q.entries) > 0 {
		q.at, x.questions[key] = q.entries[0].at, q
		x.sorted = slices.Insert(x.sorted, x.place(q), q)
		return
	}
	delete(x.questions, key)
	for _, p := range q.patients {
		if p.questions--; p.questions == 0 {
			delete(x.patients, p.key)
		}
	}
}

// set replaces the entry with an ID. e is nil if there is none now.
func (x *index) set(id string, e *entry) {
	was := x.entries[id]
	if was == nil && len(x.entries) >= entriesMax {
		x.isCut = x.isCut || e != nil
		return
	}
	if was != nil {
		study := was.item.StudyInstanceUID
		delete(x.entries, id)
		if x.ofStudy[study] = slices.DeleteFunc(x.ofStudy[study], func(other string) bool { return other == id }); len(x.ofStudy[study]) == 0 {
			delete(x.ofStudy, study)
		}
		if !was.isSettled {
			x.change(was.key(), was, nil)
		}
	}
	if e == nil {
		return
	}
	if x.entries[id] = e; e.item.Kind != 0 {
		x.ofStudy[e.item.StudyInstanceUID] = append(x.ofStudy[e.item.StudyInstanceUID], id)
	}
	if !e.isSettled {
		x.change(e.key(), nil, e)
	}
}

// An updater reads from the catalog what an index lacks.
type updater struct {
	*Desk
	*index
}

func (u updater) update(ctx context.Context) (err error) {
	if u.watcher == nil {
		u.watcher = catalog.Watch(u.cfg.Catalog)
	}
	touched := u.watcher.Take()
	defer func() { u.isBroken = err != nil }()
	if touched.All || u.isBroken || u.isCut && len(u.entries) < entriesMax/2 {
		return u.readAll(ctx)
	}
	ctx = context.WithoutCancel(ctx) // or a caller who leaves would cause a reading of all
	for _, patient := range touched.Regrouped {
		for _, e := range cmp.Or(u.questions[keyOf(patient)], &question{}).entries {
			touched.Studies[e.item.StudyInstanceUID] = struct{}{}
		}
	}
	for uid := range touched.Studies {
		err = errors.Join(err, u.readStudy(ctx, uid))
	}
	for item := range touched.Asked {
		if err = errors.Join(err, u.readAsked(ctx, item)); item.Kind == catalog.QCDigest {
			err = errors.Join(err, u.readAsked(ctx, catalog.QCItem{Kind: catalog.QCPatient, Version: item.Version}))
		}
	}
	for id := range touched.Doubts {
		d, failed := u.register.RaisedAs(ctx, id)
		err = errors.Join(err, failed, u.setDoubt(ctx, id, d))
	}
	return err
}

func (u updater) readAll(ctx context.Context) error {
	*u.index = index{
		entries: map[string]*entry{}, ofStudy: map[string][]string{}, questions: map[string]*question{}, patients: map[catalog.PatientKey]*patient{},
	}
	for item, err := range catalog.EachAsked(ctx, u.cfg.Catalog.Reader) {
		if err = cmp.Or(err, u.readAsked(ctx, item)); err != nil || u.isCut {
			return err
		}
	}
	for d, err := range u.cfg.Catalog.Doubts(ctx, "") {
		if err = cmp.Or(err, u.readWhole(ctx, d.Study)); err != nil || u.isCut {
			return err
		}
	}
	for d, err := range u.register.Raised(ctx) {
		if err = cmp.Or(err, u.setDoubt(ctx, d.ID, d)); err != nil || u.isCut {
			return err
		}
	}
	return nil
}

// readStudy reads the questions about a study again, and notes its exam if its patient has any.
func (u updater) readStudy(ctx context.Context, uid string) (err error) {
	var now subject
	if len(u.entries) > 0 {
		study, failed := u.cfg.Catalog.Study(ctx, uid)
		if failed == nil {
			now = subject{patient: study.PatientKey, name: studyindex.Searchable(catalog.TraitsOf(study.PatientAttributes).Name)}
			u.noteExam(study)
		} else if !status.IsNotFound(failed) {
			return failed
		}
	}
	for _, id := range slices.Clone(u.ofStudy[uid]) {
		switch e := u.entries[id]; {
		case e.item.Kind.OfStudy():
			u.set(id, nil)
		case e.item.Kind == catalog.QCPatient || e.about[0].patient != now.patient || e.about[0].name != now.name:
			err = errors.Join(err, u.readAsked(ctx, e.item))
		}
	}
	return errors.Join(err, u.readWhole(ctx, uid))
}

func (u updater) noteExam(study *catalog.Study) {
	if p := u.patients[study.PatientKey]; p != nil {
		if set, err := dicom.Decode(study.StudyAttributes, dicom.ExplicitVRLittleEndian, dicom.Limits{}); err == nil {
			u.noteDate(p, set.String(dicom.StudyDate))
		}
	}
}

func (u updater) noteDate(p *patient, date string) {
	if date = studyindex.Digits(date); date <= u.cfg.Now().AddDate(0, 0, 1).Format(dayLayout) {
		p.exam = max(p.exam, date)
	}
}

const dayLayout = "20060102"

// add is set for a new entry. It finds the latest exam of each patient who had no question before.
func (u updater) add(ctx context.Context, e *entry) error {
	u.set(e.id, e)
	for _, s := range e.about {
		p := u.patients[s.patient]
		if p == nil || p.exam != "" || catalog.PlaceholderID(p.key.ID) {
			continue
		}
		claims, err := u.cfg.Catalog.Claims(ctx, p.key)
		if p.exam = "0"; err != nil {
			return err
		}
		for _, c := range claims {
			u.noteDate(p, c.Date)
		}
	}
	return nil
}

func (u updater) readWhole(ctx context.Context, uid string) error {
	item, err := catalog.AskedAbout(ctx, u.cfg.Catalog.Reader, uid)
	if item.Kind == 0 || err != nil {
		return err
	}
	claim, err1 := u.cfg.Catalog.Claim(ctx, uid)
	s, err2 := u.subjectOf(ctx, claim)
	if err := errors.Join(err1, err2); err != nil {
		return gone(err)
	}
	return u.add(ctx, &entry{id: IDOf(item.Kind, item.Version), kind: item.Kind.String(), at: item.At, item: item, about: []subject{s}})
}

// gone drops the error of a row that a commit has removed meanwhile. The next update hears of that commit.
func gone(err error) error {
	if status.IsNotFound(err) {
		return nil
	}
	return err
}

// subjectOf describes a study by the instance that arrived first.
func (d *Desk) subjectOf(ctx context.Context, c catalog.Claim) (subject, error) {
	s := subject{patient: c.Patient, named: c.Named.Issuer, name: studyindex.Searchable(c.Own.Name)}
	if c.Filed.Name != c.Own.Name {
		s.name += studyindex.Searchable(c.Filed.Name)
	}
	first, err := catalog.FirstArrival(ctx, d.cfg.Catalog.Reader, c.Doubt.Study)
	s.sender, s.node = first.Sender(), first.ReceivedBy
	return s, err
}

func (u updater) readAsked(ctx context.Context, key catalog.QCItem) error {
	id := IDOf(key.Kind, key.Version)
	item, isOpen, err := catalog.Asked(ctx, u.cfg.Catalog.Reader, key.Kind, key.Version)
	if item.Kind == 0 || err != nil {
		u.set(id, nil)
		return err
	}
	if item.Kind == catalog.QCPatient {
		_, isResent, err := catalog.Asked(ctx, u.cfg.Catalog.Reader, catalog.QCDigest, item.Version)
		if isOpen = isOpen && !isResent; err != nil {
			return err
		}
	}
	l, err1 := u.cfg.Catalog.Find(ctx, item.Version)
	s := subject{patient: l.Instance.PatientKey, sender: l.Instance.Sender(), node: l.Instance.ReceivedBy}
	study, err2 := u.cfg.Catalog.Study(ctx, item.StudyInstanceUID)
	if err2 == nil {
		s.patient, s.name = study.PatientKey, studyindex.Searchable(catalog.TraitsOf(study.PatientAttributes).Name)
	}
	if err := errors.Join(gone(err1), gone(err2)); err != nil {
		return err
	}
	return u.add(ctx, &entry{id: id, kind: item.Kind.String(), at: item.At, item: item, isSettled: !isOpen, about: []subject{s}})
}

// subjectsOf describes some patients, each by one of their studies.
func (d *Desk) subjectsOf(ctx context.Context, patients []catalog.PatientKey) (list []subject, _ error) {
	for _, key := range patients {
		s := subject{}
		claims, err := d.cfg.Catalog.Claims(ctx, key)
		if len(claims) > 0 && err == nil {
			s, err = d.subjectOf(ctx, claims[0])
		}
		if s.patient = key; err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	return list, nil
}

func (u updater) setDoubt(ctx context.Context, id string, d identity.Doubt) error {
	if d.Kind == "" {
		u.set(id, nil)
		return nil
	}
	about, err := u.subjectsOf(ctx, d.Patients)
	if err != nil {
		return err
	}
	if len(about) == 0 {
		about = []subject{{}}
	}
	return u.add(ctx, &entry{id: id, kind: string(d.Kind), at: d.At, about: about})
}
