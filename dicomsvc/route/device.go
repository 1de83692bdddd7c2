package route

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// DevicePrefix tells the records of the devices' rules from those of routes.
const DevicePrefix = ":"

// A DeviceRule changes or refuses the objects that one device sends or receives. The rules of a device
// apply in the order of their names.
type DeviceRule struct {
	Name string `json:"name"`
	// From is the AE title of the sender, or To that of the receiver.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// When is a route's condition, which sees one object as a study. The default is true.
	When string `json:"when,omitempty"`
	// Refuse excludes Edits and WriteAssumed.
	Refuse bool         `json:"refuse,omitempty"`
	Edits  []dicom.Edit `json:"edits,omitempty"`
	// WriteAssumed adds the issuer and the character set that are assumed for an object without them.
	WriteAssumed bool `json:"write_assumed,omitempty"`

	// Added is the ring's time just before the rule was saved.
	Added time.Time `json:"added,omitzero"`
}

// A DeviceStatus is a rule with the studies for which it failed.
type DeviceStatus struct {
	DeviceRule
	Failed int     `json:"failed"`
	Faults []Fault `json:"faults,omitempty"`
	// Mistake says why the rule cannot apply.
	Mistake string `json:"mistake,omitempty"`
}

// A deviceRule is the document in setting.DeviceRule.
type deviceRule struct {
	Version int `json:"version"`
	DeviceRule

	stored    string
	condition condition
	broken    error // if this release cannot read the rule
}

// Devices keeps the rules for devices, and applies them. It is safe for concurrent use.
type Devices struct {
	routes *Service
	source *retrieve.Source
	curate *curate.Service

	cached atomic.Pointer[deviceRules]
	job    deviceJob
}

// deviceRules are the rules at one index of the log.
type deviceRules struct {
	index uint64
	list  []*deviceRule
}

// NewDevices returns the rules for devices. Call it before the Run of routes, which applies them.
func NewDevices(routes *Service, source *retrieve.Source, curator *curate.Service) *Devices {
	routes.devices = &Devices{routes: routes, source: source, curate: curator}
	curate.DeriveWith(curator, routes.devices.again)
	return routes.devices
}

// rules returns the rules by name. It compiles each one once.
func (d *Devices) rules(ctx context.Context) ([]*deviceRule, error) {
	index, was := d.routes.cfg.Catalog.Applied(), cmp.Or(d.cached.Load(), &deviceRules{})
	if was.index == index {
		return was.list, nil
	}
	entries, err := setting.DeviceRule.All(ctx, d.routes.cfg.Catalog)
	if err != nil {
		return nil, err
	}
	now := &deviceRules{index: index}
	for _, e := range entries {
		if i := slices.IndexFunc(was.list, func(r *deviceRule) bool { return r.stored == string(e.Stored) }); i >= 0 {
			now.list = append(now.list, was.list[i])
		} else {
			now.list = append(now.list, decodeDeviceRule(e.ID, e.Stored))
		}
	}
	d.cached.Store(now)
	return now.list, nil
}

func decodeDeviceRule(name string, stored []byte) *deviceRule {
	r := &deviceRule{stored: string(stored)}
	if r.broken = json.Unmarshal(stored, r); r.broken == nil && r.Version != formatVersion {
		r.broken = fmt.Errorf("the rule has format version %d; upgrade this node", r.Version)
	}
	if r.Name = name; r.broken == nil {
		r.condition, r.broken = compile(r.When)
	}
	return r
}

func (s *Service) requireEdition() error {
	if !s.cfg.Catalog.Reached(catalog.EditionEdits) {
		return kindError{catalog.ErrEdition, status.ErrConflict}
	}
	return nil
}

// List returns the rules in the order of their names. Errors: status.ErrDenied.
func (d *Devices) List(ctx context.Context, by catalog.Principal) (list []DeviceStatus, err error) {
	call, err := d.routes.cfg.Guard.BeginForAll(by, access.Admin)
	call.Operation = "list device rules"
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return nil, err
	}
	rules, err := d.rules(ctx)
	list = make([]DeviceStatus, len(rules))
	for i := 0; i < len(rules) && err == nil; i++ {
		list[i].DeviceRule = rules[i].DeviceRule
		if mistake := cmp.Or(rules[i].broken, d.requireDevice(rules[i].DeviceRule)); mistake != nil {
			list[i].Mistake = mistake.Error()
		}
		list[i].Failed, list[i].Faults, err = d.routes.faults(ctx, DevicePrefix+rules[i].Name)
	}
	return list, err
}

