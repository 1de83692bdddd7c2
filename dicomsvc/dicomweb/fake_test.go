package dicomweb

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
)

// fakeArchive holds objects in memory; its hooks put faults where a real archive has none to order.
type fakeArchive struct {
	remover // none: what is decided is tested with a real archive

	mu    sync.Mutex
	items []*fakeItem

	ready     error
	standing  verdict.Verdict
	put       func(n int) error // before the n-th object, from 0, is stored
	syncing   func(uid string)  // when an object has been read to its end
	lost      string            // UID of an instance that cannot be opened
	cut       int64             // WriteTo and Section of every object end here with ErrCorrupt; 0: never
	search    func(n int) error // before the n-th match
	deny      func(dicomsvc.Principal, access.Action) bool
	principal []dicomsvc.Principal // of every call
	puts      int
	changes   []dicomsvc.ChangeEntry // the feed
	forgotten uint64                 // of the feed, up to this number
	discard   bool                   // Put reads and forgets pixel data
}

type fakeItem struct {
	in      *retrieve.Instance
	data    []byte
	set     *dicom.Dataset
	frames  *dicom.FrameTable
	facts   dicom.Facts
	virtual int64 // length of a made up object, whose bytes are zeros
}

func (a *fakeArchive) Ready() error { return a.ready }

func (a *fakeArchive) Changes(ctx context.Context, _ dicomsvc.Principal, since uint64, limit int, wait time.Duration) ([]dicomsvc.ChangeEntry, uint64, error) {
	last, _ := a.LastChange(ctx, dicomsvc.Principal{})
	if since < a.forgotten {
		return nil, last, status.ErrGone
	}
	if wait > 0 && since >= last {
		<-ctx.Done()
		return nil, since, ctx.Err()
	}
	behind := slices.DeleteFunc(slices.Clone(a.changes), func(c dicomsvc.ChangeEntry) bool { return c.Number <= since })
	return behind[:min(limit, len(behind))], max(last, since), nil
}

func (a *fakeArchive) LastChange(context.Context, dicomsvc.Principal) (last uint64, err error) {
	for _, c := range a.changes {
		last = c.Number
	}
	return last, nil
}

// Caution is empty, because the fake has no quality control.
func (a *fakeArchive) Caution(context.Context, dicomsvc.Principal, access.Action, string, string) (query.Caution, error) {
	return query.Caution{}, nil
}

// Awaits is false, because the fake migrates nothing.
func (a *fakeArchive) Standing() verdict.Verdict { return a.standing }

func (a *fakeArchive) Awaits(context.Context, dicomsvc.Principal, query.Selection) bool { return false }

func (a *fakeArchive) Arrivals(context.Context, dicomsvc.Principal, query.Selection) iter.Seq2[query.Arrival, error] {
	panic("the fake awaits no study")
}

func (a *fakeArchive) Authorize(_ context.Context, p dicomsvc.Principal, act access.Action) error {
	if a.deny != nil && a.deny(p, act) {
		return fmt.Errorf("%s: %w", act, status.ErrDenied)
	}
	return nil
}

func (a *fakeArchive) saw(p dicomsvc.Principal) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.principal = append(a.principal, p)
}

