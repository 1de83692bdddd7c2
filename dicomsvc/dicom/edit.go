package dicom

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// An Edit changes one attribute at the top level of a data set.
type Edit struct {
	// Action is EditSet, EditCopy, EditReplace or EditRemove.
	Action string `json:"action"`
	// Attribute and From are keywords, or tags as eight hexadecimal digits.
	Attribute string `json:"attribute"`
	From      string `json:"from,omitempty"`
	// Pattern is a regular expression. Value takes the place of each match, with ${1} for a group.
	Pattern string `json:"pattern,omitempty"`
	Value   string `json:"value,omitempty"`
	// Instance limits the edit to the object with this SOP Instance UID.
	Instance string `json:"instance,omitempty"`
}

// The actions of an Edit. A copy of a missing or empty attribute changes nothing.
const (
	EditSet     = "set"
	EditCopy    = "copy"
	EditReplace = "replace"
	EditRemove  = "remove"
)

// EditsTag is the element in which the correction of a series carries edits for each of its objects.
// Its value has one Edit in JSON on each line. It never leaves the archive.
const EditsTag Tag = 0x7FD11001

// EditsElement returns the element EditsTag. The values of two such elements can be concatenated.
func EditsElement(edits []Edit) Element {
	var lines bytes.Buffer
	for _, e := range edits {
		_ = json.NewEncoder(&lines).Encode(e) // strings cannot fail
	}
	lines.WriteString("\n"[:lines.Len()%2])
	return Element{Tag: EditsTag, VR: OB, Value: lines.Bytes()}
}

// DecodeEdits reads the value of EditsTag, and returns the edits for one object.
func DecodeEdits(value []byte, instance string) (edits []Edit, _ error) {
	for lines := json.NewDecoder(bytes.NewReader(value)); lines.More(); {
		var e Edit
		if err := lines.Decode(&e); err != nil {
			return nil, fmt.Errorf("read the edits of a correction: %w", err)
		}
		if e.Instance == "" || e.Instance == instance {
			edits = append(edits, e)
		}
	}
	return edits, nil
}

// Tags returns the attribute that e changes, and the one that it reads. An unknown one is zero.
func (e Edit) Tags() (to, from Tag) {
	to, _ = ParseTag(e.Attribute)
	if from = to; e.Action == EditCopy {
		from, _ = ParseTag(e.From)
	}
	return to, from
}

// Apply edits d, unless it returns an error. wrong, which may be nil, returns the form that a value
// lacks, or "". The errors quote no value.
func (e Edit) Apply(d *Dataset, wrong func(VR, string) string) error {
	to, from := e.Tags()
	values, err := e.valuesFrom(d, from)
	switch {
	case e.Action == EditRemove:
		d.Remove(to)
		return nil
	case err != nil, values == nil:
		return err
	}
	if vr := VROf(to); !vr.single() {
		values = strings.Split(strings.Join(values, `\`), `\`)
	}
	for _, value := range values {
		if value != "" && wrong != nil && wrong(VROf(to), value) != "" {
			return fmt.Errorf("%s needs %s", e.Attribute, wrong(VROf(to), value))
		}
	}
	if d.Get(to) == nil || !slices.Equal(values, d.Strings(to)) {
		d.SetStrings(to, values...)
	}
	return nil
}

// valuesFrom returns the new values, or nil if nothing changes.
func (e Edit) valuesFrom(d *Dataset, from Tag) ([]string, error) {
	if e.Action == EditSet {
		return []string{e.Value}, nil
	}
	source := d.Get(from)
	switch {
	case source == nil:
		return nil, nil
	case source.Bulk != nil || source.VR == SQ:
		return nil, fmt.Errorf("%v is too long, or is no text", from)
	case source.effectiveVR() == UN: // a private attribute that came without a VR
		d = &Dataset{Elements: []Element{{Tag: from, VR: LO, Value: source.Value}}, parent: d}
	}
	values := d.Strings(from)
	if e.Action != EditReplace {
		return values, nil
	}
	pattern, err := regexp.Compile(e.Pattern)
	if err != nil {
		return nil, errors.New("the pattern is not a regular expression")
	}
	if !slices.ContainsFunc(values, pattern.MatchString) {
		return nil, nil
	}
	for i, value := range values {
		values[i] = pattern.ReplaceAllString(value, e.Value)
	}
	return values, nil
}
