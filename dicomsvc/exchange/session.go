package exchange

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/internal/handover"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/peer/webclient"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// The results of Session.Read from an archive that can only C-MOVE.
var (
	ErrSame    = errors.New("the archive sent the instance again, and the ring has the same content")
	ErrDiffers = errors.New("the archive sent the instance again with other content; the ring has kept it as another version")
)

// A Session is one principal's work with one other archive. It is for one goroutine.
type Session struct {
	fetcher *Fetcher
	by      catalog.Principal
	ae      string
	web     *webclient.Client
}

// Connect returns a session with a registered AE. web is the AE's DICOMweb server. If it is nil,
// each call opens its own associations.
func (s *Fetcher) Connect(by catalog.Principal, ae string, web *webclient.Client) *Session {
	return &Session{fetcher: s, by: by, ae: ae, web: web}
}

// Close ends the session.
func (s *Session) Close(context.Context) {
	if s.web != nil {
		s.web.Close()
	}
}

func (s *Session) begin(what string) (access.Call, error) {
	c, err := s.fetcher.cfg.Guard.BeginForAll(s.by, access.Curate)
	c.Object, c.Outcome = s.ae, what+" "+s.ae
	return c, err
}

// open returns what answers queries, the ways in which the AE sends, and a function that ends the
// association.
func (s *Session) open(ctx context.Context) (finder remote.Finder, takes map[string]bool, done func(), err error) {
	if s.web != nil {
		return s.web, map[string]bool{FetchByWADO: true}, func() {}, nil
	}
	conn := s.fetcher.queryConn(s.ae)
	client, err := conn.Client(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	takes = map[string]bool{FetchByGet: client.Accepts(dimse.StudyRootGet, ""), FetchByMove: client.Accepts(dimse.StudyRootMove, "")}
	return conn, takes, func() { conn.Close(ctx) }, nil
}

// Studies calls each once for every study that matches keys; see remote.Studies. The audit record
// names the patients only if a person asked. The ring's own listings are shown to nobody.
func (s *Session) Studies(ctx context.Context, keys *dicom.Dataset, each func(*dicom.Dataset) error) (report remote.Report, err error) {
	c, err := s.begin("find at")
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return report, err
	}
	finder, _, done, err := s.open(ctx)
	if err != nil {
		return report, err
	}
	defer done()
	c.OnlyReads()
	report, err = remote.Studies(ctx, finder, keys, func(study *dicom.Dataset) error {
		if wanted, err := searched(keys, study); !wanted {
			return err
		}
		if c.Instances++; s.by.Kind != catalog.PrincipalSystem {
			c.ShowSet(ctx, study)
		}
		return each(study)
	})
	return report, listingError(err)
}

// describe lists the instances of a study. If asked, it also gets the dossier of a source that is a ring.
func (s *Session) describe(ctx context.Context, finder remote.Finder, study string, withDossier bool) (contents remote.Contents, c handover.Copy, err error) {
	c = handover.Copy{Source: s.ae, Study: study}
	if study != handover.WholeRing {
		contents, err = remote.ContentsOf(ctx, finder, study)
	}
	if conn, ok := finder.(*remote.Conn); ok && withDossier && err == nil {
		c.Dossier, err = handover.Ask(ctx, conn, study)
	}
	c.Listed = contents.Listed
	return contents, c, listingError(err)
}

// Contents lists the instances of a study; see remote.ContentsOf.
func (s *Session) Contents(ctx context.Context, study string) (remote.Contents, error) {
	contents, _, err := s.list(ctx, study, false)
	return contents, err
}

// Describe is Contents, with all that the source says about the study. It also takes handover.WholeRing.
func (s *Session) Describe(ctx context.Context, study string) (remote.Contents, handover.Copy, error) {
	return s.list(ctx, study, true)
}

func (s *Session) list(ctx context.Context, study string, withDossier bool) (contents remote.Contents, copied handover.Copy, err error) {
	c, err := s.begin("list at")
	defer func() {
		c.Study, c.Instances = study, len(contents.Instances)
		c.End(ctx, err)
	}()
	if err == nil {
		err = checkUIDs(study)
	}
	if err != nil {
		return contents, copied, err
	}
	finder, _, done, err := s.open(ctx)
	if err != nil {
		return contents, copied, err
	}
	defer done()
	return s.describe(ctx, finder, study, withDossier)
}

func checkUIDs(uids ...string) error {
	if slices.ContainsFunc(uids, func(uid string) bool { return !dicom.UsableUID(uid) }) {
		return fmt.Errorf("%w: the study, series or instance is not named by a UID", status.ErrMalformed)
	}
	return nil
}

