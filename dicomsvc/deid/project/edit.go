package project

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/parse"
)

// An Edit is a change of a profile in the words of the command line.
type Edit struct {
	// Retain, Allow and Trust replace their lists unless they are empty. The word none clears a list.
	// Trust is in the form of DeviceText.
	Retain, Allow, Trust []string
	// Keep, Remove and Empty name attributes, and Replace has ATTRIBUTE=VALUE. A private attribute is
	// TAG@CREATOR. Each replaces an earlier exception for its attribute, and Reset only removes one.
	Keep, Remove, Empty, Replace, Reset []string
	// Masks are in the form of MaskText. Each replaces a mask for the same device and size.
	Masks []string
	// RemoveMasks are positions in the profile's list before the edit, from 1.
	RemoveMasks []int
}

// Apply returns p with the edit made. It checks the words, and leaves the rest to Profile.Validate.
func (e Edit) Apply(p deid.Profile) (_ deid.Profile, err error) {
	if len(e.Retain) > 0 {
		p.Options = nil
		for _, word := range words(e.Retain) {
			p.Options = append(p.Options, deid.Option("retain-"+strings.TrimPrefix(word, "retain-")))
		}
	}
	if len(e.Allow) > 0 {
		p.Allow = words(e.Allow)
	}
	if len(e.Trust) > 0 {
		p.Trusted = nil
	}
	for _, text := range e.Trust {
		if strings.EqualFold(parse.Trim(text), "none") {
			continue
		}
		m, err := parseMask(text)
		if err != nil || m.Columns != 0 || m.Regions != nil {
			return p, fmt.Errorf("device %.70q: name it by manufacturer, model or station, as in model=DRX-Evolution", text)
		}
		p.Trusted = append(p.Trusted, m.Device())
	}
	if p.Exceptions, err = e.exceptions(slices.Clone(p.Exceptions)); err != nil {
		return p, err
	}
	p.Masks, err = e.masks(p.Masks)
	return p, err
}

func words(typed []string) (list []string) {
	for _, word := range typed {
		if word = strings.ToLower(parse.Trim(word)); word != "none" && word != "" && !slices.Contains(list, word) {
			list = append(list, word)
		}
	}
	return list
}

func (e Edit) exceptions(list []deid.Exception) ([]deid.Exception, error) {
	without := func(x deid.Exception) []deid.Exception {
		return slices.DeleteFunc(list, func(other deid.Exception) bool { return sameAttribute(x, other) })
	}
	for _, text := range e.Reset {
		before := len(list)
		if list = without(exceptionFor(text)); len(list) == before {
			return nil, fmt.Errorf("the profile has no exception for %.70q; osteon deidentify profile show lists them", text)
		}
	}
	var added []deid.Exception // two for one attribute both stay, so that Validate refuses them
	for _, group := range []struct {
		action deid.Action
		texts  []string
	}{{deid.Keep, e.Keep}, {deid.Remove, e.Remove}, {deid.Empty, e.Empty}, {deid.Replace, e.Replace}} {
		for _, text := range group.texts {
			var value string
			if group.action == deid.Replace {
				text, value, _ = strings.Cut(text, "=")
			}
			x := exceptionFor(text)
			x.Action, x.Value = group.action, value
			list, added = without(x), append(added, x)
		}
	}
	return append(list, added...), nil
}

func exceptionFor(text string) deid.Exception {
	attribute, creator, _ := strings.Cut(text, "@")
	return deid.Exception{Attribute: parse.Trim(attribute), Creator: parse.Trim(creator)}
}

func sameAttribute(a, b deid.Exception) bool {
	tagA, okA := a.Tag()
	tagB, okB := b.Tag()
	return okA && okB && tagA == tagB && a.Creator == b.Creator
}

func (e Edit) masks(was []deid.Mask) (list []deid.Mask, err error) {
	for _, n := range e.RemoveMasks {
		if n < 1 || n > len(was) {
			return nil, fmt.Errorf("the profile has no mask %d; osteon deidentify profile show numbers them", n)
		}
	}
	var added []deid.Mask
	for _, text := range e.Masks {
		m, err := parseMask(text)
		if err != nil {
			return nil, fmt.Errorf("mask %.70q: %w; write it as in model=EPIQ 7,size=1024x768,region=1024x60+0+0", text, err)
		}
		added = append(added, m)
	}
	for i, m := range was {
		replaced := slices.ContainsFunc(added, func(a deid.Mask) bool { return strings.EqualFold(deviceText(a), deviceText(m)) })
		if !replaced && !slices.Contains(e.RemoveMasks, i+1) {
			list = append(list, m)
		}
	}
	return append(list, added...), nil
}

func parseMask(text string) (m deid.Mask, err error) {
	var last *string // a device's name may have a comma, as in "Vital Images, Inc."
	for part := range strings.SplitSeq(text, ",") {
		key, value, isPair := strings.Cut(part, "=")
		if !isPair && last != nil {
			*last += "," + part
			continue
		}
		last = nil
		switch strings.ToLower(parse.Trim(key)) {
		case "manufacturer":
			last = &m.Manufacturer
		case "model":
			last = &m.Model
		case "station":
			last = &m.Station
		case "size":
			err = numbers(value, "x", &m.Columns, &m.Rows)
		case "region":
			var r deid.Region
			err = numbers(value, "x++", &r.Width, &r.Height, &r.X, &r.Y)
			m.Regions = append(m.Regions, r)
		default:
			err = fmt.Errorf("%.20q is not manufacturer, model, station, size or region", key)
		}
		if err != nil {
			return m, err
		}
		if last != nil {
			*last = value
		}
	}
	m.Manufacturer, m.Model, m.Station = parse.Trim(m.Manufacturer), parse.Trim(m.Model), parse.Trim(m.Station)
	return m, nil
}

// numbers reads whole numbers with one of the separators between each two.
func numbers(text, separators string, into ...*int) error {
	rest := strings.ToLower(text)
	for i, n := range into {
		digits := rest
		if i < len(separators) {
			digits, rest, _ = strings.Cut(rest, separators[i:i+1])
		}
		value, err := strconv.ParseUint(parse.Trim(digits), 10, 16)
		if err != nil {
			return fmt.Errorf("%.30q does not have %d numbers from 0 to 65535", text, len(into))
		}
		*n = int(value)
	}
	return nil
}

// DeviceText returns a device as Edit reads it, such as "manufacturer=Acme,model=DR 7".
func DeviceText(d deid.Device) string {
	var parts []string
	for _, part := range [][2]string{{"manufacturer", d.Manufacturer}, {"model", d.Model}, {"station", d.Station}} {
		if part[1] != "" {
			parts = append(parts, part[0]+"="+part[1])
		}
	}
	return strings.Join(parts, ",")
}

func deviceText(m deid.Mask) string {
	return fmt.Sprintf("%s,size=%dx%d", DeviceText(m.Device()), m.Columns, m.Rows)
}

// MaskText returns a mask as Edit reads it, such as "model=EPIQ 7,size=1024x768,region=1024x60+0+0".
// A region is WIDTHxHEIGHT+LEFT+TOP.
func MaskText(m deid.Mask) string {
	text := deviceText(m)
	for _, r := range m.Regions {
		text += fmt.Sprintf(",region=%dx%d+%d+%d", r.Width, r.Height, r.X, r.Y)
	}
	return text
}
