package desk

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node/internal/statistics"
	"osteon/raft/catalog"
	"osteon/raft/studyindex"
)

// A Filter selects the questions that match all of its fields that are set.
type Filter struct {
	// Kind is that of the question, such as identity or duplicate.
	Kind string `json:"kind,omitempty"`
	// Source is the AE title that sent the study or the instance, and Site is where it arrived.
	Source string `json:"source,omitempty"`
	Site   string `json:"site,omitempty"`
	// Patient is words of a name, a part of a Patient ID, or ID^^^ISSUER.
	Patient string `json:"patient,omitempty"`
	// Sure selects the likely duplicates that need no review.
	Sure bool `json:"sure,omitempty"`
	// Until leaves out the questions that came later.
	Until time.Time `json:"until,omitzero"`
}

// Kinds lists the kinds of questions.
var Kinds = []string{
	"identity", "order", "move", "patient", "digest", "place", "erased", string(identity.Duplicate), string(identity.OtherPerson),
	string(identity.TwoPatients), string(identity.ReversedMerge), string(identity.IDTaken), string(identity.OtherPatient),
	string(identity.ForeignNote), string(identity.FailedMessage), string(identity.WaitingReport), string(identity.WaitingUpload),
}

// patientBytesMax bounds Filter.Patient.
const patientBytesMax = 256

// A matcher is a Filter that was read, with the caller's limits.
type matcher struct {
	kind, source, site string
	patient            string // folded
	issuers            []string
	isExact            bool // patient is a whole ID
	words              []studyindex.Word
	until              time.Time
	isSure             bool
	isAll              bool // every entry matches

	sites     map[place.NodeID]place.SiteID
	limits    []access.Limit
	isLimited bool
}

func (d *Desk) newMatcher(ctx context.Context, who catalog.Principal, f Filter) (m matcher, err error) {
	m = matcher{
		kind: strings.ToLower(parse.Trim(f.Kind)), source: parse.Trim(f.Source), site: parse.Trim(f.Site), until: f.Until, isSure: f.Sure,
		patient: parse.Trim(f.Patient),
	}
	m.limits, m.isLimited = d.cfg.Guard.Limits(who, access.Curate)
	if m.sites, err = statistics.Sites(ctx, d.cfg.Catalog); err != nil {
		return m, err
	}
	switch {
	case m.kind != "" && !slices.Contains(Kinds, m.kind):
		return m, badRequest(fmt.Sprintf("there is no kind of question %.20q; choose one of %s", m.kind, strings.Join(Kinds, ", ")))
	case m.isSure && m.kind != "" && m.kind != string(identity.Duplicate):
		return m, badRequest("only likely duplicates can be sure; leave out the kind")
	case m.site != "" && !slices.ContainsFunc(slices.Collect(maps.Values(m.sites)), m.isSite):
		return m, badRequest(fmt.Sprintf("the ring has no site %.40q; osteon status lists the sites", m.site))
	case len(m.patient) > patientBytesMax:
		return m, badRequest(fmt.Sprintf("the patient is too long; shorten it to %d bytes", patientBytesMax))
	case m.isSure:
		m.kind = string(identity.Duplicate)
	}
	if id, issuers, ok := parse.Identifier(m.patient); ok {
		m.patient, m.issuers, m.isExact = id, issuers, true
	}
	m.words, m.patient = studyindex.TypedName(m.patient), studyindex.Fold(m.patient)
	m.isAll = f == Filter{} && !m.isLimited
	return m, nil
}

func (m *matcher) isSite(site place.SiteID) bool { return strings.EqualFold(string(site), m.site) }

func (m *matcher) wantsDuplicates() bool { return m.kind == "" || m.kind == string(identity.Duplicate) }

// senderOf drops the mark that may follow an AE title.
func senderOf(s subject) string {
	title, _, _ := strings.Cut(s.sender, `\`)
	return title
}

func (m *matcher) matches(e *entry) bool {
	if m.kind != "" && e.kind != m.kind || !m.until.IsZero() && e.at.After(m.until) || e.item.Kind != 0 && !m.mayReach(e) {
		return false
	}
	return slices.ContainsFunc(e.about, func(s subject) bool {
		return (m.source == "" || strings.EqualFold(senderOf(s), m.source)) && (m.site == "" || m.isSite(m.sites[s.node]))
	}) && slices.ContainsFunc(e.about, func(s subject) bool {
		return m.patient == "" || m.hasID(s.patient) || !m.isExact && studyindex.AllInName(m.words, s.name, false)
	})
}

func (m *matcher) hasID(key catalog.PatientKey) bool {
	if !m.isExact {
		return strings.Contains(strings.ToLower(key.ID), m.patient)
	}
	return studyindex.Fold(key.ID) == m.patient &&
		(len(m.issuers) == 0 || slices.ContainsFunc(m.issuers, func(issuer string) bool { return strings.EqualFold(issuer, key.Issuer) }))
}

// mayReach rules out most of the studies beyond the limits, so that the catalog is asked about few.
func (m *matcher) mayReach(e *entry) bool {
	s := e.about[0]
	return !m.isLimited || slices.ContainsFunc(m.limits, func(l access.Limit) bool {
		return !e.item.Kind.OfStudy() || (len(l.Issuers) == 0 || slices.Contains(l.Issuers, s.patient.Issuer) || slices.Contains(l.Issuers, s.named)) &&
			(len(l.Sites) == 0 || slices.Contains(l.Sites, string(m.sites[s.node])))
	})
}

// mayHavePair is a quick test that each match among the likely duplicates passes.
func (m *matcher) mayHavePair(pair [2]catalog.PatientKey) bool {
	mayReach := func(key catalog.PatientKey) bool {
		return !m.isLimited || slices.ContainsFunc(m.limits, func(l access.Limit) bool { return len(l.Issuers) == 0 || slices.Contains(l.Issuers, key.Issuer) })
	}
	return mayReach(pair[0]) && mayReach(pair[1]) && (!m.isExact || m.hasID(pair[0]) || m.hasID(pair[1]))
}
