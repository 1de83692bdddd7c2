// Package srtext writes a Structured Report as people read it.
package srtext

import (
	"html"
	"strings"
	"unicode"

	"osteon/dicomsvc/dicom"
)

// depthMax is how many levels are indented. Otherwise the margins could outgrow the text.
const depthMax = 12

// A Link returns the address at which a reader sees an instance.
type Link func(study, series, instance string) string

// reportLine is a content item of a Structured Report as people read it.
type reportLine struct {
	depth      int
	name, text string
	link       string // to what it refers to, or empty
}

// report reads the content tree of a Structured Report (PS3.3 §C.17.3) from top to bottom. Its depth is bounded by that of the parser that made the data set.
type report struct {
	lines []reportLine
	links map[string]string // the resources of instances in the evidence, by SOP Instance UID
}

// readReport returns what a Structured Report says: whose it is and what became of it, its title, and its content items.
func readReport(d *dicom.Dataset, link Link) (head []reportLine, title string, content []reportLine) {
	for _, line := range []reportLine{
		{name: "Patient", text: sentence(PersonName(d.String(dicom.PatientName)), d.String(dicom.PatientID), Date(d.String(dicom.PatientBirthDate)), d.String(dicom.PatientSex))},
		{name: "Study", text: sentence(Date(d.String(dicom.StudyDate)), d.String(dicom.StudyDescription), d.String(dicom.AccessionNumber))},
		{name: "Status", text: sentence(d.String(dicom.CompletionFlagDescription), strings.ToLower(d.String(dicom.CompletionFlag)), strings.ToLower(d.String(dicom.VerificationFlag)))},
	} {
		if line.text != "" {
			head = append(head, line)
		}
	}
	for _, who := range dicom.ItemsOf(d, dicom.VerifyingObserverSequence) {
		head = append(head, reportLine{name: "Verified by", text: sentence(PersonName(who.String(dicom.VerifyingObserverName)), isoTime(who.String(dicom.VerificationDateTime)))})
	}
	r := &report{links: map[string]string{}}
	for _, evidence := range []dicom.Tag{dicom.CurrentRequestedProcedureEvidenceSequence, dicom.PertinentOtherEvidenceSequence} {
		r.evidence(dicom.ItemsOf(d, evidence), link)
	}
	r.children(d, 0)
	return head, meaning(d, dicom.ConceptNameCodeSequence), r.lines
}

// evidence notes where the instances are that the report refers to.
func (r *report) evidence(studies []*dicom.Dataset, link Link) {
	for _, study := range studies {
		for _, series := range dicom.ItemsOf(study, dicom.ReferencedSeriesSequence) {
			for _, sop := range dicom.ItemsOf(series, dicom.ReferencedSOPSequence) {
				uids := [3]string{study.String(dicom.StudyInstanceUID), series.String(dicom.SeriesInstanceUID), sop.String(dicom.ReferencedSOPInstanceUID)}
				if link != nil && dicom.UsableUID(uids[0]) && dicom.UsableUID(uids[1]) && dicom.UsableUID(uids[2]) {
					r.links[uids[2]] = link(uids[0], uids[1], uids[2])
				}
			}
		}
	}
}

func (r *report) children(d *dicom.Dataset, depth int) {
	for _, item := range dicom.ItemsOf(d, dicom.ContentSequence) {
		line := reportLine{depth: depth, name: meaning(item, dicom.ConceptNameCodeSequence), text: value(item)}
		if sop := dicom.ItemsOf(item, dicom.ReferencedSOPSequence); len(sop) > 0 {
			line.link = r.links[sop[0].String(dicom.ReferencedSOPInstanceUID)]
		}
		if line.name != "" || line.text != "" {
			r.lines = append(r.lines, line)
		}
		r.children(item, depth+1)
	}
}

// value is what a content item says, by its type (PS3.3 Table C.17.3-7); a container says nothing by itself.
func value(d *dicom.Dataset) string {
	switch kind := d.String(dicom.ValueType); kind {
	case "", "CONTAINER":
		if to := d.Strings(dicom.ReferencedContentItemIdentifier); len(to) > 0 {
			return "see item " + strings.Join(to, ".")
		}
		return ""
	case "TEXT":
		return d.String(dicom.TextValue)
	case "CODE":
		return meaning(d, dicom.ConceptCodeSequence)
	case "NUM":
		return measured(d)
	case "PNAME":
		return PersonName(d.String(dicom.PersonName))
	case "DATE":
		return Date(d.String(dicom.Date))
	case "TIME":
		return isoClock(d.String(dicom.Time))
	case "DATETIME":
		return isoTime(d.String(dicom.DateTime))
	case "UIDREF":
		return d.String(dicom.UID)
	case "SCOORD", "SCOORD3D":
		return strings.ToLower(d.String(dicom.GraphicType)) + " in an image"
	case "TCOORD":
		return strings.ToLower(d.String(dicom.TemporalRangeType)) + " in time"
	default: // COMPOSITE, IMAGE, WAVEFORM
		return strings.ToLower(kind) + reference(d)
	}
}

