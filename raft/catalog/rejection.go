package catalog

import (
	"slices"
	"time"
)

// Reason is why instances were rejected: the document title of a rejection note (IHE RAD, Imaging Object Change
// Management; codes of DCM, PS3.16 CID 7011).
type Reason uint8

// The reasons of rejections. Their numbers are in rows and log entries.
const (
	RejectedForQuality  Reason = iota + 1 // Rejected for Quality Reasons
	RejectedForSafety                     // Rejected for Patient Safety Reasons
	RejectedForWorklist                   // Incorrect Modality Worklist Entry
	RejectedAsExpired                     // Data Retention Policy Expired
)

// Resend tells what becomes of a rejected instance that is sent again.
type Resend uint8

// What may become of it.
const (
	ResendHidden   Resend = iota // taken with a warning; it stays out of sight
	ResendRefused                // refused, so that the sender learns of it
	ResendRestores               // taken as if it were new: it is shown again
)

// RejectionRule is what a rejection for one reason means. Everything about it is here: queries, counts, retrieval,
// Storage Commitment and the answer to a sender follow this table and nothing else.
type RejectionRule struct {
	Reason  Reason
	Code    string // Code Value (0008,0100), Coding Scheme Designator DCM
	Meaning string // Code Meaning (0008,0104)
	// QualityView: AEs and tokens with the quality view go on seeing instances and note. Nobody else sees them.
	QualityView bool
	// Commits: Storage Commitment of the instance still succeeds. Without it, it fails as for an instance that is not there.
	Commits bool
	Resend  Resend
}

// rejectionRules has a rule for every reason. A rejection ends when its note is rejected itself, or with Restore; an
// instance that several notes reject is as visible as the strictest of them lets it be.
var rejectionRules = [...]RejectionRule{
	{RejectedForQuality, "113001", "Rejected for Quality Reasons", true, true, ResendHidden},
	{RejectedForSafety, "113037", "Rejected for Patient Safety Reasons", false, false, ResendRefused},
	{RejectedForWorklist, "113038", "Incorrect Modality Worklist Entry", false, false, ResendRefused},
	{RejectedAsExpired, "113039", "Data Retention Policy Expired", false, false, ResendRestores},
}

// RejectionRules returns the rules in the order of their reasons.
func RejectionRules() []RejectionRule { return slices.Clone(rejectionRules[:]) }

// Rule returns what a rejection for the reason means; the zero value for a reason that there is not.
func (r Reason) Rule() RejectionRule {
	if r < 1 || int(r) > len(rejectionRules) {
		return RejectionRule{}
	}
	return rejectionRules[r-1]
}

// String returns the meaning of the reason's code, "" for none.
func (r Reason) String() string { return r.Rule().Meaning }

// ReasonOf returns the reason whose Code Value of DCM is code, 0 when it rejects nothing.
func ReasonOf(code string) Reason {
	for _, rule := range rejectionRules {
		if rule.Code == code {
			return rule.Reason
		}
	}
	return 0
}

// sight is who sees an instance.
type sight uint8

const (
	seenByAll     sight = iota
	seenByQuality       // only with the quality view
	seenByNone
)

// cause is one note, or one decision of an admin, that rejects an instance.
type cause struct {
	note   string // SOP Instance UID of the note, "" without one
	reason Reason
	at     time.Time // ring time
	double bool      // see doubleBit
}

// causes is a row of tableRejection: why an instance is rejected, in the order in which that was applied.
//
//	version u8 | count | count x (note, reason u8, at)
type causes []cause

func (c causes) sight() sight {
	s := seenByAll
	for i := range c {
		if !c[i].reason.Rule().QualityView {
			return seenByNone
		}
		s = seenByQuality
	}
	return s
}

// reason returns the one that decides who sees the instance, 0 when it is not rejected.
func (c causes) reason() Reason {
	for i := range c {
		if !c[i].reason.Rule().QualityView {
			return c[i].reason
		}
	}
	if len(c) > 0 {
		return c[0].reason
	}
	return 0
}

// resend returns what becomes of the instance when it is sent again: the strictest of what the causes say.
func (c causes) resend() Resend {
	all := ResendRestores
	for i := range c {
		switch c[i].reason.Rule().Resend {
		case ResendRefused:
			return ResendRefused
		case ResendHidden:
			all = ResendHidden
		}
	}
	return all
}

func (c causes) encode() []byte {
	if len(c) == 0 {
		return nil
	}
	b := appendUint([]byte{rowVersion}, uint64(len(c)))
	for i := range c {
		b = appendTime(appendReason(appendString(b, c[i].note), c[i].reason, c[i].double), c[i].at)
	}
	return b
}

func decodeCauses(b []byte) (causes, error) {
	if b == nil {
		return nil, nil
	}
	d := &decoder{b: b}
	d.version(rowVersion)
	var c causes
	for n := d.count(maxCauses); n > 0 && !d.bad; n-- {
		note := d.string(maxUIDBytes)
		reason, double := decodeReason(d)
		c = append(c, cause{note: note, reason: reason, at: d.time(), double: double})
	}
	return c, rowError("rejection", d)
}

// noteRow is a row of tableNote: a part of what a rejection note names, so that it can be revoked.
//
//	version u8 | reason u8 | study of the note | study of the instances | at | count | UIDs...
type noteRow struct {
	reason    Reason
	noteStudy string
	study     string
	at        time.Time
	uids      []string
}

func (r *noteRow) encode() []byte {
	b := appendString(appendString([]byte{rowVersion, byte(r.reason)}, r.noteStudy), r.study)
	return appendUIDs(appendTime(b, r.at), r.uids)
}

func decodeNoteRow(b []byte) (*noteRow, error) {
	d := &decoder{b: b}
	d.version(rowVersion)
	r := &noteRow{reason: Reason(d.byte()), noteStudy: d.string(maxUIDBytes), study: d.string(maxUIDBytes)}
	r.at, r.uids = d.time(), decodeUIDs(d)
	return r, rowError("rejection note", d)
}

func appendUIDs(b []byte, uids []string) []byte {
	b = appendUint(b, uint64(len(uids)))
	for _, uid := range uids {
		b = appendString(b, uid)
	}
	return b
}

func decodeUIDs(d *decoder) (uids []string) {
	for n := d.count(MaxRemovalUIDs); n > 0 && !d.bad; n-- {
		uids = append(uids, d.string(maxUIDBytes))
	}
	return uids
}
