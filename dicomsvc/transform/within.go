package transform

import (
	"bytes"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
)

// What corrections change inside sequences. References to instances by study and series name the study that shows the series now. What is said there of
// the patient is said of the one to whom the object belongs.

// listings are the elements by which an item names a study and lists series of it: those of the Hierarchical SOP Instance Reference Macro (PS3.3
// §C.17.2.1) and of RT Referenced Study Sequence (§C.8.8.5).
var listings = [][2]dicom.Tag{
	{dicom.StudyInstanceUID, dicom.ReferencedSeriesSequence}, {dicom.ReferencedSOPInstanceUID, dicom.RTReferencedSeriesSequence},
}

// follow returns the sequences of d that refer to what is in another study now, as they have to be; without items where one has to go.
func (c *Correction) follow(d *dicom.Dataset) *dicom.Dataset {
	to := &dicom.Dataset{}
	if len(c.Change.Moved) == 0 && c.Study == c.ReceivedIn {
		return to
	}
	set := func(tag dicom.Tag, items []*dicom.Dataset) {
		if now := (dicom.Element{Tag: tag, VR: dicom.SQ, Items: items}); !alike(d.Get(tag), &now) {
			to.Set(now)
		}
	}
	if groups := d.Get(dicom.PerFrameFunctionalGroupsSequence); groups != nil && groups.Streamed() {
		groups.EditItems(func(item *dicom.Dataset) error {
			c.refer([]*dicom.Dataset{item}) // changes the item's sequences in place
			return nil
		})
	}
	split := len(c.Change.Moved) > 0 && !strings.HasPrefix(d.String(dicom.SOPClassUID), presentationStates)
	for _, el := range d.Elements {
		switch {
		case el.Tag == dicom.OriginalAttributesSequence, el.Tag == dicom.ReferencedSeriesSequence:
		case el.Tag == dicom.StudiesContainingOtherReferencedInstancesSequence && split:
		case mentions(el.Items, c.ReceivedIn):
			set(el.Tag, c.refer(clones(el.Items)))
		}
	}
	if split {
		here, elsewhere := c.common(clones(dicom.ItemsOf(d, dicom.ReferencedSeriesSequence)), clones(dicom.ItemsOf(d, dicom.StudiesContainingOtherReferencedInstancesSequence)))
		set(dicom.ReferencedSeriesSequence, here)
		set(dicom.StudiesContainingOtherReferencedInstancesSequence, elsewhere)
	}
	return to
}

// presentationStates begins the SOP classes whose Referenced Series Sequence is what they apply to (PS3.3 §C.11.11) and has to stay.
const presentationStates = "1.2.840.10008.5.1.4.1.1.11."

// common sorts the references of the Common Instance Reference Module (PS3.3 §C.12.2): series of the object's own study apart from other studies.
func (c *Correction) common(here, elsewhere []*dicom.Dataset) (series, studies []*dicom.Dataset) {
	if len(here) > 0 {
		own := &dicom.Dataset{}
		own.SetStrings(dicom.StudyInstanceUID, c.ReceivedIn)
		own.Set(dicom.Element{Tag: dicom.ReferencedSeriesSequence, VR: dicom.SQ, Items: here})
		elsewhere = append([]*dicom.Dataset{own}, elsewhere...)
	}
	for _, study := range c.refer(elsewhere) {
		if study.String(dicom.StudyInstanceUID) == c.Study {
			series = append(series, dicom.ItemsOf(study, dicom.ReferencedSeriesSequence)...)
		} else {
			studies = append(studies, study)
		}
	}
	return series, studies
}

// refer returns items with their references brought in line. One that lists series which are in several studies now becomes several.
func (c *Correction) refer(items []*dicom.Dataset) (out []*dicom.Dataset) {
	for _, item := range items {
		i := slices.IndexFunc(listings, func(l [2]dicom.Tag) bool { return item.String(l[0]) == c.ReceivedIn })
		if i < 0 {
			for n := range item.Elements {
				if el := &item.Elements[n]; mentions(el.Items, c.ReceivedIn) {
					item.Set(dicom.Element{Tag: el.Tag, VR: el.VR, Items: c.refer(el.Items)})
				}
			}
			out = append(out, item)
			continue
		}
		study, list := listings[i][0], listings[i][1]
		series := dicom.ItemsOf(item, list)
		if len(series) == 0 {
			item.SetStrings(study, c.homeOf(item.String(dicom.SeriesInstanceUID)))
			out = append(out, item)
			continue
		}
		var homes []string
		parts := map[string][]*dicom.Dataset{}
		for _, s := range series {
			home := c.homeOf(s.String(dicom.SeriesInstanceUID))
			if parts[home] == nil {
				homes = append(homes, home)
			}
			parts[home] = append(parts[home], s)
		}
		for _, home := range homes {
			part := &dicom.Dataset{Elements: slices.Clone(item.Elements)}
			part.SetStrings(study, home)
			part.Set(dicom.Element{Tag: list, VR: dicom.SQ, Items: parts[home]})
			out = append(out, part)
		}
	}
	return out
}

