package reports

import (
	"context"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// markSuperseded sets Report and Superseded in a list that is in the order of receipt.
func markSuperseded(list []Version) {
	parents, replaced := map[string]string{}, map[string]bool{}
	known, byORU := map[string]bool{}, map[string]bool{}
	for _, v := range list {
		known[v.document.Number] = true
		byORU[v.Procedure] = byORU[v.Procedure] || v.document.Number == ""
		if v.document.Replaces != "" {
			parents[v.document.Number], replaced[v.document.Replaces] = v.document.Replaces, true
		}
	}
	current, names := map[string]*Version{}, newNamer(list)
	for i := range list {
		v := &list[i]
		var name string
		// A parent that never came by MDM may have come by ORU.
		if root := rootOf(v.document.Number, parents); root != "" && (known[root] || !byORU[v.Procedure]) {
			name = "document " + root
		} else if v.Status == Appended {
			name = "addendum " + v.ID
		} else {
			name = names.of(*v, current)
		}
		before := current[name]
		if v.Report, v.Superseded = v.ID, false; before != nil {
			v.Report = before.Report
			if !wins(*v, *before, replaced) {
				v.Superseded = true
				continue
			}
			before.Superseded = true
		}
		current[name] = v
	}
}

// A namer tells which ORU versions belong to one report: as a rule, those with one procedure name.
type namer struct {
	// byOrder holds the procedures for which one message had several orders, such as left and right.
	// Otherwise the order number does not count, because some senders number each version anew.
	byOrder map[string]bool
	given   map[string]string
}

func newNamer(list []Version) namer {
	n, orders := namer{map[string]bool{}, map[string]string{}}, map[[2]string]string{}
	for _, v := range list {
		at := [2]string{v.message, v.Procedure}
		if order, seen := orders[at]; seen && order != v.request.Order {
			n.byOrder[v.Procedure] = true
		}
		orders[at] = v.request.Order
	}
	return n
}

// of returns the name of a version's report, given the current version of each earlier report.
func (n namer) of(v Version, current map[string]*Version) string {
	name := "procedure " + v.Procedure + `\` + v.filedIn + `\` + v.further
	if n.byOrder[v.Procedure] {
		name += `\` + v.request.Order
	}
	if n.given[name] == "" {
		var revised []string
		for other, earlier := range current {
			if revises(v, *earlier) {
				revised = append(revised, other)
			}
		}
		if n.given[name] = name; len(revised) == 1 {
			n.given[name] = revised[0]
		}
	}
	return n.given[name]
}

// revises reports whether a version continues a report that has another procedure name, or that
// was filed in another study.
func revises(v, earlier Version) bool {
	if earlier.document.Number != "" || earlier.Status == Appended || v.message == earlier.message || v.filedIn != "" && v.filedIn != earlier.filedIn {
		return false
	}
	if earlier.filedIn != v.filedIn && v.Procedure == earlier.Procedure && (v.Status == Corrected || v.Status == Cancelled) {
		return true // a report that moved with its images gets the order number of its new study
	}
	if v.further != earlier.further {
		return false
	}
	sameCode := v.request.Code != "" && v.request.Code == earlier.request.Code
	return (v.Status == Corrected || v.Status == Cancelled || v.Status == Final && earlier.Status == Preliminary) &&
		v.request.Order == earlier.request.Order && (sameCode || v.Procedure == "" || v.Procedure == earlier.Procedure)
}

// wins is replaces, except that a document always yields to its replacement, whichever came first.
func wins(later, earlier Version, replaced map[string]bool) bool {
	switch a, b := later.document, earlier.document; {
	case a.Number == b.Number:
	case replaced[b.Number] && (!replaced[a.Number] || a.Replaces == b.Number):
		return true
	case replaced[a.Number]:
		return false
	}
	return replaces(later, earlier)
}

// rootOf follows replacements back to the first document. In a cycle, it is the least number.
func rootOf(number string, parents map[string]string) string {
	var path []string
	for ; parents[number] != ""; number = parents[number] {
		if i := slices.Index(path, number); i >= 0 {
			return slices.Min(path[i:])
		}
		path = append(path, number)
	}
	return number
}

// replaces reports whether a version replaces one of its report that came before it. Messages come
// late or twice, so the time of issue decides unless the states show the order.
func replaces(later, earlier Version) bool {
	isDocument := earlier.document.Number != ""
	switch {
	case isDocument && earlier.Status == Cancelled && later.document.Number == earlier.document.Number:
		return later.Issued.After(earlier.Issued)
	case later.Status == Preliminary && earlier.Status.isSigned():
		return false
	case later.Status.isSigned() && earlier.Status == Preliminary, later.Status == Cancelled && (isDocument || earlier.Status != Final),
		!isDocument && later.Status == Corrected && earlier.Status == Final, later.Issued.IsZero():
		return true
	case !isDocument && later.Status == Final && earlier.Status == Corrected:
		return later.Issued.After(earlier.Issued)
	}
	return !later.Issued.Before(earlier.Issued)
}

func (s Status) isSigned() bool { return s == Final || s == Corrected || s == Appended }

// predecessorOf returns the version that v replaces, or nil.
func predecessorOf(v Version, earlier []Version) *Version {
	markSuperseded(earlier)
	after := append(slices.Clone(earlier), v)
	markSuperseded(after)
	for i := range earlier {
		if after[i].Superseded && !earlier[i].Superseded {
			return &earlier[i]
		}
	}
	return nil
}

// MayHold reports whether a series with this UID and SOP class can be that of a report from HL7.
func MayHold(series, class string) bool {
	return strings.HasPrefix(series, "2.25.") && slices.Contains([]string{basicTextSR, encapsulatedPDF, encapsulatedCDA}, class)
}

// IsReport reports whether the attributes of a series or an instance are those of a report.
func IsReport(set *dicom.Dataset) bool { return statusOf(set) != "" }

// Replaced maps each series of a study's replaced reports to that of the current version.
func Replaced(ctx context.Context, s Searcher, who catalog.Principal, study string) (map[string]string, error) {
	versions, err := listAs(ctx, s, who, study)
	current, replaced := map[string]Object{}, map[string]string{}
	for _, v := range versions {
		if !v.Superseded {
			current[v.Report], _ = v.first()
		}
	}
	for _, v := range versions {
		for _, series := range v.Series() {
			if v.Superseded {
				replaced[series] = current[v.Report].SeriesInstanceUID
			}
		}
	}
	return replaced, err
}

// MarkReplaced returns a copy of a report's attributes that says that it is replaced, and names the
// current series.
func MarkReplaced(set *dicom.Dataset, study, current string) *dicom.Dataset {
	set = set.Clone()
	transform.MarkReplaced(set)
	related := dicom.ItemWith(dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, current)
	dicom.SetItems(related, dicom.PurposeOfReferenceCodeSequence, code("current", statusScheme, "Current version"))
	dicom.SetItems(set, dicom.RelatedSeriesSequence, related)
	return set
}
