package deid

import (
	"bytes"
	"cmp"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
)

// walk cleans the data sets of one object.
type walk struct {
	*Cleaner
	patient   PatientKey
	pseudonym string
	days      int
	charset   string // the header's character set before it became UTF-8
	clues     clues
	ages      []int              // of the patient, in years
	declared  map[attribute]bool // the private attributes that the header declares safe

	seen  map[string]string // replaced UIDs; nil: they are not recorded
	pairs []Pair
}

func (w *walk) dataset(d *dicom.Dataset, at place) error {
	if at.depth > depthMax {
		return heldBack(Unreadable, "its sequences nest more than %d deep", depthMax)
	}
	private, hidesValue := w.privateToKeep(d), w.hidesValueOf(d)
	n := 0
	for _, el := range d.Elements {
		vr, t := vrOf(el.Tag), removed
		at := at
		if !el.Tag.IsPrivate() {
			t = w.treatmentOf(el.Tag, vr, at)
		} else if rule, stays := private[el.Tag]; stays {
			vr, t, at.vendor = cmp.Or(rule.vr, el.VR), rule.treatment, at.vendor || rule.listed
		}
		if hidesValue && t != removed {
			t = hideValue(&el, vr, t)
		}
		if t == removed {
			continue
		}
		if t == kept && !el.IsEmpty() && el.VR != dicom.SQ && !bytes.HasPrefix(el.Value, itemTag) {
			w.blank(d, &el, vr, at)
		}
		if err := w.element(&el, vr, t, at); err != nil {
			return err
		}
		d.Elements[n] = el
		n++
	}
	clear(d.Elements[n:])
	d.Elements = d.Elements[:n]
	return nil
}

// element changes el. vr is the dictionary's, because a sender may have written a wrong one.
func (w *walk) element(el *dicom.Element, vr dicom.VR, t treatment, at place) error {
	switch {
	case t == replaced:
		setText(el, vr, w.exceptions[attribute{tag: el.Tag}].Value)
	case el.IsEmpty():
	case t == emptied:
		*el = dicom.Element{Tag: el.Tag, VR: vr}
	case vr == dicom.SQ || el.VR == dicom.SQ || el.VR == dicom.UN && bytes.HasPrefix(el.Value, itemTag):
		if t != kept && vr != dicom.SQ {
			setText(el, vr, dummyOf(vr))
			return nil
		}
		at.depth, at.sequence, at.dummy = at.depth+1, el.Tag, at.dummy || t == dummied && !holdsContent(el.Tag)
		return w.sequence(el, at)
	case t == kept && el.Tag == dicom.PatientAge:
		if years, err := strconv.Atoi(strings.TrimSuffix(text(el), "Y")); err == nil && years > ageYearsMax {
			setText(el, vr, "0"+strconv.Itoa(ageYearsMax)+"Y")
		}
	case t == kept:
	case el.Tag == dicom.EncapsulatedDocument && at.depth == 0 && w.allows(AllowDocuments, at.class):
	case el.Bulk != nil && t == mapped:
		return heldBack(Unreadable, "the list of UIDs in %v is too long to be replaced", el.Tag)
	default:
		setText(el, vr, w.newValue(el, vr, t, at))
	}
	return nil
}

// itemTag begins a sequence that hides in a value of VR UN (PS3.5 §6.2.2).
var itemTag = []byte{0xFE, 0xFF, 0x00, 0xE0}

func (w *walk) sequence(el *dicom.Element, inside place) error {
	switch {
	case el.Streamed():
		later := *w
		later.seen, later.pairs = nil, nil
		el.EditItems(func(item *dicom.Dataset) error { return later.dataset(item, inside) })
		return nil
	case el.Bulk != nil:
		return heldBack(Unreadable, "sequence %v is not encoded as a sequence and is too long to be inspected", el.Tag)
	case el.VR != dicom.SQ:
		*el = dicom.Element{Tag: el.Tag, VR: dicom.SQ, Items: hiddenItems(el.Value)}
		w.recode(el.Items)
	}
	for _, item := range el.Items {
		if err := w.dataset(item, inside); err != nil {
			return err
		}
	}
	return nil
}

// recode converts items to UTF-8 that were still hidden when the header was converted.
func (w *walk) recode(items []*dicom.Dataset) {
	if !w.needsUTF8 {
		return
	}
	for _, item := range items {
		dicom.NameCharset(item, w.charset)
		item.ToUTF8()
		item.Remove(dicom.SpecificCharacterSet)
	}
}

