// Package share keeps the links that open studies without an account, and serves them.
//
// A link is BASE/share/ID/#SECRET. Browsers do not send the fragment, so no server or proxy logs the
// secret. The link's page posts the secret and the PIN, and gets a cookie that every node accepts.
// The catalog holds only hashes of the secret and of that cookie.
//
// Each request first catches up with the ring. A revocation therefore holds at every node once it
// is acknowledged, and a node that is cut off serves no link.
//
// Links also work in the other direction: see Uploads. The catalog holds an upload's record and key,
// and package pieces holds its bytes.
package share

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/big"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sync/semaphore"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/reports"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/share/handout"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// Config is what New needs. All fields are required.
type Config struct {
	Archive  *dicomsvc.Archive
	Catalog  *catalog.Catalog
	Projects *project.Service
	Now      func() time.Time
	Rand     io.Reader
	Log      *slog.Logger
}

// A Service creates, lists, revokes and opens links. It is safe for concurrent use.
type Service struct {
	cfg   Config
	guard *access.Guard
	ring  *cluster.View

	caches    atomic.Pointer[caches]
	filling   *semaphore.Weighted // of contents
	cachedMax int64               // the size of the largest object in contents
}

// New returns a Service.
func New(cfg Config) *Service {
	s := &Service{
		cfg: cfg, guard: cfg.Archive.Guard(), ring: cfg.Archive.Ring(), filling: semaphore.NewWeighted(fillingMax), cachedMax: cachedObjectMax,
	}
	cfg.Projects.AddUser(s.linkUsing)
	s.caches.Store(new(caches))
	query.RankWith(cfg.Archive.Queries(), reports.NewRanker())
	return s
}

// A Request asks for a link.
type Request struct {
	Studies []string `json:"studies"`
	// Valid is the life of the link, such as 12h or 7d. The default is 7d.
	Valid string `json:"valid,omitempty"`
	// PIN asks for a random PIN, which the recipient must enter.
	PIN bool `json:"pin,omitempty"`
	// Download allows whole DICOM files and the ZIP.
	Download bool `json:"download,omitempty"`
	// Profile names a de-identification profile. If it is empty, the studies are shown as they are.
	Profile string `json:"profile,omitempty"`
	// Note says whom the link is for. The recipient does not see it.
	Note string `json:"note,omitempty"`
	// Content is images, final, current or all. The default is final: the images and the current final reports.
	Content access.Content `json:"content,omitempty"`
}

// A State tells whether a link can be opened.
type State string

// The states of a link.
const (
	Active    State = "active"
	Expired   State = "expired"
	Revoked   State = "revoked"
	Locked    State = "locked"    // by wrong PINs
	Suspended State = "suspended" // for the reason in Link.SuspendedWhy
)

// A Link describes a link without its secret.
type Link struct {
	ID         string         `json:"id"`
	Studies    []string       `json:"studies"`
	Note       string         `json:"note"`
	Creator    string         `json:"creator"`
	Created    time.Time      `json:"created"`
	Expires    time.Time      `json:"expires"`
	State      State          `json:"state"`
	HasPIN     bool           `json:"has_pin"`
	Download   bool           `json:"download"`
	Profile    string         `json:"profile"`
	Content    access.Content `json:"content"`
	Opened     int            `json:"opened"`
	LastOpened time.Time      `json:"last_opened,omitzero"`
	// SuspendedWhy is set in the state Suspended.
	SuspendedWhy string `json:"suspended_why,omitempty"`
}

// A NewLink is a link with its URL and its PIN, which cannot be shown again.
type NewLink struct {
	Link
	URL string `json:"url"`
	PIN string `json:"pin,omitempty"`
	// QR is the QR code of the URL, as rows of 0 and 1.
	QR []string `json:"qr"`
	// Obstacle is set by the node, which knows its names and certificates.
	Obstacle Obstacle `json:"obstacle,omitempty"`
}

// An Obstacle is why people outside the hospital may be unable to open a link. Empty: none is known.
type Obstacle string

// The obstacles, the worst first.
const (
	ObstacleLoopback    Obstacle = "loopback"    // the address leads to the recipient's own machine
	ObstacleCertificate Obstacle = "certificate" // a node's name, with the ring's private certificate
	ObstacleInternal    Obstacle = "internal"    // a private name, or one that nobody chose for links
)

// A requestError is a fault in a request. It matches status.ErrMalformed without quoting it.
type requestError string

func (e requestError) Error() string { return string(e) }
func (requestError) Unwrap() error   { return status.ErrMalformed }

