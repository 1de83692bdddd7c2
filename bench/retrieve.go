package bench

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"sync"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

const studyRootGet = "1.2.840.10008.5.1.4.1.2.2.3"

// Wanted says what is retrieved, and how closely it is looked at.
type Wanted struct {
	// Series asks for one series at a time instead of whole studies.
	Series bool
	// Verify compares every data set with what was sent.
	Verify bool
}

func (w Wanted) String() string {
	if w.Series {
		return "series"
	}
	return "study"
}

// unit is a study, or a series of one, that is stored whole: instances that follow each other.
type unit struct {
	first, count  int
	study, series string // Study and Series Instance UID; no series: the whole study
}

// draw returns the unit of the n-th operation. Each of several turns has studies of its own, turn counted from 0.
func (w Wanted) draw(source *Source, stored, n, turn, turns int) unit {
	study := turn + turns*spread(n, max(source.studies(stored)/turns, 1))
	first, count := source.span(study, w.Series, n)
	if first >= stored { // of a study that is not whole
		first, count = source.span(study, w.Series, 0)
	}
	in := source.Instance(first)
	u := unit{first: first, count: min(count, stored-first), study: in.StudyInstanceUID}
	if w.Series {
		u.series = in.SeriesInstanceUID
	}
	return u
}

// keys are the identifier of a C-GET or C-MOVE for a unit.
func (u unit) keys() *dicom.Dataset {
	keys := new(dicom.Dataset)
	keys.SetStrings(dicom.QueryRetrieveLevel, "STUDY")
	keys.SetStrings(dicom.StudyInstanceUID, u.study)
	if u.series != "" {
		keys.SetStrings(dicom.QueryRetrieveLevel, "SERIES")
		keys.SetStrings(dicom.SeriesInstanceUID, u.series)
	}
	return keys
}

// Get retrieves studies or series by C-GET, drawn from the first stored instances of the source.
func Get(ctx context.Context, target Target, source *Source, stored int, wanted Wanted, load Load) (*Result, error) {
	kinds := source.kinds()
	if len(kinds) >= contextsMax {
		return nil, fmt.Errorf("C-GET needs a presentation context for each SOP class and transfer syntax, and an association has %d, not %d: retrieve by C-MOVE or WADO-RS", contextsMax, len(kinds)+1)
	}
	var roles []dul.Role
	for _, k := range kinds {
		if role := (dul.Role{SOPClass: k.class, SCP: true}); !slices.Contains(roles, role) {
			roles = append(roles, role)
		}
	}
	lines := target.lines(load.Workers, append(contexts(kinds), dul.ProposedContext{ID: byte(2*len(kinds) + 1), AbstractSyntax: studyRootGet,
		TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian, dicom.ImplicitVRLittleEndian}}), roles...)
	defer releaseAll(ctx, lines)
	return run(ctx, target, fmt.Sprintf("C-GET %s %s", wanted, source.Profile.Name), load, func(ctx context.Context, worker, n int) (done, error) {
		client, err := lines[worker].open(ctx)
		if err != nil {
			return done{}, err
		}
		u := wanted.draw(source, stored, n, 0, 1)
		got := &received{source: source, verify: wanted.Verify, unit: u}
		response, err := client.Get(ctx, dimse.QueryArgs{SOPClass: studyRootGet, Identifier: u.keys()}, func(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
			return got.answer(r)
		}, nil)
		if err == nil && response.Status != dimse.StatusSuccess {
			err = source.refusal("C-GET", response.Status, response.ErrorComment)
		}
		if err != nil {
			lines[worker].close()
			return done{}, errors.Join(err, got.err)
		}
		return got.result()
	})
}

