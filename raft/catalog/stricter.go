package catalog

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// SettingRetention begins the names of the settings that hold a retention rule each, as JSON.
const SettingRetention = "ring/retention/"

// RetentionRule says how long studies are kept at least. What no rule fits is kept for ever.
type RetentionRule struct {
	Name     string `json:"name"`
	Modality string `json:"modality,omitempty"` // empty: any
	// Years are counted from the Study Date, or from the day on which the ring last got something new of the study when that is later: clocks of
	// modalities are wrong at times. LastVisit counts from the patient's latest study.
	Years     int  `json:"years"`
	LastVisit bool `json:"last_visit,omitempty"`
	// UntilAge is the patient's age in years before which nothing expires; without a birth date nothing does.
	UntilAge int `json:"until_age,omitempty"`
}

// setting returns the command that sets the rule, or removes that of its name when it has no years.
func (r *RetentionRule) setting() (c PutSetting, err error) {
	c.Key = SettingRetention + r.Name
	if r.Years > 0 {
		c.Value, err = json.Marshal(r)
	}
	return c, err
}

// text is the rule in the Text of a request.
func (r *RetentionRule) text() string {
	if r.Years == 0 {
		return fmt.Sprintf("remove rule %q", r.Name)
	}
	return fmt.Sprintf("rule %q modality %q years %d from last visit %t until age %d", r.Name, r.Modality, r.Years, r.LastVisit, r.UntilAge)
}

// keepsAsLong reports whether a study that both rules fit is kept by r for as long as by o.
func (r *RetentionRule) keepsAsLong(o RetentionRule) bool {
	return r.Years >= o.Years && r.UntilAge >= o.UntilAge && (r.LastVisit || !o.LastVisit)
}

// stricter reports whether some study may go sooner by rules than by those before. The longest of those that fit a modality counts.
func stricter(before, rules []RetentionRule) bool {
	modalities := []string{""} // that no rule names
	for _, r := range slices.Concat(before, rules) {
		modalities = append(modalities, r.Modality)
	}
	for _, m := range modalities {
		fit := func(all []RetentionRule) (fits []RetentionRule) {
			for _, r := range all {
				if r.Modality == "" || r.Modality == m {
					fits = append(fits, r)
				}
			}
			return fits
		}
		was, is := fit(before), fit(rules)
		if len(is) == 0 {
			continue
		}
		if len(was) == 0 || slices.ContainsFunc(was, func(o RetentionRule) bool {
			return !slices.ContainsFunc(is, func(r RetentionRule) bool { return r.keepsAsLong(o) })
		}) {
			return true
		}
	}
	return false
}

// guardRetention refuses a setting by which studies may go sooner, where two approvers could approve it.
func (s *state) guardRetention(c PutSetting) (Result, error) {
	name, ok := strings.CutPrefix(c.Key, SettingRetention)
	if !ok {
		return Result{}, nil
	}
	refusal, err := s.alone()
	if err != nil || refusal.Code == CodeOK {
		return refusal, err
	}
	keys, err := s.keysWith(appendKeyPrefix(keyOf(tableSetting), SettingRetention))
	if err != nil {
		return Result{}, err
	}
	var before, rules []RetentionRule
	for _, key := range keys {
		row, err := s.get([]byte(key))
		if err != nil {
			return Result{}, err
		}
		var r RetentionRule
		if len(row) < 1 || json.Unmarshal(row[1:], &r) != nil { // nothing expires while there is one that nobody can read
			return refusal, nil
		}
		if before = append(before, r); string(key) != string(keyText(tableSetting, c.Key)) {
			rules = append(rules, r)
		}
	}
	if len(c.Value) > 0 {
		var r RetentionRule
		if json.Unmarshal(c.Value, &r) != nil || r.Name != name {
			return refusal, nil
		}
		rules = append(rules, r)
	}
	if stricter(before, rules) {
		return refusal, nil
	}
	return Result{}, nil
}

// alone refuses what no admin may do alone once there are two approvers, with CodeOK while there are not.
func (s *state) alone() (Result, error) {
	if ok, err := s.reached(3); !ok || err != nil {
		return Result{}, err
	}
	approvers, err := s.approvers()
	if err != nil || len(approvers) < 2 {
		return Result{}, err
	}
	return refuse(CodeUnsigned, "two approvers must approve this change"), nil
}

// releaseHolds ends the holds on the studies of a request that were there when it was made. Who approved it did not mean any later one.
func (s *state) releaseHolds(r *RequestRecord) error {
	for _, study := range r.Studies {
		holds, err := s.keysWith(appendKeyString(keyOf(tableHold), study))
		if err != nil {
			return err
		}
		for _, key := range holds {
			row, err := s.get([]byte(key))
			if err != nil {
				return err
			}
			hold, err := decodeTargetRecord([]byte(key), row)
			if err != nil {
				return s.fault(err)
			}
			if !s.mayFollow(hold.At, r.At) {
				s.delete([]byte(key))
			}
		}
	}
	return s.err
}