func badRequest(format string, args ...any) error { return requestError(fmt.Sprintf(format, args...)) }

var errEmergency = fmt.Errorf("%w: a link would outlast your emergency access; end that access first", status.ErrDenied)

// newRecord checks the life and the note, which all kinds of links have.
func newRecord(life, note string, now time.Time) (r *record, err error) {
	valid := ValidDefault
	if life != "" {
		if valid, err = parse.Duration(life); err != nil {
			return nil, badRequest("valid: %v", err)
		}
	}
	r = &record{Version: recordVersion, Note: parse.Trim(note), Created: now, Expires: now.Add(valid)}
	switch {
	case valid < time.Second || valid > ValidMax:
		return nil, badRequest("a link cannot be valid for %.40s; choose between 1s and 365d", life)
	case utf8.RuneCountInString(r.Note) > NoteMax || strings.ContainsFunc(r.Note, unicode.IsControl):
		return nil, badRequest("the note must be one line of at most %d characters", NoteMax)
	}
	return r, nil
}

// record checks the request, and returns its link without the secrets.
func (q Request) record(now time.Time) (r *record, err error) {
	if r, err = newRecord(q.Valid, q.Note, now); err != nil {
		return nil, err
	}
	r.HasPIN, r.Download, r.Profile = q.PIN, q.Download, parse.Trim(q.Profile)
	switch r.Content, err = q.Content.Clean(access.ContentFinal); {
	case err != nil:
		return nil, err
	case r.Profile == "" && q.Profile != "":
		return nil, badRequest("the profile's name is blank; name a profile, or leave it out to show the patient's identity")
	case len(q.Studies) == 0 || len(q.Studies) > StudiesMax:
		return nil, badRequest("a link cannot open %d studies; name between 1 and %d", len(q.Studies), StudiesMax)
	}
	for _, text := range q.Studies {
		uid, err := parse.UID(text)
		if err != nil {
			return nil, badRequest("%.70q is not a Study Instance UID; osteon study list shows the UIDs", text)
		}
		if !slices.Contains(r.Studies, uid) {
			r.Studies = append(r.Studies, uid)
		}
	}
	return r, nil
}

// Create stores a link. base is the URL at which recipients reach Path. The caller must be allowed
// to share and to retrieve each study. Errors: ErrDenied, ErrMalformed, ErrNotFound.
func (s *Service) Create(ctx context.Context, p catalog.Principal, base string, q Request) (made NewLink, err error) {
	call, err := s.guard.Begin(p, access.Share)
	call.Operation = "create link"
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return made, err
	}
	if call.Emergency != "" {
		return made, errEmergency
	}
	r, err := q.record(s.cfg.Now().UTC())
	if err == nil {
		err = access.RequireContent(s.cfg.Catalog, r.Content != "")
	}
	if err != nil {
		return made, err
	}
	r.Creator, r.CreatorKind, r.Mandate, r.Holders = p.Name, p.Kind, s.guard.Mandate(call.Who), map[string]catalog.Holder{}
	if r.Owner, err = s.ring.Records().Source(ctx).Owner(p); err != nil {
		return made, err
	}
	for _, uid := range r.Studies {
		if err := s.admit(ctx, &call, r, uid); err != nil {
			return made, err
		}
	}
	if r.Profile != "" {
		opened, err := s.cfg.Projects.Open(ctx, r.Profile)
		if err != nil {
			return made, err
		}
		r.Profile = opened.Profile.Name
	}
	secret, pin, err := r.draw(s.cfg.Rand)
	if err != nil {
		return made, fmt.Errorf("draw the link's secret: %w", err)
	}
	call.Object = linkName(r.id())
	made = NewLink{Link: s.describe(r, &usage{}), URL: strings.TrimSuffix(base, "/") + Path + r.id() + "/#" + secret, PIN: pin}
	if made.QR, err = handout.QR(made.URL); err == nil {
		err = s.ring.Records().Commit(ctx, call.Who, links.Put(r))
	}
	if err != nil {
		return NewLink{}, err
	}
	return made, nil
}

