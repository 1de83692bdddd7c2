package scp

import (
	"slices"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/query"
)

// agreement is what extended negotiation of a query/retrieve class came to (PS3.4 §C.5.1.1, §C.5.2.1, §C.5.3.1).
type agreement struct {
	relational bool
	timezone   bool
	extended   dicomsvc.Extended // but for the zone, which each identifier names
}

// findOptions are the fields of the negotiation of the FIND classes, in order (PS3.4 Table C.5-2), each with what agreeing to it
// means; nil: it is never agreed to. Those with work are for worklists, too, whose callers send the same fields (PS3.4 §K.5).
var findOptions = []struct {
	name  string
	agree func(a *agreement, names dicomsvc.NameMatching) bool
	work  bool
}{
	{"relational queries", func(a *agreement, _ dicomsvc.NameMatching) bool { a.relational = true; return true }, false},
	{"combined date and time matching", func(a *agreement, _ dicomsvc.NameMatching) bool { a.extended.DateTime = true; return true }, false},
	{"fuzzy matching of person names", func(a *agreement, names dicomsvc.NameMatching) bool { a.extended.Names = names; return names != 0 }, true},
	{"timezone query adjustment", func(a *agreement, _ dicomsvc.NameMatching) bool { a.timezone = true; return true }, true},
	{"enhanced multi-frame image conversion", nil, false},
	{"empty value matching", func(a *agreement, _ dicomsvc.NameMatching) bool { a.extended.Empty = true; return true }, true},
	{"multiple value matching", func(a *agreement, _ dicomsvc.NameMatching) bool { a.extended.Multiple = true; return true }, true},
}

// agree answers the fields that a caller sent: 1 for what it asks for and gets, else 0.
func agree(class string, asked []byte, names dicomsvc.NameMatching) (a agreement, answer []byte) {
	answer = make([]byte, len(asked))
	options := findOptions
	work := slices.Contains(worklists, class)
	switch m := models[class]; {
	case work || m.operation == dimse.CFindRQ:
	case m.top == dicomsvc.LevelImage: // nothing is above the instances (PS3.4 §Y.5.1.1)
		options = nil
	default: // of C-MOVE and C-GET the second field is the conversion of images
		options = options[:1]
	}
	for i := range min(len(asked), len(options)) {
		if asked[i] == 1 && options[i].agree != nil && (options[i].work || !work) && options[i].agree(&a, names) {
			answer[i] = 1
		}
	}
	return a, answer
}

// matching returns how the keys of an identifier are matched.
func (a agreement) matching(id *dicom.Dataset) (dicomsvc.Extended, error) {
	e := a.extended
	if !a.timezone || id.Get(dicom.TimezoneOffsetFromUTC) == nil {
		return e, nil
	}
	if e.Zone = id.String(dicom.TimezoneOffsetFromUTC); !query.ValidZone(e.Zone) {
		return e, mismatch(dicom.TimezoneOffsetFromUTC, "an offset like +0100 is needed")
	}
	return e, nil
}
