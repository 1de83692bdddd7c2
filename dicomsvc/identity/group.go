package identity

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A link is the last decision about a pair of patients. One that was removed stays as a record, so
// that neither an older message nor a list of identifiers brings it back.
type link struct {
	Version  int                   `json:"version"`
	Patients [2]catalog.PatientKey `json:"patients"` // in the order of compare
	Pointer  bool                  `json:"pointer,omitempty"`
	Removed  bool                  `json:"removed,omitempty"`
	At       time.Time             `json:"at,omitzero"`
	By       string                `json:"by,omitempty"`
	Why      string                `json:"why,omitempty"`

	number     uint64 // of the record; 0 if there is none
	key, index string
}

// byMessage reports whether an HL7 message made the link. Its reason then names the message.
func (l link) byMessage() bool { return strings.HasPrefix(l.Why, "HL7 ") }

// LinkedIn returns the reason of a link that came along with a study from another ring.
func LinkedIn(source string) string { return "Linked in " + source }

// isTaken reports whether the link came from another ring, where its IDs may mean other people.
func (l link) isTaken() bool { return l.By == "" && strings.HasPrefix(l.Why, LinkedIn("")) }

// TakenLinks returns the patients to whom links from a source lead, as far as those links name one
// of keys and no curator has confirmed them. It checks no permission.
func (s *Service) TakenLinks(ctx context.Context, source string, keys []catalog.PatientKey) (others []catalog.PatientKey, _ error) {
	g, err := s.groupOf(ctx, keys[0])
	for _, e := range g.edges {
		isNamed := slices.Contains(keys, e.Patients[0]) || slices.Contains(keys, e.Patients[1])
		if isNamed && e.from == g.members[0] && !e.Removed && e.isTaken() && e.Why == LinkedIn(source) {
			others = append(others, e.to)
		}
	}
	return others, err
}

var linkTable = record.Register(record.Kind[link]{
	Number: catalog.WorkLink, Name: "patient links",
	Rules: record.Rules{
		Identity: record.FollowsMerges, Erasure: record.GoesWithStudies, OwnerLoss: record.NoOwner,
		Expiry: record.UntilRemoved, Backup: record.Carried,
	},
	Decode: func(w catalog.WorkRecord) (link, error) {
		l := link{number: w.Number, key: w.Key, index: w.Index}
		err := record.DecodeJSON(w, &l, &l.Version, recordVersion)
		return l, err
	},
	Encode: func(l link) (record.Row, error) { return record.JSON(l.key, l.number, l.index, l) },
	Envelope: func(_ record.Source, l link) (record.Envelope, error) {
		return record.Envelope{Patients: l.Patients[:]}, nil
	},
})

func compare(a, b catalog.PatientKey) int {
	return cmp.Or(cmp.Compare(a.Issuer, b.Issuer), cmp.Compare(a.ID, b.ID))
}

func pairOf(a, b catalog.PatientKey) [2]catalog.PatientKey {
	if compare(a, b) > 0 {
		a, b = b, a
	}
	return [2]catalog.PatientKey{a, b}
}

func (s *Service) pairKey(pair [2]catalog.PatientKey) string {
	return s.digest(pair[0].ID, pair[0].Issuer, pair[1].ID, pair[1].Issuer)
}

// indexOf begins with the digest of the ID alone, so that the issuers of an ID can be listed.
func (s *Service) indexOf(k catalog.PatientKey) string {
	return s.digest(k.ID)[:20] + s.digest(k.ID, k.Issuer)[:20]
}

// read returns the record of a pair, or a removed link without a number if there is none.
func (s *Service) read(ctx context.Context, pair [2]catalog.PatientKey) (link, error) {
	l, err := linkTable.Get(ctx, s.cfg.Catalog.Reader, s.pairKey(pair))
	if status.IsNotFound(err) {
		return link{Patients: pair, Removed: true}, nil
	}
	return l, err
}

// linksAt returns the links, removed ones included, whose index begins with prefix.
func (s *Service) linksAt(ctx context.Context, prefix string) (links []link, err error) {
	for l, err := range linkTable.Scan(ctx, s.cfg.Catalog.Reader, prefix, prefix) {
		if err == nil && l.Pointer {
			l, err = s.read(ctx, l.Patients)
		}
		if err != nil {
			return nil, err
		}
		if l.number != 0 {
			links = append(links, l)
		}
	}
	return links, nil
}

// An edge is a link with merges applied to both of its ends.
type edge struct {
	link
	from, to catalog.PatientKey
}

// A group holds the identities of one person, and every link that starts at one of them.
type group struct {
	members []catalog.PatientKey // the first is the one that was asked for
	edges   []edge
}

func (g *group) has(key catalog.PatientKey) bool { return slices.Contains(g.members, key) }