// admit names a study in the audit record, and notes its patient in the link.
// A study beyond the caller's limits is not found.
func (s *Service) admit(ctx context.Context, call *access.Call, r *record, uid string) (err error) {
	notFound := fmt.Errorf("%w: there is no study %s that you may share; osteon study list shows your studies", status.ErrNotFound, uid)
	if !s.guard.Permits(call.Who, access.Retrieve) {
		return fmt.Errorf("%w: you may share only studies that you may view", status.ErrDenied)
	}
	queries := s.cfg.Archive.Queries()
	q := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{studyKey(uid)}, Limit: 1}
	var found *catalog.Match
	for m, err := range verdict.Aside(queries.Search(access.Undisclosed(ctx), call.Who, q)) {
		if err != nil {
			return err
		}
		found = m
	}
	if found == nil {
		call.Show(ctx, uid, catalog.PatientKey{})
		return notFound
	}
	call.Show(ctx, uid, found.PatientKey)
	for _, act := range []access.Action{access.Share, access.Retrieve} {
		if covered, err := queries.Reach(call.Who, act).Covers(ctx, uid); !covered || err != nil {
			return cmp.Or(err, notFound)
		}
	}
	r.Holders[uid], err = s.holderOf(ctx, found)
	return err
}

func studyKey(uids ...string) catalog.Key {
	return catalog.Key{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: uids}
}

// draw gives the record its ID and its hashes.
func (r *record) draw(random io.Reader) (secret, pin string, err error) {
	b := make([]byte, idBytes+2*secretBytes)
	if _, err := io.ReadFull(random, b); err != nil {
		return "", "", err
	}
	r.stored.Key, secret, r.Salt = encode(b[:idBytes]), encode(b[idBytes:idBytes+secretBytes]), b[idBytes+secretBytes:]
	if r.HasPIN {
		n, err := rand.Int(random, big.NewInt(int64(math.Pow10(pinDigits))))
		if err != nil {
			return "", "", err
		}
		pin = fmt.Sprintf("%0*d", pinDigits, n)
	}
	r.SecretHash, r.PassHash = hash(secret), hash(r.pass(secret, pin))
	return secret, pin, nil
}

func (s *Service) describe(r *record, u *usage) Link {
	l := Link{
		ID: r.id(), Studies: r.Studies, Note: r.Note, Creator: r.Creator, Created: r.Created, Expires: r.Expires,
		State: r.state(s.cfg.Now()), HasPIN: r.HasPIN, Download: r.Download, Profile: r.Profile,
		Content: r.content(), Opened: u.Opened, LastOpened: u.LastOpened,
	}
	if l.State == Active && u.Wrong >= AttemptsMax {
		l.State = Locked
	}
	return l
}

// manages reports whether p may list and revoke a link: its creator and admins may.
func (s *Service) manages(ctx context.Context, p catalog.Principal, r *record) bool {
	source := s.ring.Records().Source(ctx)
	return s.guard.PermitsAll(p, access.Admin) || p.Kind == r.CreatorKind && p.Name == r.Creator && source.Is(p, r.owner)
}

// subjects returns the studies of a link with their patients, as far as those are still known.
func (s *Service) subjects(ctx context.Context, r *record) []access.Subject {
	list := make([]access.Subject, len(r.Studies))
	for i, uid := range r.Studies {
		list[i].Study = uid
		if study, err := s.cfg.Catalog.Study(ctx, uid); err == nil {
			list[i].Patient = study.PatientKey
		}
	}
	return list
}

// Revoke ends a link at every node. Revoking it again is no error. Errors: ErrDenied, ErrNotFound.
func (s *Service) Revoke(ctx context.Context, p catalog.Principal, id string) (l Link, err error) {
	call, err := s.guard.Begin(p, access.Share)
	call.Operation = "revoke link"
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return l, err
	}
	if err := s.ring.PrepareDecision(ctx, call.Who, ""); err != nil {
		return l, err
	}
	var r *record
	err = rec.Retry(func() (err error) {
		r, err = s.record(ctx, id)
		if errors.Is(err, catalog.ErrNotFound) || err == nil && !s.manages(ctx, call.Who, r) {
			return fmt.Errorf("%w: you have no link with that ID; osteon share list shows your links", status.ErrNotFound)
		}
		if err != nil {
			return err
		}
		if call.Object, call.Subjects = linkName(id), s.subjects(ctx, r); !r.Revoked.IsZero() {
			return nil
		}
		r.Revoked = s.cfg.Now().UTC()
		return s.ring.Records().Commit(ctx, call.Who, links.Put(r))
	})
	if err != nil {
		return l, err
	}
	u, err := s.usage(ctx, id)
	if err != nil {
		return l, err
	}
	return s.describe(r, u), nil
}

// IDOf returns the ID in a link's URL. It returns any other text in lower case.
func IDOf(text string) string {
	text, _, _ = strings.Cut(parse.Trim(text), "#")
	if at := strings.LastIndex(text, Path); at >= 0 {
		text, _, _ = strings.Cut(text[at+len(Path):], "/")
	}
	return strings.ToLower(text)
}
