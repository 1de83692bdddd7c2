package follow

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// decidedSettings are the prefixes of the settings that people make. Values may be secret, so only
// names are shown.
var decidedSettings = []string{
	"ae/", "audit/retention", "bulk/", "deletion/", "deid/profile/", "hl7/sender/", "idp/", "people/cutoff/", "people/idle", "people/required", "people/user/",
	"ring/survive", "route/", "site/", "worklist/", catalog.SettingEscrow, catalog.SettingRetention, catalog.SettingExcluded,
	"copy/location", "share/url",
}

// A comparison collects the decisions in which two catalogs differ.
type comparison struct {
	former, ring *catalog.Reader
	lines        map[string]bool
}

func (c comparison) add(format string, args ...any) { c.lines[fmt.Sprintf(format, args...)] = true }

// decisions returns sorted lines. It leaves out what HL7 messages decided, because those are applied again.
func decisions(ctx context.Context, former, ring *catalog.Reader) ([]string, error) {
	c := comparison{former, ring, map[string]bool{}}
	err := errors.Join(c.registered(ctx), c.corrections(ctx), c.links(ctx), c.otherWork(ctx), c.requests(ctx), c.deletions(ctx))
	return slices.Sorted(maps.Keys(c.lines)), err
}

func byMessage(principal string) bool { return strings.HasPrefix(principal, "hl7:") }

// register returns the decisions that leave no history, by their names.
func register(ctx context.Context, r *catalog.Reader) (map[string]any, error) {
	all := map[string]any{}
	aes, err1 := r.AEs(ctx)
	for _, ae := range aes {
		all["AE "+ae.Title] = ae
	}
	cas, err2 := r.CAs(ctx)
	for _, ca := range cas {
		all["CA "+ca.Name] = ca
	}
	tokens, err3 := r.Bearers(ctx)
	for _, token := range tokens {
		all["token "+token.Name] = token
	}
	guard, err4 := r.Safeguard(ctx)
	if !guard.Frozen.IsZero() {
		all["freeze of deletions"] = true
	}
	duties, err5 := r.Duties(ctx)
	for id, d := range duties {
		if d.Duty == catalog.DutyRevoked {
			all["revocation of node "+id.String()] = true
		}
	}
	failed := errors.Join(err1, err2, err3, err4, err5)
	for _, prefix := range decidedSettings {
		settings, err := r.Settings(ctx, prefix)
		for name, value := range settings {
			all["setting "+name] = value
		}
		failed = errors.Join(failed, err)
	}
	for hold, err := range r.Holds(ctx) {
		all["hold on study "+hold.Target], failed = true, errors.Join(failed, err)
	}
	for command, err := range r.RejectionsByPeople(ctx) {
		reject, _ := command.(catalog.Reject)
		for _, uid := range reject.Instances {
			all[fmt.Sprintf("rejection (%v) in study %s of instance %s", reject.Reason, reject.Study, uid)] = true
		}
		failed = errors.Join(failed, err)
	}
	return all, failed
}

func (c comparison) registered(ctx context.Context) error {
	had, err1 := register(ctx, c.former)
	has, err2 := register(ctx, c.ring)
	for name, value := range had {
		if has[name] == nil {
			c.add("%s: only on this side", name)
		} else if !reflect.DeepEqual(value, has[name]) {
			c.add("%s: differs from the ring's", name)
		}
	}
	for name := range has {
		if had[name] == nil {
			c.add("%s: only in the ring; remove it if this side did", name)
		}
	}
	return errors.Join(err1, err2)
}

func patient(key catalog.PatientKey) string {
	return strings.TrimSuffix(key.ID+"^^^"+key.Issuer, "^^^")
}

func (c comparison) corrections(ctx context.Context) error {
	for was, err := range c.former.UnsortedCorrections(ctx) {
		if err != nil {
			return err
		}
		switch now, err := c.ring.Correction(ctx, was.ID); {
		case err != nil && !status.IsNotFound(err):
			return err
		case was.Undone() && (err == nil && !now.Undone() || err != nil && byMessage(was.By.Name)):
			c.add("undo of %s", describe(was))
		case err != nil && !was.Undone() && !byMessage(was.By.Name):
			c.add("%s", describe(was))
		}
	}
	return nil
}