// GetWeb is Get by WADO-RS (PS3.18 §10.4), the instances as they are stored.
func GetWeb(ctx context.Context, target Target, source *Source, stored int, wanted Wanted, load Load) (*Result, error) {
	client := target.client(load.Workers)
	defer client.CloseIdleConnections()
	return run(ctx, target, fmt.Sprintf("WADO-RS %s %s", wanted, source.Profile.Name), load, func(ctx context.Context, _, n int) (done, error) {
		u := wanted.draw(source, stored, n, 0, 1)
		path := "/studies/" + u.study
		if u.series != "" {
			path += "/series/" + u.series
		}
		response, err := target.get(ctx, client, path, `multipart/related; type="application/dicom"; transfer-syntax=*`)
		if err != nil {
			return done{}, err
		}
		defer response.Body.Close()
		got := &received{source: source, verify: wanted.Verify, unit: u}
		err = eachPart(response, func(part io.Reader) error {
			meta, _, body, err := dicom.ReadPart10(part)
			if err != nil {
				return err
			}
			return got.take(meta.String(dicom.MediaStorageSOPInstanceUID), body)
		})
		if err != nil {
			return done{}, err
		}
		return got.result()
	})
}

// get asks for what lies under a path of the DICOMweb services; the caller closes the body of the answer, which is 200.
func (t Target) get(ctx context.Context, client *http.Client, path, accept string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, t.Web+path, nil)
	if err != nil {
		return nil, err
	}
	t.authorize(request)
	request.Header.Set("Accept", accept)
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		response.Body.Close()
		return nil, fmt.Errorf("GET answered %s", response.Status)
	}
	return response, nil
}

// eachPart reads the parts of a multipart answer.
func eachPart(response *http.Response, take func(io.Reader) error) error {
	_, params, err := mime.ParseMediaType(response.Header.Get("Content-Type"))
	if err != nil {
		return fmt.Errorf("read Content-Type: %w", err)
	}
	if err := dicomweb.EachPart(response.Body, params["boundary"], take); err != nil {
		return err
	}
	_, err = pour(io.Discard, response.Body) // to its end, or the connection is not used again
	return err
}

// received counts, and compares, what came back of one unit. An archive may send it over several associations at once.
type received struct {
	unit
	source *Source
	verify bool

	mu    sync.Mutex
	moved done
	due   map[string]int // by UID, the numbers of what has not come yet; nil before the first came
	err   error
}

// answer takes an instance that the archive stores with us.
func (r *received) answer(request *dimse.StoreRequest) dimse.StoreResponse {
	if err := r.take(request.SOPInstance, request.Data); err != nil {
		return dimse.StoreResponse{Status: dimse.StatusCannotUnderstand}
	}
	return dimse.StoreResponse{}
}

func (r *received) take(uid string, data io.Reader) error {
	hash := sha256.New()
	w := io.Discard
	if r.verify {
		w = hash
	}
	n, err := pour(w, data)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.moved.instances++
	r.moved.bytes += n
	if err == nil && r.verify {
		err = r.expect(uid, hash.Sum(nil))
	}
	r.err = errors.Join(r.err, err)
	return err
}

// expect fails unless an instance is one that has not come yet, by its digest; mu is held.
func (r *received) expect(uid string, digest []byte) error {
	if r.due == nil {
		r.due = map[string]int{}
		for n := r.first; n < r.first+r.count; n++ {
			r.due[r.source.Instance(n).SOPInstanceUID] = n
		}
	}
	if n, ok := r.due[uid]; ok {
		delete(r.due, uid)
		if same, err := r.source.sent(n, [sha256.Size]byte(digest)); same || err != nil {
			return err
		}
	}
	return errors.New("an instance came back with other bytes than were sent, or twice")
}

// sent reports whether this release or an earlier one gives instance n that digest.
func (s *Source) sent(n int, digest [sha256.Size]byte) (bool, error) {
	want, err := s.digest(n)
	if want != digest && s.files == nil {
		want, err = s.legacy().digest(n)
	}
	return want == digest, err
}

// result is an error unless every instance of the unit came.
func (r *received) result() (done, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return done{}, r.err
	}
	if r.moved.instances != int64(r.count) {
		return done{}, fmt.Errorf("%d instances came back, want %d", r.moved.instances, r.count)
	}
	return r.moved, nil
}

// A View is what a viewer asks of one series or instance.
type View struct {
	Name, Accept string
	Path         func(in *Instance) string // under the root of the DICOMweb services
	// check reads an answer's body and returns its length; nil: whatever came is right.
	check func(in *Instance, response *http.Response) (int64, error)
	// image says that an instance without pixel data has no such view.
	image bool
}

