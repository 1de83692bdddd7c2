package dicomweb

import (
	"context"
	"iter"
	"net/http"
	"net/http/httptest"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
)

// servedNow is an archive that lists one instance, whatever is selected.
type servedNow struct {
	archive
	in  *retrieve.Instance
	err error // of every header
}

func (s servedNow) Instances(context.Context, dicomsvc.Principal, query.Selection) iter.Seq2[*retrieve.Instance, error] {
	return func(yield func(*retrieve.Instance, error) bool) { yield(s.in, nil) }
}

func (s servedNow) Headers(context.Context, dicomsvc.Principal, query.Selection) iter.Seq2[*retrieve.Described, error] {
	return func(yield func(*retrieve.Described, error) bool) { yield(nil, s.err) }
}

func TestAFailedChoiceIsListedAgainUnlessThatRepeatsAFetch(t *testing.T) {
	for err, again := range map[error]bool{status.ErrUnavailable: true, query.ErrIncomplete: false} {
		r := &request{Request: httptest.NewRequestWithContext(t.Context(), "GET", "/", nil)}
		for range r.candidates(servedNow{err: err}, query.Selection{}) {
		}
		if r.uncounted != again {
			t.Errorf("after %q: got %t, want %t", err, r.uncounted, again)
		}
	}
}

func TestAnImageThatChangedSinceItWasChosenDoesNotLeave(t *testing.T) {
	r := &request{Request: httptest.NewRequestWithContext(t.Context(), "GET", "/", nil)}
	chosen := &retrieve.Instance{SOPInstanceUID: "1.2", Digest: [32]byte{1}}
	if bad := r.countOnly(servedNow{in: chosen}, chosen); bad != nil {
		t.Errorf("the same image: got %+v", bad)
	}
	other := &retrieve.Instance{SOPInstanceUID: "1.2", Digest: [32]byte{2}}
	if bad := r.countOnly(servedNow{in: other}, chosen); bad == nil || bad.status != http.StatusServiceUnavailable {
		t.Errorf("another version: got %+v", bad)
	}
}
