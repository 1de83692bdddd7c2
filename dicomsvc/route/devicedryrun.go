package route

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// A DeviceTrial asks for a dry run of a rule. A rule that has only a name is a saved one. Date, Study
// and Limit are those of a Trial.
type DeviceTrial struct {
	Rule  DeviceRule `json:"rule"`
	Date  string     `json:"date,omitempty"`
	Study string     `json:"study,omitempty"`
	Limit int        `json:"limit,omitempty"`
}

// A DeviceReport is the result of a dry run.
type DeviceReport struct {
	// Tested counts the series that the device has sent, or could receive.
	Tested int `json:"tested"`
	// More is set if the limit left older studies untested.
	More    bool     `json:"more"`
	Effects []Effect `json:"effects"`
}

// An Effect is what a rule does to the first object of a series: a change, a refusal or a failure.
type Effect struct {
	Study     string `json:"study"`
	Series    string `json:"series"`
	Attribute string `json:"attribute,omitempty"`
	Was       string `json:"was,omitempty"`
	Now       string `json:"now,omitempty"`
	Refused   bool   `json:"refused,omitempty"`
	Error     string `json:"error,omitempty"`
}

// Test tries one rule on stored studies, and changes nothing.
// Errors: status.ErrDenied, status.ErrMalformed, status.ErrNotFound.
func (d *Devices) Test(ctx context.Context, by catalog.Principal, t DeviceTrial) (report DeviceReport, err error) {
	s := d.routes
	call, err := s.cfg.Guard.BeginForAll(by, access.Admin)
	call.Operation = "test device rule"
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return report, err
	}
	r, err := d.check(ctx, t.Rule)
	if t.Rule.From+t.Rule.To+t.Rule.When == "" && t.Rule.Edits == nil && !t.Rule.Refuse && !t.Rule.WriteAssumed {
		if r, err = d.named(ctx, t.Rule.Name); err == nil {
			err = r.broken
		}
	}
	if err != nil {
		return report, err
	}
	uids, more, err := s.pastStudies(ctx, Trial{Date: t.Date, Study: t.Study, Limit: t.Limit})
	report = DeviceReport{More: more, Effects: []Effect{}}
	for _, uid := range uids {
		var series string
		for shown, err := range s.cfg.Catalog.Served(ctx, uid, "") {
			if status.IsNotFound(err) {
				break
			} else if err = cmp.Or(err, ctx.Err()); err != nil {
				return DeviceReport{}, err
			}
			in := d.source.Shown(shown, false)
			if in.SeriesInstanceUID == series {
				continue
			} else if series = in.SeriesInstanceUID; isInbound(r) && shown.Instance.CallingAE != r.From {
				continue
			} else if isInbound(r) {
				in = d.asSent(shown)
			}
			effects := d.effects(ctx, r, in)
			if report.Tested++; len(effects) > 0 {
				report.Effects = append(report.Effects, effects...)
				call.Show(ctx, uid, shown.Whose.Patient)
			}
		}
	}
	return report, err
}

func (d *Devices) effects(ctx context.Context, r *deviceRule, in *retrieve.Instance) (list []Effect) {
	effect, holds := Effect{Study: in.ShownIn(), Series: in.SeriesInstanceUID}, false
	header, fields, err := d.read(ctx, in)
	if err == nil {
		holds, err = r.condition.holds(fields)
	}
	var edits []dicom.Edit
	var now *dicom.Dataset
	if holds {
		edits = r.editsFor(header, patientOf(header, in))
		now, err = edited(header, edits)
	}
	if effect.Refused = holds && r.Refuse; err != nil {
		effect.Error = err.Error()
	}
	if err != nil || effect.Refused {
		return []Effect{effect}
	}
	for _, e := range edits {
		tag, _ := e.Tags()
		effect.Attribute, effect.Was, effect.Now = e.Attribute, textOf(header, tag), textOf(now, tag)
		if transform.Differs(header, now, tag) && !slices.Contains(list, effect) {
			list = append(list, effect)
		}
	}
	return list
}

func textOf(d *dicom.Dataset, tag dicom.Tag) string {
	if el := d.Get(tag); el != nil && !el.VR.IsString() && !dicom.VROf(tag).IsString() {
		return "(a value of the VR " + el.VR.String() + ")"
	}
	return strings.Join(d.Strings(tag), `\`)
}
