package verdict

import (
	"net/http"
	"slices"
	"strconv"
	"time"
)

// The fields of an HTTP header that carry a Verdict.
const (
	CodeField    = "Osteon-Warning" // one for each code
	MissingField = "Osteon-Missing" // Verdict.Missing
	behindField  = "Osteon-Behind"  // Verdict.Behind, in seconds
)

// Mark adds v to the header of an HTTP answer. It returns the reasons that the header did not have.
func (v Verdict) Mark(h http.Header) (added []Reason) {
	for _, r := range v.Reasons() {
		if !slices.Contains(h.Values(CodeField), r.Code) {
			h.Add(CodeField, r.Code)
			added = append(added, r)
		}
	}
	if v.Missing > 0 {
		h.Set(MissingField, strconv.Itoa(v.Missing))
	}
	if v.Behind > 0 {
		h.Set(behindField, strconv.Itoa(int(v.Behind.Seconds())))
	}
	return added
}

// OfHeader returns the Verdict that Mark has put into a header. LeftOut is at most 1.
func OfHeader(h http.Header) (v Verdict) {
	count := func(field string) int {
		n, _ := strconv.Atoi(h.Get(field)) // the code alone counts as 1
		return max(n, 1)
	}
	for _, code := range h.Values(CodeField) {
		switch code {
		case CodeInDoubt:
			v.InDoubt = true
		case CodeMissing:
			v.Missing = count(MissingField)
		case CodeUncopied:
			v.Uncopied = true
		case CodeResent:
			v.Resent = true
		case CodeLeftOut:
			v.LeftOut = 1
		case CodeFailed:
			v.Failed = true
		case CodeUnread:
			v.Unread = true
		case CodeStale:
			v.Behind = time.Duration(count(behindField)) * time.Second
		}
	}
	return v
}
