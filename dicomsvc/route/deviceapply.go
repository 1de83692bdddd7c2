package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// This file applies conditions to single objects, as they arrive or leave.

// fieldsOf returns the fields of a study that has only one object. in describes the object's arrival.
func (d *Devices) fieldsOf(header *dicom.Dataset, in *catalog.Instance, patient catalog.PatientKey) map[string]any {
	fields := studyFields(&catalog.Match{Attributes: header, PatientKey: patient}, in.ReceivedAt)
	fields["series"], fields["instances"] = int64(1), int64(1)
	add := func(field, value string) {
		list, _ := fields[field].([]string)
		if value != "" {
			list = append(list, value)
		}
		fields[field] = list
	}
	addSeries(add, header)
	add("sop_classes", header.String(dicom.SOPClassUID))
	add("senders", in.Sender())
	add("sites", "")
	for _, n := range d.routes.cfg.Ring.Nodes() {
		if n.ID == in.ReceivedBy {
			add("sites", string(n.Site))
		}
	}
	return fields
}

// holds evaluates the rule's condition. The error quotes nothing of the object.
func (r *deviceRule) holds(fields map[string]any) (bool, error) {
	if r.broken != nil {
		return false, r.broken
	}
	holds, err := r.condition.holds(fields)
	if err != nil {
		return false, errors.New("the condition failed; osteon rule test shows why")
	}
	return holds, nil
}

// Screen is an ingest.Screen. A rule that fails refuses nothing, and gets a fault once the object is stored.
func (d *Devices) Screen(ctx context.Context, req ingest.PutRequest, header *dicom.Dataset) error {
	rules, err := d.rules(ctx)
	if err != nil {
		return fmt.Errorf("%w: read the rules for devices: %w", status.ErrResources, err)
	}
	var fields map[string]any
	for _, r := range rules {
		if !r.Refuse || r.From != req.CallingAE || !isInbound(r) {
			continue
		}
		if cfg := &d.routes.cfg; fields == nil {
			patient := catalog.PatientKey{ID: header.String(dicom.PatientID), Issuer: cmp.Or(header.String(dicom.IssuerOfPatientID), req.Issuer)}
			fields = d.fieldsOf(header, &catalog.Instance{ReceivedAt: cfg.Now(), ReceivedBy: cfg.Ring.Self(), CallingAE: req.CallingAE}, patient)
		}
		if holds, _ := r.holds(fields); holds {
			return ingest.RuleRefusal(r.Name)
		}
	}
	return nil
}

// A part is the objects of one SOP class and one patient that one device sent to a series. Its first
// object stands for all in a condition.
type part struct {
	series, class, sender string
	patient               catalog.PatientKey
}

func partOf(in *retrieve.Instance) part {
	return part{in.SeriesInstanceUID, in.SOPClassUID, in.Located().Instance.CallingAE, in.Whose().Patient}
}

// read returns the header of an instance as it is served, and its fields.
func (d *Devices) read(ctx context.Context, in *retrieve.Instance) (*dicom.Dataset, map[string]any, error) {
	header, err := d.source.Header(ctx, in, dicom.LeanLimits)
	if err != nil {
		return nil, nil, err
	}
	return header, d.fieldsOf(header, new(in.Located().Instance), patientOf(header, in)), nil
}

// patientOf returns the patient whom a header names, with the assumed issuer if it has none.
func patientOf(header *dicom.Dataset, in *retrieve.Instance) catalog.PatientKey {
	assumed := cmp.Or(in.Whose().Patient, in.Located().Instance.PatientKey)
	return catalog.PatientKey{ID: header.String(dicom.PatientID), Issuer: cmp.Or(header.String(dicom.IssuerOfPatientID), assumed.Issuer)}
}

// editsFor returns the rule's edits for an object of a patient.
func (r *deviceRule) editsFor(header *dicom.Dataset, patient catalog.PatientKey) []dicom.Edit {
	if !r.WriteAssumed || patient.Issuer == "" || header.String(dicom.IssuerOfPatientID) != "" {
		return r.Edits
	}
	return append([]dicom.Edit{{Action: dicom.EditSet, Attribute: "IssuerOfPatientID", Value: patient.Issuer}}, r.Edits...)
}

// edited returns a copy of a header with some edits.
func edited(header *dicom.Dataset, edits []dicom.Edit) (*dicom.Dataset, error) {
	header = header.Clone()
	for _, e := range edits {
		if err := e.Apply(header, transform.WrongValue); err != nil {
			return nil, err
		}
	}
	return header, nil
}

// Ruler returns the rules for one request of a receiver. An object for which one fails is not sent.
func (d *Devices) Ruler(title string) query.Ruler {
	var parts sync.Map // of []dicom.Edit, which is nil if no rule applies
	return func(ctx context.Context, in *retrieve.Instance) (*retrieve.Instance, error) {
		rules, err := d.rules(ctx)
		if err != nil || !slices.ContainsFunc(rules, func(r *deviceRule) bool { return r.To == title && !isInbound(r) }) {
			return in, err
		}
		edits, isKnown := parts.Load(partOf(in))
		if !isKnown {
			if edits, err = d.leaving(ctx, rules, title, in); err != nil {
				return nil, err
			}
			parts.Store(partOf(in), edits)
		}
		if edits := edits.([]dicom.Edit); edits != nil {
			return retrieve.WithEdits(d.source, in, edits), nil
		}
		return in, nil
	}
}

func (d *Devices) leaving(ctx context.Context, rules []*deviceRule, title string, in *retrieve.Instance) (edits []dicom.Edit, _ error) {
	header, fields, err := d.read(ctx, in)
	if err != nil {
		return nil, err
	}
	for _, r := range rules {
		if r.To != title {
			continue
		}
		switch holds, err := r.holds(fields); {
		case err != nil:
			return nil, fmt.Errorf("%w: rule %s: %w", status.ErrUnsupported, r.Name, err)
		case holds && r.Refuse:
			return nil, fmt.Errorf("%w: refused by the rule %s", status.ErrUnsupported, r.Name)
		case holds:
			edits = append(append([]dicom.Edit{}, edits...), r.editsFor(header, patientOf(header, in))...)
		}
	}
	return edits, nil
}

// Select returns those instances of a study that a route sends.
func (d *Devices) Select(ctx context.Context, route string, all []*retrieve.Instance) ([]*retrieve.Instance, error) {
	rule, err := d.routes.rule(route)
	if status.IsNotFound(err) || err == nil && rule.Only == "" {
		return all, nil // Objection stops the entries of a removed rule
	} else if err != nil {
		return nil, err
	}
	only, err := compile(rule.Only)
	if err != nil {
		return nil, err
	}
	parts, selected := map[part]bool{}, []*retrieve.Instance{}
	for _, in := range all {
		holds, isKnown := parts[partOf(in)]
		if !isKnown {
			_, fields, err := d.read(ctx, in)
			if err != nil {
				return nil, err
			}
			if holds, err = only.holds(fields); err != nil {
				return nil, errors.New("the route's condition on series failed; correct it with osteon route set --only")
			}
		}
		if parts[partOf(in)] = holds; holds {
			selected = append(selected, in)
		}
	}
	return selected, nil
}
