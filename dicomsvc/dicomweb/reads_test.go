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
)

// servedNow is an archive that lists one instance, whatever is selected.
type servedNow struct {
	archive
	in *retrieve.Instance
}

func (s servedNow) Instances(context.Context, dicomsvc.Principal, query.Selection) iter.Seq2[*retrieve.Instance, error] {
	return func(yield func(*retrieve.Instance, error) bool) { yield(s.in, nil) }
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
