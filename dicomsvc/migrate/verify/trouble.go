package verify

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Trouble is one kind of problem that a migration will meet.
type Trouble struct {
	Kind string `json:"kind"`
	// Count is a number of Patient IDs for the kinds shared-id and id-taken, and otherwise of studies.
	Count  int    `json:"count"`
	Advice string `json:"advice"`
	// Examples are the first cases.
	Examples []string `json:"examples"`
}

// troubles are the kinds, the most dangerous first.
var troubles = []Trouble{
	{Kind: "id-taken", Advice: "The ring has these Patient IDs for other people. Give the source its own issuer before you start."},
	{Kind: "shared-id", Advice: "The source has these Patient IDs with different names or birth dates. Check whether each is one person."},
	{Kind: "uid-taken", Advice: "The ring has these Study Instance UIDs for other people. Correct one side before you start."},
	{Kind: "no-id", Advice: "These studies have no Patient ID, or a placeholder for one. After the copy, give each its patient with osteon study move."},
	{Kind: "no-uid", Advice: "These studies have no usable UID and cannot be retrieved. Export them at the source, and import the files."},
	{Kind: "already-here", Advice: "The ring has these studies. Only their missing instances are copied."},
	{Kind: "no-date", Advice: "These studies have no valid date. They are copied last."},
	{Kind: "empty", Advice: "These studies have no instances at the source."},
}

// A person is what tells two people with one ID apart.
type person struct {
	catalog.Traits
	reported bool
}

func personOf(set *dicom.Dataset) person {
	t := catalog.TraitsIn(set)
	return person{Traits: catalog.Traits{Name: strings.Clone(t.Name), BirthDate: strings.Clone(t.BirthDate), Sex: strings.Clone(t.Sex)}}
}

func (p person) String() string {
	alphabetic, _, _ := strings.Cut(dicom.FoldName(p.Name), "=")
	parts := strings.Split(alphabetic+"^", "^")
	return fmt.Sprintf("%s, born %s", cmp.Or(strings.TrimSpace(parts[1]+" "+parts[0]), "no name"), cmp.Or(p.BirthDate, unknown))
}

// isOther reports whether the migration would ask if p and q are one person.
func (c *checker) isOther(p, q person) bool {
	return p.Traits != q.Traits && !catalog.RuleOf(c.cfg.Catalog).Same(p.Traits, q.Traits)
}

// A checker looks for trouble in the studies of a source.
type checker struct {
	*Service
	call   *access.Call
	named  *catalog.Tape                 // the studies that have a Patient ID, each with its person
	people map[catalog.PatientKey]person // of one pass over named
	found  map[string]*Trouble
}

func (c *checker) check(ctx context.Context, study listed, who person, instances int) error {
	if yearOf(study.date) == unknown {
		c.note(ctx, "no-date", study, "study "+study.uid)
	}
	if instances == 0 {
		c.note(ctx, "empty", study, "study "+study.uid)
	}
	if catalog.PlaceholderID(study.patient.ID) {
		c.note(ctx, "no-id", study, "study "+study.uid)
	} else if err := c.named.Add(append(study.fields(), who.Name, who.BirthDate, who.Sex)...); err != nil {
		return err
	}
	if !dicom.UsableUID(study.uid) {
		c.note(ctx, "no-uid", study, fmt.Sprintf("patient %s, accession number %s", study.patient.ID, cmp.Or(study.accession, unknown)))
		return nil
	}
	held, err := c.cfg.Backlog.Study(ctx, backlog.AboutStudy(study.uid))
	if status.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	ours, err := decodePerson(held.PatientAttributes)
	if c.isOther(ours, who) {
		c.note(ctx, "uid-taken", study, fmt.Sprintf("study %s: %v at the source; %v here", study.uid, who, ours))
	} else {
		c.note(ctx, "already-here", study, "study "+study.uid)
	}
	return err
}

// checkPatients checks and counts the patients. Each pass takes those of about size studies.
func (c *checker) checkPatients(ctx context.Context, size int, tell func(Progress)) (patients int, err error) {
	passes := uint32(c.named.Len()/size + 1)
	c.people = map[catalog.PatientKey]person{}
	at := Progress{Phase: "comparing", Total: c.named.Len()}
	for pass := range passes {
		for row, err := range c.named.Rows() {
			if err != nil {
				return 0, err
			}
			study, who := listedIn(row)
			if crc32.ChecksumIEEE([]byte(study.patient.ID))%passes != pass {
				continue
			}
			if err := c.checkPatient(ctx, study, person{Traits: catalog.Traits{Name: who[0], BirthDate: who[1], Sex: who[2]}}); err != nil {
				return 0, err
			}
			at.Done++
			tell(at)
		}
		patients += len(c.people)
		clear(c.people)
	}
	return patients, nil
}

func (c *checker) checkPatient(ctx context.Context, study listed, who person) error {
	if first, seen := c.people[study.patient]; seen {
		if !first.reported && c.isOther(first, who) {
			first.reported = true
			c.note(ctx, "shared-id", study, fmt.Sprintf("ID %s: %v; %v", study.patient.ID, first, who))
		}
		first.BirthDate, first.Sex = cmp.Or(first.BirthDate, who.BirthDate), cmp.Or(first.Sex, who.Sex)
		c.people[study.patient] = first
		return nil
	}
	c.people[study.patient] = who
	key, err := c.cfg.Catalog.Survivor(ctx, study.patient)
	if err != nil {
		return err
	}
	_, attributes, err := c.cfg.Catalog.Patient(ctx, key)
	if status.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	ours, err := decodePerson(attributes)
	if c.isOther(ours, who) {
		c.note(ctx, "id-taken", study, fmt.Sprintf("ID %s: %v at the source; %v here", study.patient.ID, who, ours))
	}
	return err
}

func decodePerson(attributes []byte) (person, error) {
	set, err := dicom.Decode(attributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return person{}, err
	}
	set.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192") // the catalog keeps UTF-8
	return personOf(set), nil
}

func (c *checker) note(ctx context.Context, kind string, study listed, example string) {
	t := c.found[kind]
	if t == nil {
		t = new(Trouble)
		c.found[kind] = t
	}
	if t.Count++; len(t.Examples) < examplesMax {
		t.Examples = append(t.Examples, example)
		c.call.Show(ctx, study.uid, study.patient)
	}
}

func (c *checker) list() []Trouble {
	list := []Trouble{}
	for _, t := range troubles {
		if found := c.found[t.Kind]; found != nil {
			t.Count, t.Examples = found.Count, found.Examples
			list = append(list, t)
		}
	}
	return list
}
