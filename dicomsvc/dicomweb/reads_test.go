package dicomweb

import (
	"context"
	"errors"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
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
	return func(yield func(*retrieve.Described, error) bool) {
		_ = yield(nil, s.err) && yield(nil, status.ErrUnavailable)
	}
}

func TestAFailedChoiceIsListedAgainUnlessThatRepeatsAFetch(t *testing.T) {
	for err, again := range map[error]bool{status.ErrUnavailable: true, verdict.Verdict{Uncopied: true}: false} {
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

// numbered is an archive of instances that are told apart by the first byte of their digests.
type numbered struct {
	archive
	headers, instances []byte
	counted            []byte
}

func instanceNumbered(n byte) *retrieve.Instance { return &retrieve.Instance{Digest: [32]byte{n}} }

func (l *numbered) Instances(_ context.Context, _ dicomsvc.Principal, sel query.Selection) iter.Seq2[*retrieve.Instance, error] {
	return func(yield func(*retrieve.Instance, error) bool) {
		for _, n := range l.instances {
			if in := instanceNumbered(n); sel.Filter(in) {
				if l.counted = append(l.counted, n); !yield(in, nil) {
					return
				}
			}
		}
	}
}

func (l *numbered) Headers(context.Context, dicomsvc.Principal, query.Selection) iter.Seq2[*retrieve.Described, error] {
	return func(yield func(*retrieve.Described, error) bool) {
		for _, n := range l.headers {
			if !yield(&retrieve.Described{Instance: instanceNumbered(n)}, nil) {
				return
			}
		}
	}
}

func TestAStudyThatChangesDuringAnAnswerCountsWhatLeft(t *testing.T) {
	chosen := revisions{{2}: true, {4}: true, {6}: true}
	for name, c := range map[string]struct {
		headers, instances, want []byte
		err                      error
	}{
		"new instances":                    {[]byte{1, 2, 4, 5, 6}, []byte{2, 3, 4, 6, 7}, []byte{2, 4, 6}, nil},
		"a deletion before the listing":    {[]byte{2, 6}, []byte{2, 6}, []byte{2, 6}, errChosenChanged},
		"a deletion after a header's read": {[]byte{2, 4, 6}, []byte{2, 6}, []byte{2}, errChosenChanged},
	} {
		r := &request{Request: httptest.NewRequestWithContext(t.Context(), "GET", "/", nil)}
		from, parts := &numbered{headers: c.headers, instances: c.instances}, &partWriter{}
		var failed error
		for _, err := range r.countedHeaders(from, chosen, parts) {
			for frame := 0; frame < 2 && err == nil; frame++ {
				err = parts.part(io.Discard, mediaPNG, "", 0)
			}
			if failed = err; failed != nil {
				break
			}
		}
		if !errors.Is(failed, c.err) || !slices.Equal(from.counted, c.want) || parts.n != 2*len(c.want) {
			t.Errorf("%s: %d parts, counted %v, error %v; want %v and %v", name, parts.n, from.counted, failed, c.want, c.err)
		}
	}
}

func TestACopyOfAStudyThatHasJustChangedIsNotConfirmed(t *testing.T) {
	r := &request{Request: httptest.NewRequestWithContext(t.Context(), "GET", "/", nil)}
	r.Header.Set("If-None-Match", `"a"`)
	bad := r.countIfBodiless(&numbered{instances: []byte{1, 3}}, revisions{{1}: true, {2}: true}, `"a"`)
	if bad == nil || bad.status != http.StatusServiceUnavailable {
		t.Errorf("got %+v", bad)
	}
}