// groupOf follows links from a patient. It does not pass through the patients in avoid.
func (s *Service) groupOf(ctx context.Context, key catalog.PatientKey, avoid ...catalog.PatientKey) (g group, err error) {
	if key, err = s.cfg.Catalog.Survivor(ctx, key); err != nil {
		return g, err
	}
	g.members = []catalog.PatientKey{key}
	for i := 0; i < len(g.members); i++ {
		edges, err := s.edgesOf(ctx, g.members[i])
		if err != nil {
			return g, err
		}
		g.edges = append(g.edges, edges...)
		for _, e := range edges {
			if !e.Removed && !g.has(e.to) && !slices.Contains(avoid, e.to) {
				g.members = append(g.members, e.to)
			}
		}
	}
	return g, nil
}

// edgesOf returns the links of a surviving patient, and of those that were merged into it.
func (s *Service) edgesOf(ctx context.Context, key catalog.PatientKey) (edges []edge, err error) {
	keys, err := s.cfg.Catalog.MergedKeys(ctx, key)
	if err != nil {
		return nil, err
	}
	for _, k := range keys {
		links, err := s.linksAt(ctx, s.indexOf(k))
		if err != nil {
			return nil, err
		}
		for _, l := range links {
			other := l.Patients[0]
			if other == k {
				other = l.Patients[1]
			}
			if other, err = s.cfg.Catalog.Survivor(ctx, other); err != nil {
				return nil, err
			}
			if other != key {
				edges = append(edges, edge{l, key, other})
			}
		}
	}
	return edges, nil
}

// Linked returns all identities of a patient, with merges applied. The first is key itself, or the
// patient that it was merged into. Linked reads the local catalog and checks no permission.
func (s *Service) Linked(ctx context.Context, key catalog.PatientKey) ([]catalog.PatientKey, error) {
	if key.ID == "" {
		return []catalog.PatientKey{key}, nil
	}
	g, err := s.groupOf(ctx, key)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(g.members[1:], compare)
	return g.members, nil
}

// WithID returns the identities that have an ID, from any issuer, and have a study or a link. It
// checks no permission.
func (s *Service) WithID(ctx context.Context, id string) (keys []catalog.PatientKey, err error) {
	links, err := s.linksAt(ctx, s.digest(id)[:20])
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		if !l.Removed {
			keys = append(keys, l.Patients[:]...)
		}
	}
	q := queryFor(catalog.LevelPatient, catalog.PatientKey{ID: id})
	q.Patients = nil
	for m, err := range s.cfg.Catalog.Search(ctx, s.cfg.Ring.AsSystem(), q) {
		if err != nil {
			return nil, err
		}
		keys = append(keys, m.PatientKey)
	}
	keys = slices.DeleteFunc(keys, func(k catalog.PatientKey) bool { return k.ID != id })
	slices.SortFunc(keys, compare)
	return slices.Compact(keys), nil
}

// An Identity is one of a person's records. The attributes are empty while it has no study.
type Identity struct {
	ID        string `json:"id"`
	Issuer    string `json:"issuer"`
	Studies   int    `json:"studies"`
	Name      string `json:"name,omitempty"`
	BirthDate string `json:"birth_date,omitempty"`
	Sex       string `json:"sex,omitempty"`
	// LinkedAt, LinkedBy and Why describe the link through which the identity was reached.
	LinkedAt time.Time `json:"linked_at,omitzero"`
	LinkedBy string    `json:"linked_by,omitempty"`
	Why      string    `json:"why,omitempty"`
}

// describe returns a patient's attributes, and counts the studies to which p may apply an action.
func (s *Service) describe(ctx context.Context, p catalog.Principal, act access.Action, key catalog.PatientKey) (id Identity, err error) {
	id = Identity{ID: key.ID, Issuer: key.Issuer}
	if id.Studies, err = s.countWithin(ctx, p, act, key); err != nil {
		return id, err
	}
	for m, err := range s.cfg.Catalog.Search(ctx, s.cfg.Ring.AsSystem(), queryFor(catalog.LevelPatient, key)) {
		if err != nil {
			return id, err
		}
		d := m.Attributes
		id.Name, id.BirthDate, id.Sex = d.String(dicom.PatientName), d.String(dicom.PatientBirthDate), d.String(dicom.PatientSex)
		break
	}
	return id, nil
}

// Identities is Linked for a caller, who needs access.Query. A limited caller gets the identities
// that have a study within its limits, and none at all if the first has no such study.
func (s *Service) Identities(ctx context.Context, p catalog.Principal, key catalog.PatientKey) (list []Identity, err error) {
	c, err := s.cfg.Guard.Begin(p, access.Query)
	c.Operation = "list patient links"
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return nil, err
	}
	g, err := s.groupOf(ctx, key)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(g.members[1:], compare)
	_, limited := s.cfg.Guard.Limits(c.Who, access.Query) // a reason may name a hidden identity
	for i, member := range g.members {
		id, err := s.describe(ctx, c.Who, access.Query, member)
		hidden := limited && id.Studies == 0
		if err != nil || hidden && i == 0 {
			return nil, err
		}
		if hidden {
			continue
		}
		if n := slices.IndexFunc(g.edges, func(e edge) bool { return e.to == member && !e.Removed }); i > 0 && !limited {
			id.LinkedAt, id.LinkedBy, id.Why = g.edges[n].At, g.edges[n].By, g.edges[n].Why
		}
		c.Show(ctx, "", member)
		list = append(list, id)
	}
	return list, nil
}
