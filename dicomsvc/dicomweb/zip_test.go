package dicomweb

import (
	"context"
	"crypto/rand"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
)

// questionedLater is an archive in which a move question opens after the first listing.
type questionedLater struct {
	*fakeArchive
	listings atomic.Int32
}

func (a *questionedLater) Instances(ctx context.Context, p dicomsvc.Principal, sel query.Selection) iter.Seq2[*retrieve.Instance, error] {
	if a.listings.Add(1) > 1 && sel.Confirmed {
		return func(yield func(*retrieve.Instance, error) bool) { yield(nil, query.ErrUnconfirmedMove) }
	}
	return a.fakeArchive.Instances(ctx, p, sel)
}

func TestAMoveQuestionStopsAZIPThatWasPlanned(t *testing.T) {
	s := newService(t, nil)
	in := s.load(t, fileCT1)[0]
	server := httptest.NewServer(newServer(Config{Now: time.Now, Rand: rand.Reader}, &questionedLater{fakeArchive: s.archive}))
	defer server.Close()
	got, err := server.Client().Get(server.URL + "/dicom-web/studies/" + in.StudyInstanceUID + "?accept=application/zip")
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	if body, err := io.ReadAll(got.Body); got.StatusCode != http.StatusConflict || err != nil {
		t.Errorf("got %s with %d bytes, %v", got.Status, len(body), err)
	}
}