func (a *fakeArchive) Put(ctx context.Context, req ingest.PutRequest) (ingest.PutResult, error) {
	a.saw(req.Principal)
	var result ingest.PutResult
	var data bytes.Buffer
	body := io.Reader(io.TeeReader(req.Body, &data))
	if a.discard {
		body = req.Body
	}
	scanner := dicom.NewScanner(body, req.TransferSyntaxUID, dicom.Limits{})
	header, err := scanner.Header()
	if err != nil {
		return result, fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	facts, err := dicom.ExtractFacts(header)
	if err != nil {
		return result, fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	result = ingest.PutResult{
		SOPClassUID: facts.SOPClassUID, SOPInstanceUID: facts.SOPInstanceUID,
		StudyInstanceUID: facts.StudyInstanceUID, SeriesInstanceUID: facts.SeriesInstanceUID,
	}
	if req.StudyInstanceUID != "" && req.StudyInstanceUID != facts.StudyInstanceUID {
		return result, fmt.Errorf("%w: Study Instance UID differs", status.ErrMismatch)
	}
	if req.Identified != nil {
		req.Identified(facts.SOPClassUID, facts.SOPInstanceUID)
	}
	a.mu.Lock()
	n := a.puts
	a.puts++
	a.mu.Unlock()
	if a.put != nil {
		if err := a.put(n); err != nil {
			return result, err
		}
	}
	if err := scanner.Rest(); err != nil {
		return result, fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	if a.syncing != nil {
		a.syncing(facts.SOPInstanceUID)
	}
	result.Size, result.Digest = int64(data.Len()), sha256.Sum256(data.Bytes())
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, it := range a.items {
		if it.in.SOPInstanceUID == facts.SOPInstanceUID {
			result.Outcome = ingest.OutcomeFurtherVersion
			if it.in.Digest == result.Digest {
				result.Outcome = ingest.OutcomeIdentical
			}
			return result, nil
		}
	}
	a.items = append(a.items, &fakeItem{
		in: &retrieve.Instance{
			SOPInstanceUID: facts.SOPInstanceUID, SOPClassUID: facts.SOPClassUID,
			StudyInstanceUID: facts.StudyInstanceUID, SeriesInstanceUID: facts.SeriesInstanceUID,
			TransferSyntaxUID: req.TransferSyntaxUID, Size: result.Size, Digest: result.Digest, Frames: facts.Frames,
		},
		data: data.Bytes(), set: scanner.Dataset(), frames: scanner.Frames(), facts: facts,
	})
	return result, nil
}

func (a *fakeArchive) chosen(sel query.Selection) []*fakeItem {
	a.mu.Lock()
	defer a.mu.Unlock()
	in := func(list []string, s string) bool { return len(list) == 0 || slices.Contains(list, s) }
	var out []*fakeItem
	for _, it := range a.items {
		if in(sel.StudyInstanceUIDs, it.in.StudyInstanceUID) && in(sel.SeriesInstanceUIDs, it.in.SeriesInstanceUID) &&
			in(sel.SOPInstanceUIDs, it.in.SOPInstanceUID) {
			out = append(out, it)
		}
	}
	return out
}

func (a *fakeArchive) Instances(ctx context.Context, p dicomsvc.Principal, sel query.Selection) iter.Seq2[*retrieve.Instance, error] {
	a.saw(p)
	return func(yield func(*retrieve.Instance, error) bool) {
		for _, it := range a.chosen(sel) {
			if !yield(it.in, nil) {
				return
			}
		}
	}
}

func (a *fakeArchive) Headers(ctx context.Context, p dicomsvc.Principal, sel query.Selection) iter.Seq2[*retrieve.Described, error] {
	a.saw(p)
	return func(yield func(*retrieve.Described, error) bool) {
		for _, it := range a.chosen(sel) {
			if !yield(&retrieve.Described{Instance: it.in, Header: it.set}, nil) {
				return
			}
		}
	}
}

func (a *fakeArchive) item(in *retrieve.Instance) *fakeItem {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.items[slices.IndexFunc(a.items, func(it *fakeItem) bool { return it.in.SOPInstanceUID == in.SOPInstanceUID })]
}

func (a *fakeArchive) Frames(ctx context.Context, p dicomsvc.Principal, in *retrieve.Instance) (*dicom.FrameTable, error) {
	return a.item(in).frames, nil
}

func (a *fakeArchive) Open(ctx context.Context, p dicomsvc.Principal, in *retrieve.Instance) (object, error) {
	if in.SOPInstanceUID == a.lost {
		return nil, status.ErrUnavailable
	}
	return &fakeObject{item: a.item(in), cut: a.cut}, nil
}

type fakeObject struct {
	item *fakeItem
	cut  int64
}

func (o *fakeObject) Size() int64  { return max(int64(len(o.item.data)), o.item.virtual) }
func (o *fakeObject) Close() error { return nil }

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

type failing struct{}

func (failing) Read([]byte) (int, error) { return 0, status.ErrCorrupt }

func (o *fakeObject) limited(r io.Reader, n int64) io.Reader {
	if o.cut > 0 && n > o.cut {
		return io.MultiReader(io.LimitReader(r, o.cut), failing{})
	}
	return r
}

func (o *fakeObject) WriteTo(w io.Writer) (int64, error) {
	var src io.Reader = bytes.NewReader(o.item.data)
	if o.item.virtual > 0 {
		src = io.LimitReader(zeros{}, o.item.virtual)
	}
	return io.Copy(w, o.limited(src, o.Size()))
}

// Section is as strict as that of the archive: nothing can be read outside of the object.
func (o *fakeObject) Fetch() error { return nil }

func (o *fakeObject) Section(off, n int64) io.Reader {
	if off < 0 || n < 0 {
		return failing{}
	}
	if dicom.SyntaxOf(o.item.in.TransferSyntaxUID).Deflated {
		plain := inflate(o.item.data)
		return o.limited(io.NewSectionReader(bytes.NewReader(plain), off, n), n)
	}
	return o.limited(io.NewSectionReader(bytes.NewReader(o.item.data), off, n), n)
}

// Search knows no more of matching than these tests need: values are compared as they are, a star at the
// end matches anything behind it.
func (a *fakeArchive) Search(ctx context.Context, p dicomsvc.Principal, q *dicomsvc.Query) iter.Seq2[*dicomsvc.Match, error] {
	a.saw(p)
	return func(yield func(*dicomsvc.Match, error) bool) {
		seen := map[string]bool{}
		skip, n := q.Offset, 0
		items := a.chosen(query.Selection{})
		slices.SortStableFunc(items, func(x, y *fakeItem) int {
			return cmp.Compare(x.in.StudyInstanceUID+x.in.SeriesInstanceUID, y.in.StudyInstanceUID+y.in.SeriesInstanceUID)
		})
		for _, it := range items {
			m, id := it.match(q.Level)
			if seen[id] || !matchesAll(m.Attributes, q.Keys) {
				continue
			}
			seen[id] = true
			if q.Stats != nil {
				q.Stats.Matched++
			}
			if skip > 0 {
				skip--
				continue
			}
			if q.Limit > 0 && n == q.Limit {
				return
			}
			var err error
			if a.search != nil {
				err = a.search(n)
			}
			n++
			if !yield(m, err) || err != nil {
				return
			}
		}
	}
}

func matchesAll(d *dicom.Dataset, keys []dicomsvc.Key) bool {
	for _, k := range keys {
		if len(k.Item) > 0 {
			el := d.Get(k.Tag)
			if el == nil || !slices.ContainsFunc(el.Items, func(item *dicom.Dataset) bool { return matchesAll(item, k.Item) }) {
				return false
			}
			continue
		}
		if len(k.Values) > 0 && !slices.ContainsFunc(k.Values, func(v string) bool {
			front, star := bytes.CutSuffix([]byte(v), []byte("*"))
			have := d.String(k.Tag)
			return have == v || star && bytes.HasPrefix([]byte(have), front)
		}) {
			return false
		}
	}
	return true
}

func (it *fakeItem) match(level dicomsvc.Level) (*dicomsvc.Match, string) {
	d := &dicom.Dataset{}
	add := func(from *dicom.Dataset) {
		for _, el := range from.Clone().Elements {
			d.Set(el)
		}
	}
	add(it.facts.Patient)
	add(it.facts.Study)
	m := &dicomsvc.Match{Attributes: d, StudyInstanceUID: it.in.StudyInstanceUID}
	id := it.in.StudyInstanceUID
	if level >= dicomsvc.LevelSeries {
		add(it.facts.Series)
		m.SeriesInstanceUID = it.in.SeriesInstanceUID
		id = it.in.SeriesInstanceUID
	}
	if level >= dicomsvc.LevelImage {
		add(it.facts.Instance)
		m.SOPInstanceUID = it.in.SOPInstanceUID
		id = it.in.SOPInstanceUID
	}
	return m, id
}

// service is a Server over a fake archive, listening on loopback.
type service struct {
	*httptest.Server
	archive *fakeArchive
	root    string

	dial      sync.Once
	transport *http.Transport
}

func newService(t testing.TB, change func(*Config, *fakeArchive)) *service {
	t.Helper()
	cfg := Config{Now: time.Now, Rand: rand.Reader}
	a := &fakeArchive{}
	if change != nil {
		change(&cfg, a)
	}
	srv := httptest.NewServer(newServer(cfg, a))
	t.Cleanup(srv.Close)
	return &service{Server: srv, archive: a, root: srv.URL + "/dicom-web"}
}

// load puts fixtures into the fake archive without going through HTTP.
func (s *service) load(t testing.TB, names ...string) []*retrieve.Instance {
	t.Helper()
	var out []*retrieve.Instance
	for _, name := range names {
		_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(fixture(t, name)))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		res, err := s.archive.Put(t.Context(), ingest.PutRequest{TransferSyntaxUID: syntax, Body: body})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		out = append(out, s.archive.item(&retrieve.Instance{SOPInstanceUID: res.SOPInstanceUID}).in)
	}
	return out
}

// Issuers needs no catalog, because the instances of a fakeArchive are in no stored study.
func (a *fakeArchive) Issuers() *query.Issuers { return new(query.Issuers) }