// Add saves a rule for the objects that are sent from now on.
// Errors: status.ErrDenied, status.ErrMalformed, status.ErrConflict.
func (d *Devices) Add(ctx context.Context, by catalog.Principal, given DeviceRule) (saved DeviceRule, err error) {
	s := d.routes
	err = s.change(ctx, by, "add device rule", given.Name, func(call *access.Call, name string) error {
		added, err := s.cfg.Catalog.Time(ctx)
		if err != nil {
			return err
		}
		given.Name, given.Added = name, added.UTC()
		r, err1 := d.check(ctx, given)
		rules, err2 := d.rules(ctx)
		switch err := cmp.Or(err1, err2, s.requireEdition()); {
		case err != nil:
			return err
		case len(name) > nameBytesMax || !namePattern.MatchString(name):
			return invalid("a rule's name has 1 to %d letters, digits, dots, hyphens and underscores, such as ct1-issuer", nameBytesMax)
		case slices.ContainsFunc(rules, func(r *deviceRule) bool { return r.Name == name }):
			return kindError{fmt.Errorf("rule %s already exists; remove it first, or choose another name", name), status.ErrConflict}
		case len(rules) >= RulesMax:
			return invalid("a ring has at most %d rules for devices; join the edits for one device in one rule", RulesMax)
		}
		saved, call.Object = r.DeviceRule, fmt.Sprintf("%s from=%s to=%s", name, r.From, r.To)
		body, _ := json.Marshal(r) // strings and times of this era cannot fail
		changes := []rec.Change{rec.Command(setting.DeviceRule.Key(name).Put(body))}
		if !slices.ContainsFunc(rules, isInbound) && isInbound(r) {
			cursor, err1 := s.get(ctx, shelfCursor, DevicePrefix, "")
			cursor.Change, err2 = s.cfg.Catalog.LastChange(ctx)
			if cursor.At = (time.Time{}); err1 != nil || err2 != nil {
				return cmp.Or(err1, err2)
			}
			changes = append([]rec.Change{table.Put(cursor)}, changes...)
		}
		return s.cfg.Ring.Records().Commit(ctx, by, changes...)
	})
	return saved, err
}

func isInbound(r *deviceRule) bool { return r.From != "" }

// Remove removes a rule. Its corrections stay. Errors: status.ErrDenied, status.ErrNotFound.
func (d *Devices) Remove(ctx context.Context, by catalog.Principal, name string) error {
	return d.routes.change(ctx, by, "remove device rule", name, func(_ *access.Call, name string) error {
		_, err1 := d.named(ctx, name)
		removals, err2 := d.routes.faultRemovals(ctx, DevicePrefix+name)
		err := cmp.Or(err1, err2)
		if err == nil {
			_, err = d.routes.cfg.Ring.Records().Try(ctx, by, append(removals, rec.Command(setting.DeviceRule.Key(name).Remove()))...)
		}
		return err
	})
}

func (d *Devices) named(ctx context.Context, name string) (*deviceRule, error) {
	rules, err := d.rules(ctx)
	if i := slices.IndexFunc(rules, func(r *deviceRule) bool { return strings.EqualFold(r.Name, strings.TrimSpace(name)) }); i >= 0 {
		return rules[i], nil
	}
	return nil, cmp.Or[error](err, kindError{fmt.Errorf("no rule is named %.80q; osteon rule list shows the rules", name), status.ErrNotFound})
}

func (d *Devices) requireDevice(r DeviceRule) error {
	if _, ok := d.routes.cfg.Guard.Directory().Lookup(r.From + r.To); !ok {
		return invalid("no AE is registered as %.20q; see osteon ae list", r.From+r.To)
	}
	return nil
}

// check compiles a new rule, or says what is wrong with it.
func (d *Devices) check(ctx context.Context, given DeviceRule) (_ *deviceRule, err error) {
	r := &deviceRule{Version: formatVersion, DeviceRule: given}
	r.From, r.To, r.When = strings.TrimSpace(r.From), strings.TrimSpace(r.To), cmp.Or(strings.TrimSpace(r.When), "true")
	switch {
	case (r.From == "") == (r.To == ""):
		return nil, invalid("name either the device that sends the objects, or the one that receives them")
	case r.Refuse == (len(r.Edits) > 0 || r.WriteAssumed):
		return nil, invalid("a rule either refuses objects or changes attributes; say which")
	case len(r.Edits) > editsMax || len(dicom.EditsElement(r.Edits).Value) > editBytesMax:
		return nil, invalid("a rule has at most %d edits of %d bytes together; split it", editsMax, editBytesMax)
	}
	r.Edits = slices.Clone(r.Edits)
	for i := range r.Edits {
		if err := r.checkEdit(i); err != nil {
			return nil, invalid("%.20s %.64s: %v", r.Edits[i].Action, r.Edits[i].Attribute, err)
		}
	}
	if r.condition, err = compile(r.When); err != nil {
		return nil, err
	}
	return r, cmp.Or(d.requireDevice(r.DeviceRule), d.routes.refuseMistake(ctx, r.When))
}