// Views of WADO-RS by name.
var Views = []View{
	{"study-metadata", "application/dicom+json", func(in *Instance) string { return "/studies/" + in.StudyInstanceUID + "/metadata" }, checkMetadata, false},
	{"series-metadata", "application/dicom+json", func(in *Instance) string {
		return "/studies/" + in.StudyInstanceUID + "/series/" + in.SeriesInstanceUID + "/metadata"
	}, checkMetadata, false},
	{"frame", `multipart/related; type="application/octet-stream"; transfer-syntax=*`, func(in *Instance) string { return in.path() + "/frames/1" }, checkFrame, true},
	{"rendered", "image/jpeg", func(in *Instance) string { return in.path() + "/rendered" }, nil, true},
}

func (in *Instance) path() string {
	return "/studies/" + in.StudyInstanceUID + "/series/" + in.SeriesInstanceUID + "/instances/" + in.SOPInstanceUID
}

// checkMetadata wants the instance among those described.
func checkMetadata(in *Instance, response *http.Response) (int64, error) {
	body, err := io.ReadAll(response.Body)
	if err == nil && !bytes.Contains(body, []byte(`"`+in.SOPInstanceUID+`"`)) {
		err = errors.New("metadata do not describe an instance that was stored")
	}
	return int64(len(body)), err
}

// checkFrame compares the first frame with what was sent.
func checkFrame(in *Instance, response *http.Response) (size int64, err error) {
	got, want := sha256.New(), sha256.New()
	err = eachPart(response, func(part io.Reader) error {
		n, err := io.Copy(got, part)
		size += n
		return err
	})
	if err != nil {
		return size, err
	}
	if in.file != nil {
		if same, err := in.file.frame(want); err != nil || !same {
			return size, err
		}
	} else {
		frame := in.source.Profile.PixelBytes() / int64(max(in.source.Profile.Frames, 1))
		in.WriteTo(&window{to: want, skip: int64(len(in.head)), left: frame})
		if !bytes.Equal(got.Sum(nil), want.Sum(nil)) {
			want.Reset()
			older := in.source.legacy().Instance(int(in.number))
			older.WriteTo(&window{to: want, skip: int64(len(older.head)), left: frame})
		}
	}
	if !bytes.Equal(got.Sum(nil), want.Sum(nil)) {
		err = errors.New("a frame came back with other bytes than were sent")
	}
	return size, err
}

// window passes on left bytes behind the first skip.
type window struct {
	to         io.Writer
	skip, left int64
}

func (w *window) Write(p []byte) (int, error) {
	rest := p[min(w.skip, int64(len(p))):]
	w.skip -= int64(len(p) - len(rest))
	rest = rest[:min(w.left, int64(len(rest)))]
	w.left -= int64(len(rest))
	if _, err := w.to.Write(rest); err != nil {
		return 0, err
	}
	if w.left == 0 {
		return 0, io.ErrShortWrite // nothing more is wanted
	}
	return len(p), nil
}

// Look asks for views of instances drawn from the first stored ones. With verify it checks that they are the right ones: a frame by its
// bytes, metadata by the instance among them.
func Look(ctx context.Context, target Target, source *Source, stored int, v View, verify bool, load Load) (*Result, error) {
	client := target.client(load.Workers)
	defer client.CloseIdleConnections()
	return run(ctx, target, "WADO-RS "+v.Name, load, func(ctx context.Context, _, n int) (done, error) {
		in, err := drawn(source, stored, n, v.shows)
		if err != nil {
			return done{}, err
		}
		size, err := v.look(ctx, target, client, in, verify)
		return done{bytes: size}, err
	})
}

func (v View) shows(in *Instance) bool { return !v.image || in.file == nil || in.file.image }

// look asks for the view of one instance and returns the length of the answer.
func (v View) look(ctx context.Context, target Target, client *http.Client, in *Instance, verify bool) (size int64, err error) {
	response, err := target.get(ctx, client, v.Path(in), v.Accept)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if verify && v.check != nil {
		return v.check(in, response)
	}
	if size, err = pour(io.Discard, response.Body); err == nil && size == 0 {
		err = errors.New("GET answered nothing")
	}
	return size, err
}
