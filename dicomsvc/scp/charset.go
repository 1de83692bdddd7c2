package scp

import (
	"slices"
	"strings"
	"unicode"

	"github.com/mozillazg/go-unidecode"

	"osteon/dicomsvc/dicom"
)

// This file applies a device's registered character set to what it asks and to what it is told.

// withCharset returns d with the caller's character set if d names none. Devices often send the
// attribute empty, as a return key.
func (c *caller) withCharset(d *dicom.Dataset) *dicom.Dataset {
	if d == nil || c.charset == "" || d.Charset() != "" {
		return d
	}
	d = d.Clone()
	d.SetStrings(dicom.SpecificCharacterSet, c.charset)
	return d
}

// inCharset returns out, which is in UTF-8, in the character set that was asked for (PS3.4
// §C.4.1.1.3.2). The registered set is taken for the only one that the device knows, so other letters
// become its nearest ones. Text that still does not fit leaves the answer in UTF-8.
func (c *caller) inCharset(out *dicom.Dataset, asked string) *dicom.Dataset {
	if asked != "" && !isASCII(out) {
		other := out.Clone()
		if asked == c.charset {
			approximate(other, asked)
		}
		if isASCII(other) {
			out = other
		} else if other.SetCharset(asked) == nil {
			return other
		}
	}
	if isASCII(out) {
		out.Remove(dicom.SpecificCharacterSet)
	}
	return out
}

func isASCII(d *dicom.Dataset) bool {
	return !slices.ContainsFunc(d.Elements, func(el dicom.Element) bool {
		return el.VR.IsText() && slices.ContainsFunc(el.Value, func(b byte) bool { return b >= 0x80 }) ||
			slices.ContainsFunc(el.Items, func(item *dicom.Dataset) bool { return !isASCII(item) })
	})
}

func fits(text, charset string) bool {
	return dicom.ItemWith(dicom.PatientComments, text).SetCharset(charset) == nil
}

// approximate replaces the letters that a character set lacks. It leaves identifiers alone, because
// a similar one may name something else.
func approximate(d *dicom.Dataset, charset string) {
	for i := range d.Elements {
		el := &d.Elements[i]
		for _, item := range el.Items {
			approximate(item, charset)
		}
		if !el.VR.IsText() || el.VR != dicom.VROf(el.Tag) || isIdentifier(el.Tag) || fits(string(el.Value), charset) {
			continue
		}
		values := d.Strings(el.Tag)
		for j, value := range values {
			values[j] = nearest(value, el.VR, charset)
		}
		d.SetStrings(el.Tag, values...)
	}
}

func isIdentifier(tag dicom.Tag) bool {
	keyword := tag.Keyword()
	return slices.ContainsFunc([]string{"ID", "Number", "CodeValue", "CodingScheme"}, func(word string) bool { return strings.Contains(keyword, word) })
}

// charsMax holds the lengths of PS3.5 Table 6.2-1 that a longer spelling can exceed.
var charsMax = map[dicom.VR]int{dicom.SH: 16, dicom.LO: 64}

// nearest spells a value with the letters of a character set. It transliterates only alphabets: the
// reading of an ideograph depends on the language. A name loses its other spellings if they do not fit.
func nearest(value string, vr dicom.VR, charset string) string {
	if first, others, _ := strings.Cut(value, "="); vr == dicom.PN && strings.Trim(first, "^ ") != "" && !fits(others, charset) {
		value = first
	}
	var spelt []rune
	for _, r := range value {
		spelt = append(spelt, []rune(nearestTo(r, vr == dicom.PN, charset))...)
	}
	if most := charsMax[vr]; most > 0 && len(spelt) > most {
		spelt = spelt[:most]
	}
	return string(spelt)
}

// nearestTo spells one character. A symbol has no safe neighbour, so it becomes a question mark.
func nearestTo(r rune, isName bool, charset string) string {
	const greekMu, micro = '\u03bc', '\u00b5'
	if !isName && r == greekMu && !fits(string(r), charset) { // or micrograms would become milligrams
		r = micro
	}
	switch {
	case fits(string(r), charset):
	case r == micro, unicode.In(r, unicode.Latin, unicode.Greek, unicode.Cyrillic, unicode.Inherited, unicode.Pd, unicode.Pi, unicode.Pf, unicode.Zs):
		return strings.Trim(unidecode.Unidecode(string(r)), `\^=`)
	case !unicode.IsLetter(r) && !unicode.IsMark(r):
		return "?"
	}
	return string(r)
}