// reference names what an item refers to.
func reference(d *dicom.Dataset) string {
	list := dicom.ItemsOf(d, dicom.ReferencedSOPSequence)
	if len(list) == 0 {
		return ""
	}
	text := " " + list[0].String(dicom.ReferencedSOPInstanceUID)
	if frames := list[0].Strings(dicom.ReferencedFrameNumber); len(frames) > 0 {
		text += ", frame " + strings.Join(frames, ", ")
	}
	return text
}

// meaning is a code in words, or the code itself for want of them.
func meaning(d *dicom.Dataset, tag dicom.Tag) string {
	for _, code := range dicom.ItemsOf(d, tag) {
		for _, word := range []dicom.Tag{dicom.CodeMeaning, dicom.CodeValue, dicom.LongCodeValue, dicom.URNCodeValue} {
			if s := code.String(word); s != "" {
				return s
			}
		}
	}
	return ""
}

// measured is a number with its unit, or why there is none.
func measured(d *dicom.Dataset) string {
	list := dicom.ItemsOf(d, dicom.MeasuredValueSequence)
	if len(list) == 0 {
		return meaning(d, dicom.NumericValueQualifierCodeSequence)
	}
	text := list[0].String(dicom.NumericValue)
	for _, unit := range dicom.ItemsOf(list[0], dicom.MeasurementUnitsCodeSequence) {
		if symbol := unit.String(dicom.CodeValue); symbol != "1" { // UCUM's unit of what has none
			text += " " + symbol
		}
	}
	return text
}

// PersonName writes a PN as it is spoken (PS3.5 §6.2.1): prefix, given and middle names, family name, suffix; of its groups the first that says something.
func PersonName(s string) string {
	for group := range strings.SplitSeq(s, "=") {
		part := append(strings.Split(group, "^"), "", "", "", "")
		if name := strings.Join(strings.Fields(strings.Join([]string{part[3], part[1], part[2], part[0], part[4]}, " ")), " "); name != "" {
			return name
		}
	}
	return ""
}

// Date, isoClock and isoTime write DA, TM and DT as people read them; what is none stays as it is.
func Date(s string) string {
	if len(s) != 8 {
		return s
	}
	return s[:4] + "-" + s[4:6] + "-" + s[6:]
}

func isoClock(s string) string {
	if len(s) < 4 {
		return s
	}
	out := s[:2] + ":" + s[2:4]
	if len(s) >= 6 {
		out += ":" + s[4:6]
	}
	return out
}

func isoTime(s string) string {
	if len(s) < 12 {
		return Date(s)
	}
	return Date(s[:8]) + " " + isoClock(s[8:min(len(s), 14)])
}

// sentence joins what is not empty.
func sentence(parts ...string) string {
	var said []string
	for _, s := range parts {
		if s != "" {
			said = append(said, s)
		}
	}
	return strings.Join(said, ", ")
}

// HTML is a report as a page of lists, without styles and scripts.
func HTML(d *dicom.Dataset, link Link) []byte {
	head, title, content := readReport(d, link)
	var b strings.Builder
	put := func(parts ...string) {
		for _, s := range parts {
			b.WriteString(s)
		}
	}
	title = escaped(title)
	put("<!DOCTYPE html>\n<html><head><meta charset=\"utf-8\"><title>", title, "</title></head>\n<body><h1>", title, "</h1>\n<p>")
	for _, line := range head {
		put("<b>", line.name, ":</b> ", escaped(line.text), "<br>\n")
	}
	put("</p>\n")
	open := 0 // lists
	for _, line := range content {
		for ; open > line.depth+1; open-- {
			put("</li></ul>\n")
		}
		if open == line.depth+1 {
			put("</li>\n<li>")
		}
		for ; open < line.depth+1; open++ {
			put("<ul><li>")
		}
		text := escaped(line.text)
		if line.link != "" {
			text = `<a href="` + html.EscapeString(line.link) + `">` + text + "</a>"
		}
		if line.name != "" {
			put("<b>", escaped(line.name), "</b> ")
		}
		put(text)
	}
	put(strings.Repeat("</li></ul>\n", open), "</body></html>\n")
	return []byte(b.String())
}

// escaped makes text fit for a page: nothing in it is markup, and its lines are kept.
func escaped(s string) string { return strings.ReplaceAll(html.EscapeString(Legible(s)), "\n", "<br>") }

// Legible drops control characters and writes line ends in one way.
func Legible(s string) string {
	s = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(s)
	return strings.Map(func(c rune) rune {
		if unicode.IsControl(c) && c != '\n' && c != '\t' {
			return -1
		}
		return c
	}, s)
}

// Text is a report as plain text, items under others moved in.
func Text(d *dicom.Dataset) []byte {
	head, title, content := readReport(d, nil)
	var b strings.Builder
	b.WriteString(Legible(title) + "\n\n")
	for _, line := range head {
		b.WriteString(line.name + ": " + Legible(line.text) + "\n")
	}
	b.WriteString("\n")
	for _, line := range content {
		margin := strings.Repeat("  ", min(line.depth, depthMax))
		text := Legible(line.text)
		if line.name != "" && text != "" {
			text = ": " + text
		}
		b.WriteString(margin + strings.ReplaceAll(Legible(line.name)+text, "\n", "\n"+margin) + "\n")
	}
	return []byte(b.String())
}