// homeOf returns the study that shows a series of the study in which the object was received; "" stands for that study itself, as the object has it.
func (c *Correction) homeOf(series string) string {
	if series == "" {
		return c.Study
	}
	if home := c.Change.Moved[series]; home != "" {
		return home
	}
	return c.ReceivedIn
}

// mentions reports whether a UID is named somewhere in items.
func mentions(items []*dicom.Dataset, uid string) bool {
	for _, item := range items {
		for i := range item.Elements {
			el := &item.Elements[i]
			if bytes.Equal(bytes.TrimRight(el.Value, "\x00 "), []byte(uid)) || mentions(el.Items, uid) {
				return true
			}
		}
	}
	return false
}

func clones(items []*dicom.Dataset) []*dicom.Dataset {
	out := make([]*dicom.Dataset, len(items))
	for i, item := range items {
		out[i] = item.Clone()
	}
	return out
}

// alike reports whether a sequence says what another one says; nil is one that is not there.
func alike(a, b *dicom.Element) bool {
	if a == nil || len(a.Items) != len(b.Items) {
		return a == nil && len(b.Items) == 0
	}
	for i := range a.Items {
		x, y := a.Items[i], b.Items[i]
		if !slices.EqualFunc(x.Elements, y.Elements, func(p, q dicom.Element) bool {
			return p.Tag == q.Tag && p.Bulk == q.Bulk && bytes.Equal(p.Value, q.Value) && (len(p.Items)+len(q.Items) == 0 || alike(&p, &q))
		}) {
			return false
		}
	}
	return true
}

// Concepts of PS3.16 TID 1007 and TID 1003 by which content items say whose name or ID they have.
const (
	conceptSubjectID    = "121030"
	conceptObserverName = "121008"
)

// rename gives what items of sequences say of the patient, and their accession numbers, the values that the data set has now: where they repeat what
// it said before, which was has, and all that they say of a patient where that was another one. What stands in earlier notes of such a patient goes.
func (c *Correction) rename(now *dicom.Dataset, was map[dicom.Tag]string) {
	// Another hospital's patient can have the same ID, and objects seldom name their issuer.
	another := was[dicom.PatientID] != "" || was[dicom.IssuerOfPatientID] != "" || c.Change.NewPatient && was[dicom.PatientName] != ""
	r := renaming{now: now, was: was, another: another, keepsCharset: c.KeepsCharset}
	for i := range now.Elements {
		el := &now.Elements[i]
		if el.Streamed() {
			el.EditItems(func(item *dicom.Dataset) error {
				r.items([]*dicom.Dataset{item}, false)
				return nil
			})
		}
		if past := el.Tag == dicom.OriginalAttributesSequence; el.Tag.Group() != 0x0010 && (!past || another) {
			r.items(el.Items, past)
		}
	}
}

type renaming struct {
	now     *dicom.Dataset
	was     map[dicom.Tag]string
	another bool // patient than before

	keepsCharset bool
}

func (r *renaming) items(items []*dicom.Dataset, past bool) {
	for _, item := range items {
		for _, el := range slices.Clone(item.Elements) {
			switch {
			case ofPatient(el.Tag) && past:
				item.Set(dicom.Element{Tag: el.Tag, VR: el.VR})
			case ofPatient(el.Tag) && (r.another || r.repeats(item, el.Tag, el.Tag)), el.Tag == dicom.AccessionNumber && !past && r.repeats(item, el.Tag, el.Tag):
				r.set(item, el.Tag, el.Tag)
			case el.Tag == dicom.PersonName && concept(item) != conceptObserverName && r.repeats(item, el.Tag, dicom.PatientName):
				r.set(item, el.Tag, dicom.PatientName)
			case el.Tag == dicom.TextValue && concept(item) == conceptSubjectID && r.repeats(item, el.Tag, dicom.PatientID):
				r.set(item, el.Tag, dicom.PatientID)
			default:
				r.items(el.Items, past)
			}
		}
	}
}

// repeats reports whether an element of an item says what the data set said under tag before.
func (r *renaming) repeats(item *dicom.Dataset, el, tag dicom.Tag) bool {
	was := strings.TrimRight(r.was[tag], "^=")
	return was != "" && strings.EqualFold(strings.TrimRight(item.String(el), "^="), was)
}

// set gives an element the value that the data set has under tag; it goes where that has none.
func (r *renaming) set(item *dicom.Dataset, el, tag dicom.Tag) {
	switch now := r.now.Get(tag); {
	case now == nil || dicom.VROf(tag) == dicom.SQ:
		item.Remove(el)
	case r.keepsCharset && now.VR.IsText() && item.Charset() == r.now.Charset():
		// SetStrings would turn the item to UTF-8
		item.Set(dicom.Element{Tag: el, VR: dicom.VROf(el), Value: now.Value})
	default:
		item.SetStrings(el, r.now.Strings(tag)...)
	}
}

// concept returns the code of a content item's concept name (PS3.3 §C.17.3).
func concept(item *dicom.Dataset) string {
	if name := dicom.ItemsOf(item, dicom.ConceptNameCodeSequence); len(name) > 0 {
		return name[0].String(dicom.CodeValue)
	}
	return ""
}
