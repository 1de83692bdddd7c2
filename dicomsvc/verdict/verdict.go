// Package verdict says whether an answer is whole and current (design P16).
//
// The archive decides, and a door only translates. Every listing of package query hands its
// [Verdict] over as an error, before the first item. A door takes it out of the listing:
//
//	var v verdict.Verdict
//	for instance, err := range verdict.Into(&v, queries.Instances(ctx, p, sel)) {
//		...
//	}
//	if v.IsPart() {
//		...
//	}
//
// A door that forgets this gets the error, and so cannot pass off a part as the whole. A listing
// hands over a second Verdict if it learns more on its way. A whole and current answer has none.
package verdict

import (
	"fmt"
	"iter"
	"strings"
	"time"

	"osteon/dicomsvc/status"
)

// A Verdict says what an answer lacks, or may lack. The zero value means whole and current. As an
// error, it wraps status.ErrUnavailable. Its texts name no patient.
type Verdict struct {
	// InDoubt is set if nodes that did not answer in time may hold more images.
	InDoubt bool `json:"in_doubt,omitempty"`
	// Missing is how many announced images have not arrived, at least.
	Missing int `json:"missing,omitempty"`
	// Uncopied is set if the old archive of a migration did not send all images.
	Uncopied bool `json:"uncopied,omitempty"`
	// Resent is set if a later version or a rejection of an image waits for a curator.
	Resent bool `json:"resent,omitempty"`
	// LeftOut counts the studies that were left out because they may be another person's.
	LeftOut int `json:"left_out,omitempty"`
	// Failed is set if the ZIP of a batch lacks studies that have failed.
	Failed bool `json:"failed,omitempty"`
	// Unread is set if matches lack attributes that were asked for. That makes no part.
	Unread bool `json:"unread,omitempty"`
	// Behind is for how long the node may have missed the ring's changes, if that is long enough to
	// say so. That makes no part, because an island must go on serving finished studies.
	Behind time.Duration `json:"behind,omitempty"`
}

// IsPart reports whether the answer must not end as a success.
func (v Verdict) IsPart() bool {
	return v.InDoubt || v.Missing > 0 || v.Uncopied || v.Resent || v.LeftOut > 0 || v.Failed
}

// IsPlain reports whether there is nothing to say about the answer.
func (v Verdict) IsPlain() bool { return v == Verdict{} }

// Add makes v say all that other says. Of two counts it keeps the larger, because both may be about
// the same study.
func (v *Verdict) Add(other Verdict) {
	*v = Verdict{
		InDoubt: v.InDoubt || other.InDoubt, Missing: max(v.Missing, other.Missing),
		Uncopied: v.Uncopied || other.Uncopied, Resent: v.Resent || other.Resent,
		LeftOut: max(v.LeftOut, other.LeftOut), Unread: v.Unread || other.Unread,
		Failed: v.Failed || other.Failed, Behind: max(v.Behind, other.Behind),
	}
}

// Clients branch on these codes, so a code never changes.
const (
	CodeInDoubt  = "node-unheard"
	CodeMissing  = "images-missing"
	CodeUncopied = "incomplete"
	CodeResent   = "newer-version-waits"
	CodeLeftOut  = "study-left-out"
	CodeFailed   = "studies-failed"
	CodeUnread   = "attributes-left-out"
	CodeStale    = "stale"
)

// A Reason is one finding of a Verdict.
type Reason struct {
	Code string
	// Text is for a person. Brief says the same within the 64 characters of a DICOM Error Comment.
	Text, Brief string
}

// Reasons returns the findings, with those that make a part first.
func (v Verdict) Reasons() (reasons []Reason) {
	add := func(applies bool, code, brief, text string) {
		if applies {
			reasons = append(reasons, Reason{code, text, brief})
		}
	}
	add(v.InDoubt, CodeInDoubt, "incomplete: nodes that may hold more images do not answer",
		"The study may be incomplete: nodes that may hold its newest images do not answer. Try again later.")
	add(v.Missing > 0, CodeMissing, fmt.Sprintf("incomplete: %d announced images did not arrive", v.Missing),
		fmt.Sprintf("The study is incomplete: %d of its announced images did not arrive.", v.Missing))
	add(v.Uncopied, CodeUncopied, "incomplete: the old archive did not send the whole study",
		"The study is incomplete: the old archive did not send all of its instances.")
	add(v.Resent, CodeResent, "a later version or a rejection of an image waits for a curator",
		"A device has changed or rejected images of this study. You get the earlier version until a curator decides.")
	add(v.LeftOut > 0, CodeLeftOut, "left out a study that may be another person's; ask a curator",
		"A study was left out, because it may be another person's. Ask a curator.")
	add(v.Failed, CodeFailed, "incomplete: studies of the batch have failed", "Studies of the batch have failed. The batch says why.")
	add(v.Unread, CodeUnread, "some attributes were left out; ask for one study at a time",
		"Some attributes that were asked for are left out, because their headers were not read. Ask for one study at a time.")
	seconds := int(v.Behind.Seconds())
	add(v.Behind > 0, CodeStale, fmt.Sprintf("may be incomplete: this node is %d s behind the others", seconds),
		fmt.Sprintf("This node has been behind the rest of the archive for %d seconds or more. Results may lack recent changes at other nodes.", seconds))
	return reasons
}

// Error returns the texts of all reasons.
func (v Verdict) Error() string {
	var texts []string
	for _, r := range v.Reasons() {
		texts = append(texts, r.Text)
	}
	return strings.Join(texts, " ")
}

// Unwrap lets a door that has not taken the Verdict refuse the request.
func (v Verdict) Unwrap() error { return status.ErrUnavailable }

// Into returns a listing without its verdicts, which it adds to v. The first has arrived there
// before the first item does.
func Into[T any](v *Verdict, listing iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for item, err := range listing {
			if other, is := err.(Verdict); is { // one that is wrapped has ended the listing
				v.Add(other)
			} else if !yield(item, err) {
				return
			}
		}
	}
}

// Is reports whether an error of a listing is a Verdict, so that the listing goes on.
func Is(err error) bool {
	_, is := err.(Verdict)
	return is
}

// Aside returns a listing without its verdicts, for a lookup whose items do not become an answer.
func Aside[T any](listing iter.Seq2[T, error]) iter.Seq2[T, error] {
	return Into(new(Verdict), listing)
}

// Hand yields v as an error unless it is plain. It reports whether the listing goes on.
func Hand[T any](v Verdict, yield func(T, error) bool) bool {
	var none T
	return v.IsPlain() || yield(none, v)
}