var (
	tagPunctuation = strings.NewReplacer("(", "", ")", "", ",", "", " ", "")
	groupReference = regexp.MustCompile(`\$(\$|\{\w*\}|\w*)`)
)

// checkEdit checks an edit, and cleans the names of its attributes.
func (r *deviceRule) checkEdit(i int) error {
	e := &r.Edits[i]
	e.Attribute, e.From = tagPunctuation.Replace(e.Attribute), tagPunctuation.Replace(e.From)
	to, from := e.Tags()
	switch {
	case !slices.Contains([]string{dicom.EditSet, dicom.EditCopy, dicom.EditReplace, dicom.EditRemove}, e.Action) || e.Instance != "":
		return invalid("the action is set, copy, replace or remove, and names no instance")
	case to == 0 || from == 0:
		return invalid("name each attribute by its DICOM keyword, such as StationName, or by its tag, such as 0008,1010")
	case isProtected(to):
		return invalid("a rule cannot change UIDs, the character set, or what describes the pixel data")
	case e.Action != dicom.EditRemove && !dicom.VROf(to).IsString():
		return invalid("a rule can only remove a private attribute, a sequence or a binary value")
	case dicom.VROf(from) == dicom.SQ && e.Action == dicom.EditCopy:
		return invalid("a sequence cannot be copied")
	case isInbound(r) && levelOf(to) == 0 && dicom.IndexedLevel(to) != 0 && dicom.IndexedLevel(to) < int(catalog.LevelImage):
		return invalid("this attribute cannot be corrected; a rule can change it only for a receiver")
	case isInbound(r) && levelOf(to) != 0 && slices.ContainsFunc(r.Edits[:i], func(first dicom.Edit) bool {
		target, source := first.Tags()
		return source == to && levelOf(target) == 0
	}):
		return invalid("the rule also copies this attribute into single objects, which would get the new value; leave one of the two out")
	case isInbound(r) && levelOf(from) == catalog.LevelPatient && levelOf(to) > catalog.LevelPatient:
		return invalid("a patient's value in the study or the series would stay after a move to another patient; copy it for a receiver")
	case e.Action == dicom.EditSet:
		return e.Apply(&dicom.Dataset{}, transform.WrongValue)
	case e.Action != dicom.EditReplace:
		return nil
	}
	pattern, err := regexp.Compile(e.Pattern)
	if err != nil || e.Pattern == "" {
		return invalid("the pattern is not a regular expression: %v", cmp.Or(err, invalid("it is empty")))
	}
	filled := slices.Repeat([]int{0, 1}, pattern.NumSubexp()+1)
	for _, reference := range groupReference.FindAllString(e.Value, -1) {
		if len(pattern.ExpandString(nil, reference, "x", filled)) == 0 {
			return invalid("the pattern has no group %s; write a group as ${1}", reference)
		}
	}
	return nil
}

// isProtected reports whether an object could be lost or misread after a change of an attribute.
func isProtected(tag dicom.Tag) bool {
	isWindow := tag == dicom.WindowCenter || tag == dicom.WindowWidth || tag == dicom.WindowCenterWidthExplanation
	return tag <= dicom.SpecificCharacterSet || tag >= dicom.EditsTag || tag.Group() == 0x0028 && !isWindow || dicom.VROf(tag) == dicom.UI ||
		tag == dicom.SharedFunctionalGroupsSequence || tag == dicom.PerFrameFunctionalGroupsSequence || tag == dicom.WaveformSequence
}

// levelOf returns the level of the correction that changes an attribute, or zero for that of each object.
func levelOf(tag dicom.Tag) catalog.Level {
	if tag == dicom.PatientID || tag == dicom.IssuerOfPatientID {
		return catalog.LevelPatient
	}
	return catalog.Level(dicom.CorrectableLevel(tag))
}