// hiddenItems reads a value as items in Implicit VR. A value that is no list of items gives none:
// it cannot be inspected, so it does not leave.
func hiddenItems(value []byte) []*dicom.Dataset {
	b := dicom.AppendElementHeader(nil, false, false, dicom.ContentSequence, dicom.SQ, uint32(len(value)))
	d, err := dicom.Decode(append(b, value...), dicom.ImplicitVRLittleEndian, dicom.Limits{ValueBytes: len(value), HeaderBytes: len(value) + 1})
	if err != nil || len(d.Elements) != 1 || refersToStream(d) {
		return nil
	}
	return d.Elements[0].Items
}

// refersToStream reports whether a value at any depth was left in the stream.
func refersToStream(d *dicom.Dataset) bool {
	for i := range d.Elements {
		if d.Elements[i].Bulk != nil {
			return true
		}
		for _, item := range d.Elements[i].Items {
			if refersToStream(item) {
				return true
			}
		}
	}
	return false
}

// newValue returns the text that replaces the value of el.
func (w *walk) newValue(el *dicom.Element, vr dicom.VR, t treatment, at place) string {
	old := text(el)
	switch {
	case old == "" && el.Bulk == nil && vr.IsString():
		return ""
	case t == mapped:
		return eachValue(old, w.uid)
	case vr == dicom.DA || vr == dicom.DT:
		return eachValue(old, func(v string) string { return w.date(v, vr, t) })
	case el.Tag == dicom.PatientID && at.depth > 0 && old != w.patient.ID:
		return w.Pseudonym(PatientKey{ID: old, Issuer: w.patient.Issuer}) // another member of a group of patients
	case el.Tag == dicom.PatientID, el.Tag == dicom.PatientName:
		return w.pseudonym
	case t == hashed, el.Tag == dicom.SpecimenIdentifier, el.Tag == dicom.ContainerIdentifier:
		return token(w.sum("text", old))
	case el.Tag == dicom.ReasonForTheAttributeModification:
		return "CORRECT"
	}
	return dummyOf(vr)
}

func (w *walk) uid(uid string) string {
	if known, ok := w.seen[uid]; ok {
		return known
	}
	fresh := w.UID(uid)
	if w.seen != nil && fresh != uid {
		w.seen[uid] = fresh
		w.pairs = append(w.pairs, Pair{uid, fresh})
	}
	return fresh
}

// date moves a date or a date-time by whole days, so that it still agrees with times in other
// attributes. Only the treatment shifted keeps the time of day. A value that is no date becomes
// the dummy.
func (w *walk) date(v string, vr dicom.VR, t treatment) string {
	if v == "" {
		return ""
	}
	if len(v) == len("2006.01.02") && v[4] == v[7] && (v[4] == '.' || v[4] == '-') {
		v = v[:4] + v[5:7] + v[8:]
	}
	digits := min(8, len(v)-len(strings.TrimLeft(v, "0123456789")))
	if digits != 8 && (vr != dicom.DT || digits != 4 && digits != 6) {
		return dummyOf(vr)
	}
	layout, rest := "20060102"[:digits], v[digits:]
	day, err := time.Parse(layout, v[:digits])
	if day = day.AddDate(0, 0, w.days); err != nil || day.Year() < 1 {
		return dummyOf(vr)
	}
	if t != shifted || vr != dicom.DT || len(rest) > len("150405.000000+0000") || strings.Trim(rest, "0123456789.+-") != "" {
		rest = ""
	}
	return day.Format(layout) + rest
}

func dummyOf(vr dicom.VR) string {
	switch vr {
	case dicom.DA, dicom.DT:
		return "19000101"
	case dicom.TM:
		return "000000"
	case dicom.AS:
		return "000Y"
	case dicom.DS, dicom.IS:
		return "0"
	case dicom.UI:
		return "2.25.0"
	case dicom.UR:
		return "about:blank"
	case dicom.PN:
		return "ANONYMIZED^"
	}
	if vr.IsString() {
		return "ANONYMIZED"
	}
	return "\x00\x00\x00\x00\x00\x00\x00\x00"
}

// text returns the bytes of a value without padding.
func text(el *dicom.Element) string { return strings.Trim(string(el.Value), " \x00") }

// setText gives el a new value. The old bytes stay as they are, because clones share them.
func setText(el *dicom.Element, vr dicom.VR, s string) {
	value := append(make([]byte, 0, len(s)+1), s...)
	if len(value)%2 == 1 {
		value = append(value, vr.Pad())
	}
	*el = dicom.Element{Tag: el.Tag, VR: vr, Value: value}
}

func eachValue(values string, change func(string) string) string {
	list := strings.Split(values, `\`)
	for i, v := range list {
		list[i] = change(strings.Trim(v, " \x00"))
	}
	return strings.Join(list, `\`)
}