var errNotSent = fmt.Errorf("%w: %s", status.ErrNotFound, notSent)

// Read retrieves one instance and passes its data set to use. It stores nothing, unless the AE sends
// only by C-MOVE. Then the ring receives the instance, and the error is ErrSame or ErrDiffers.
func (s *Session) Read(ctx context.Context, study, series, instance string, use func(transferSyntax string, body io.Reader) error) (err error) {
	c, err := s.begin("read from")
	defer func() {
		c.Study = study
		if errors.Is(err, ErrSame) || errors.Is(err, ErrDiffers) {
			c.End(ctx, nil)
			return
		}
		c.End(ctx, err)
	}()
	if err == nil {
		err = checkUIDs(study, series, instance)
	}
	if err != nil {
		return err
	}
	if s.web != nil {
		return s.readWeb(ctx, []string{study, series, instance}, use)
	}
	keys := dicom.ItemWith(dicom.QueryRetrieveLevel, "IMAGE", dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, series, dicom.SOPInstanceUID, instance)
	before, err := s.versions(ctx, study, instance)
	if err != nil {
		return err
	}
	var known listedInstance
	if len(before) > 0 {
		known.class = before[0].Instance.SOPClassUID
	}
	call := notify.Call{Title: s.ae, Patience: fetchPatience}
	call.Contexts, call.Roles = fetchContexts([]listedInstance{known})
	call.Contexts = call.Contexts[:min(len(call.Contexts), 127)] // leaves room for C-MOVE
	call.Contexts = append(call.Contexts, dul.ProposedContext{ID: 255, AbstractSyntax: dimse.StudyRootMove, TransferSyntaxes: plainSyntaxes})
	client, err := s.fetcher.cfg.Call(ctx, call)
	if err != nil {
		return err
	}
	defer client.Close()
	defer client.Release(ctx) // the result holds however the association ends
	keys = remote.Marked(client, keys)
	err = fmt.Errorf("%w: the AE does not accept C-GET or C-MOVE", status.ErrUnsupported)
	if client.Accepts(dimse.StudyRootGet, "") {
		var came bool
		if came, err = get(ctx, client, keys, use); came || !errors.Is(err, errNotSent) {
			return err
		}
	}
	if client.Accepts(dimse.StudyRootMove, "") && len(before) > 0 {
		return s.moveAgain(ctx, client, keys, len(before))
	}
	return err
}

// get retrieves the instance that keys name by C-GET.
func get(ctx context.Context, client *dimse.Client, keys *dicom.Dataset, use func(string, io.Reader) error) (came bool, err error) {
	var used error
	r, err := client.Get(ctx, dimse.QueryArgs{SOPClass: dimse.StudyRootGet, Identifier: keys}, func(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
		if !came && r.SOPInstance == keys.String(dicom.SOPInstanceUID) {
			came, used = true, use(r.Syntax, r.Data)
		}
		return dimse.StoreResponse{}
	}, nil)
	switch {
	case came:
		return true, used
	case err != nil:
		return false, err
	}
	return false, fmt.Errorf("%w (status %04XH)", errNotSent, r.Status)
}

// moveAgain has an instance sent to the ring, which holds a number of versions of it. Any node may
// receive it. That node answers with a warning if the content differs from what the ring serves.
func (s *Session) moveAgain(ctx context.Context, client *dimse.Client, keys *dicom.Dataset, versions int) error {
	cfg := &s.fetcher.cfg
	r, err := client.Move(ctx, dimse.QueryArgs{SOPClass: dimse.StudyRootMove, Identifier: keys, Destination: cfg.AETitle}, nil)
	switch {
	case err != nil:
		return err
	case r.Status == dimse.StatusUnknownDestination:
		return (&fetch{cfg: cfg}).unknownDestination()
	case r.Counters.Warning > 0:
		return ErrDiffers
	case !dimse.IsSuccess(r.Status) || r.Counters.Completed == 0:
		return fmt.Errorf("%w (status %04XH)", errNotSent, r.Status)
	}
	after, err := s.versions(ctx, keys.String(dicom.StudyInstanceUID), keys.String(dicom.SOPInstanceUID))
	switch {
	case err != nil:
		return err
	case len(after) > versions:
		return ErrDiffers
	}
	return ErrSame
}

// versions returns the ring's versions of an instance.
func (s *Session) versions(ctx context.Context, study, instance string) ([]catalog.Located, error) {
	r, done, err := s.fetcher.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(study))
	if err != nil {
		return nil, err
	}
	defer done()
	versions, err := r.Locate(ctx, instance)
	if status.IsNotFound(err) {
		err = nil
	}
	return versions, err
}