func describe(r *catalog.CorrectionRecord) string {
	line := fmt.Sprintf("correction of %s (%s)", r.At.UTC().Format("2006-01-02 15:04:05Z"), r.Kind)
	for _, field := range [][2]string{
		{"patient", patient(r.Patient)}, {"study", r.Study}, {"series", r.Series}, {"to patient", patient(r.To)}, {"to", r.ToUID},
		{"sets", values(r.PatientAttributes)}, {"sets", values(r.Attributes)}, {"by", r.By.Name}, {"reason:", r.Why},
	} {
		if field[1] != "" {
			line += ", " + field[0] + " " + field[1]
		}
	}
	return line
}

func values(encoded []byte) string {
	set, err := dicom.Decode(encoded, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return "unreadable attributes"
	}
	var list []string
	for _, e := range set.Elements {
		list = append(list, fmt.Sprintf("%v=%s", e.Tag, set.String(e.Tag)))
	}
	return strings.Join(list, " ")
}

// changed calls f for the records of a kind that are new or newer on this side.
func (c comparison) changed(ctx context.Context, kind catalog.WorkKind, f func(catalog.WorkRecord) error) error {
	for was, err := range c.former.Records(ctx, kind, "", "") {
		now, unread := c.ring.Record(ctx, kind, was.Key)
		if err = errors.Join(err, unread); err == nil && was.At.After(now.At) {
			err = f(was)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c comparison) links(ctx context.Context) error {
	return c.changed(ctx, catalog.WorkLink, func(w catalog.WorkRecord) error {
		var l struct {
			Patients         [2]catalog.PatientKey
			Pointer, Removed bool
			By               string
		}
		if err := json.Unmarshal(w.Body, &l); err != nil || l.Pointer || byMessage(l.By) {
			return err
		}
		what := "link"
		if l.Removed {
			what = "unlink"
		}
		c.add("%s of patients %s and %s", what, patient(l.Patients[0]), patient(l.Patients[1]))
		return nil
	})
}

// otherWork counts the kinds of work that may or may not come from a person.
func (c comparison) otherWork(ctx context.Context) (err error) {
	for kind, name := range map[catalog.WorkKind]string{
		catalog.WorkShare: "shared links", catalog.WorkItem: "workitems", catalog.WorkMigration: "migrations and fetches", catalog.WorkSend: "the outgoing queue",
		catalog.WorkPseudonym: "pseudonyms", catalog.WorkScheduled: "the worklist (those from HL7 orders come along)",
		catalog.WorkLabel: "labels", catalog.WorkUpload: "upload links and uploads",
	} {
		n := 0
		if err = errors.Join(err, c.changed(ctx, kind, func(catalog.WorkRecord) error { n++; return nil })); n > 0 {
			c.add("records of %s: %d are new or changed on this side", name, n)
		}
	}
	return err
}

func (c comparison) requests(ctx context.Context) error {
	requests, err := c.former.Requests(ctx)
	for _, was := range requests {
		now, err := c.ring.Request(ctx, was.ID)
		if err != nil && !status.IsNotFound(err) {
			return err
		}
		if err != nil || now.State < was.State {
			about := strings.Fields(strings.Join(append(was.Studies, patient(was.Patient), was.Approver.Name), " "))
			c.add("request %x (%s) is %s only on this side, reason: %s", was.ID[:4], strings.Join(append([]string{was.Kind.String()}, about...), " "), was.State, was.Why)
		}
	}
	return err
}

func (c comparison) deletions(ctx context.Context) error {
	for d, err := range c.former.DeletedVersions(ctx) {
		if err != nil {
			return err
		}
		l, err := c.ring.Find(ctx, d.Version)
		if status.IsNotFound(err) || l.Instance.ReceivedAt.After(d.At) {
			continue
		}
		if err != nil {
			return err
		}
		c.add("deletion or erasure in study %s: the ring still has the instances", l.Instance.StudyInstanceUID)
	}
	return nil
}
