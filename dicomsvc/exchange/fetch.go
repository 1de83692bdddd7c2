package exchange

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/internal/handover"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/peer/webclient"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Studies come from other archives by C-GET, or by C-MOVE to this ring where the other one takes no C-GET. Which instances there are it is asked first, so that
// only what is missing is sent, and what came is looked up here and not believed to a counter.

// FetcherConfig is what a Fetcher is made with.
type FetcherConfig struct {
	Guard   *access.Guard
	Catalog *catalog.Catalog
	Backlog *backlog.Queue
	Ingest  *ingest.Service
	Call    notify.Dialer
	// AETitle is the title under which other archives know this ring as a C-MOVE destination.
	AETitle string
	Now     func() time.Time
	// Taker gives a copied study what its source knows about it. It may be nil.
	Taker *handover.Taker
}

// A Fetcher searches other archives and copies studies from them. Every method requires the
// principal to be an admin, and writes an audit record. It is safe for concurrent use.
type Fetcher struct {
	cfg       FetcherConfig
	checkMove atomic.Pointer[func(context.Context, string, string, []string) error]
}

// CheckMovesWith makes Fetch call check before each C-MOVE of a study. An error prevents the C-MOVE.
func (s *Fetcher) CheckMovesWith(check func(ctx context.Context, ae, study string, series []string) error) {
	s.checkMove.Store(&check)
}

// NewFetcher returns a Fetcher.
func NewFetcher(cfg FetcherConfig) *Fetcher { return &Fetcher{cfg: cfg} }

// callArchive opens an association on which another archive can be asked what it has and told to send it.
func (s *Fetcher) callArchive(ctx context.Context, ae string) (*dimse.Client, error) {
	call := notify.Call{Title: ae, Patience: fetchPatience}
	for i, class := range []string{dimse.StudyRootFind, dimse.StudyRootGet, dimse.StudyRootMove} {
		call.Contexts = append(call.Contexts, dul.ProposedContext{ID: byte(2*i + 1), AbstractSyntax: class, TransferSyntaxes: plainSyntaxes})
	}
	client, err := s.cfg.Call(ctx, call)
	if err != nil {
		return nil, err
	}
	if !client.Accepts(dimse.StudyRootFind, "") {
		client.Close()
		return nil, fmt.Errorf("%w: the AE does not support Study Root C-FIND", status.ErrUnsupported)
	}
	return client, nil
}

var plainSyntaxes = []string{dicom.ExplicitVRLittleEndian, dicom.ImplicitVRLittleEndian}

// FetchRequest asks for a study of another archive.
type FetchRequest struct {
	Principal        catalog.Principal
	AE               string // title of its record
	StudyInstanceUID string
	// By is FetchByGet or FetchByMove; empty: the first of them that the AE takes.
	By string
	// Issuer is who issued the Patient IDs in its objects where neither they nor the AE's record say.
	Issuer string
}

// How studies are fetched.
const (
	FetchByGet  = "C-GET"
	FetchByMove = "C-MOVE"
)

// Fetched says what became of the instances that an AE lists of a study: Listed is the sum of Here, Deleted, Received and Failed once it has ended.
type Fetched struct {
	Study  string `json:"study"`
	Listed int    `json:"listed"`
	// Here were stored here before, Deleted were deleted here and are not asked for.
	Here     int `json:"here"`
	Deleted  int `json:"deleted"`
	Received int `json:"received"`
	// By is how those that were missing were asked for; empty: none was missing.
	By     string       `json:"by,omitempty"`
	Failed []NotFetched `json:"failed,omitempty"`
	// Unproven says why the AE may have more instances of the study. It is empty if the AE has no more.
	Unproven string `json:"unproven,omitempty"`
}

// NotFetched is an instance that is still missing.
type NotFetched struct {
	SOPInstanceUID string `json:"instance"`
	Why            string `json:"why"`
}

// Fetch copies the missing instances of a study from another archive. The AE's record must allow it
// to store. progress, if not nil, is called as instances arrive. Failures of single instances are
// in the result.
//
// Errors: status.ErrDenied; status.ErrNotFound if the AE has no such study or no address;
// status.ErrUnsupported; status.ErrLimit; those of backlog.Queue.Ready and of the dialer;
// *dimse.StatusError.
func (s *Fetcher) Fetch(ctx context.Context, r FetchRequest, progress func(Fetched)) (result Fetched, err error) {
	return s.Connect(r.Principal, r.AE, nil).Fetch(ctx, r, nil, progress)
}

// Fetch is Fetcher.Fetch with the session's principal and AE. pace, if not nil, is told of the bytes
// that arrive, and may block to limit the rate.
func (s *Session) Fetch(ctx context.Context, r FetchRequest, pace func(bytes int64), progress func(Fetched)) (result Fetched, err error) {
	filing := Filing{Put: s.fetcher.cfg.Ingest.Put, isCopy: true}
	if check := s.fetcher.checkMove.Load(); check != nil {
		filing.BeforeMove = func(series []string) error { return (*check)(ctx, s.ae, r.StudyInstanceUID, series) }
	}
	return s.FetchFiled(ctx, r, filing, pace, progress)
}

// A Filing lets the caller of a fetch decide under which patient its instances are stored.
type Filing struct {
	// Put stores an instance of a C-GET or of WADO-RS. It may refuse with ErrOtherPatient.
	Put func(context.Context, ingest.PutRequest) (ingest.PutResult, error)
	// BeforeMove, if not nil, is called before each association for C-MOVE, whose instances arrive at
	// any node and do not pass Put. It gets the series that the archive lists. After an error, that
	// association is not opened.
	BeforeMove func(series []string) error
	// AfterMove, if not nil, is called after each C-MOVE that has brought instances or still may.
	AfterMove func()
	// MoveID, if not 0, is the Message ID of each C-MOVE.
	MoveID uint16

	isCopy bool // the study keeps the patient that the source lists, and what the source knows
}

// ErrOtherPatient is the refusal of a Filing.
var ErrOtherPatient = errors.New("it names another patient than its study; have the other archive correct it")

// FetchFiled is Fetch with a Filing.
func (s *Session) FetchFiled(ctx context.Context, r FetchRequest, filing Filing,
	pace func(bytes int64), progress func(Fetched)) (result Fetched, err error) {
	r.Principal, r.AE = s.by, s.ae
	c, err := s.begin("fetch from")
	c.Study = r.StudyInstanceUID
	defer func() {
		c.Instances = result.Received
		c.End(ctx, err)
	}()
	f := &fetch{
		cfg: &s.fetcher.cfg, FetchRequest: r, web: s.web, pace: pace, progress: progress, filing: filing,
		result: Fetched{Study: r.StudyInstanceUID}, refused: map[string]string{}, beside: map[string]bool{},
	}
	if err != nil {
		return f.result, err
	}
	if !dicom.UsableUID(r.StudyInstanceUID) {
		return f.result, fmt.Errorf("%w: the Study Instance UID is missing or not valid", status.ErrMalformed)
	}
	if err := f.cfg.Backlog.Ready(); err != nil { // the other archive would send all for nothing
		return f.result, err
	}
	defer func() {
		if err == nil {
			err = f.paceMoved(ctx)
		}
	}()
	finder, takes, done, err := s.open(ctx)
	if err != nil {
		return f.result, err
	}
	contents, copied, err := s.describe(ctx, finder, r.StudyInstanceUID, filing.isCopy)
	done()
	if err != nil {
		return f.result, err
	}
	f.markArchive(ctx, f.AE)
	f.Issuer = cmp.Or(f.cfg.Guard.Directory().Sender(catalog.Principal{Kind: catalog.PrincipalAE, Name: f.AE}).Issuer, f.Issuer)
	if taker := f.cfg.Taker; taker != nil && filing.isCopy {
		copied.DefaultIssuer, f.Issuer = f.Issuer, cmp.Or(copied.Issuer(), f.Issuer)
		if err := taker.Before(ctx, copied); err != nil {
			return f.result, err
		}
		defer func() { err = cmp.Or(err, taker.After(ctx, copied)) }() // a hold also covers a part of the study
	}
	f.series = contents.Series
	for _, in := range contents.Instances {
		f.listed = append(f.listed, listedInstance{in.Series, in.Class, in.UID})
	}
	if contents.Doubt != "" {
		err = (&wholeFetch{fetch: f, contents: contents}).run(ctx, takes)
		return f.result, err
	}
	if f.missing, f.result.Deleted, err = f.compare(ctx, f.listed); err != nil {
		return f.result, err
	}
	f.result.Listed = len(f.listed)
	f.result.Here = len(f.listed) - f.result.Deleted - len(f.missing)
	for _, in := range f.listed {
		f.beside[in.uid] = true
	}
	for _, in := range f.missing {
		delete(f.beside, in.uid)
	}
	for _, by := range []string{FetchByWADO, FetchByGet, FetchByMove} { // the second where nothing comes by the first
		if takes[by] && (r.By == "" || r.By == by) && len(f.missing) > 0 && f.result.Received == 0 {
			f.result.By = by
			if err := f.conclude(ctx, f.retrieve(ctx)); err != nil {
				return f.result, err
			}
			if f.sent > 0 { // this way works, so its failure is the cause to report
				break
			}
		}
	}
	if len(f.missing) > 0 && f.result.By == "" {
		return f.result, fmt.Errorf("%w: the AE does not accept %s", status.ErrUnsupported, cmp.Or(r.By, "C-GET or C-MOVE"))
	}
	err = f.fetchRest(ctx, takes)
	return f.result, err
}

// fetch is a study on its way here.
type fetch struct {
	FetchRequest
	cfg      *FetcherConfig
	web      *webclient.Client // nil for DIMSE
	pace     func(bytes int64)
	progress func(Fetched)
	filing   Filing
	series   []string
	listed   []listedInstance
	missing  []listedInstance
	result   Fetched
	sent     int               // by the word of the AE, with those of the same series that are not missing
	refused  map[string]string // why this node did not take an instance
	beside   map[string]bool   // instances that are here or deleted, and come all the same with the rest of their series
}

const notSent = "the AE did not send it"

type listedInstance struct{ series, class, uid string }

// compare returns those of the instances that are neither here nor deleted, and how many were deleted.
func (f *fetch) compare(ctx context.Context, list []listedInstance) (missing []listedInstance, deleted int, err error) {
	r, done, err := f.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(f.StudyInstanceUID))
	if err != nil {
		return nil, 0, err
	}
	defer done()
	for _, in := range list {
		versions, err := r.Locate(ctx, in.uid)
		if err != nil && !status.IsNotFound(err) {
			return nil, 0, err
		}
		if slices.ContainsFunc(versions, func(l catalog.Located) bool { return l.State != catalog.VersionLimbo }) {
			continue
		}
		erased, err := r.Erased(ctx, in.uid, in.series, f.StudyInstanceUID)
		switch {
		case err != nil:
			return nil, 0, err
		case erased:
			deleted++
		default:
			missing = append(missing, in)
		}
	}
	return missing, deleted, nil
}

// units are the identifiers by which all that is missing is asked for: the study where nothing of it is here, else each series that is not whole.
func (f *fetch) units() (units []*dicom.Dataset) {
	if len(f.missing) == len(f.listed) {
		return []*dicom.Dataset{dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, f.StudyInstanceUID)}
	}
	last := ""
	for _, in := range f.missing { // in the order of their series
		if in.series != last {
			last = in.series
			units = append(units, dicom.ItemWith(dicom.QueryRetrieveLevel, "SERIES", dicom.StudyInstanceUID, f.StudyInstanceUID, dicom.SeriesInstanceUID, last))
		}
	}
	return units
}

// retrieve asks for unit after unit and returns the first thing that went wrong; what the AE could not send of one is no reason not to ask for the next.
func (f *fetch) retrieve(ctx context.Context) (wrong error) {
	f.sent = 0
	if f.result.By == FetchByWADO {
		return f.retrieveWeb(ctx)
	}
	client, err := f.dial(ctx, f.result.By, f.retrievalCall(f.result.By, f.missing))
	if err != nil {
		return err
	}
	defer client.Close()
	for _, keys := range f.units() {
		r, err := f.unit(ctx, client, f.result.By, keys, f.take)
		switch {
		case err != nil:
			return errors.Join(wrong, err)
		case r.Status == dimse.StatusUnknownDestination:
			return f.unknownDestination()
		case r.Status != dimse.StatusSuccess && wrong == nil:
			wrong = &dimse.StatusError{Status: r.Status}
		}
	}
	client.Release(ctx) // what was answered is answered, however this ends
	return wrong
}

// dial opens an association for a retrieval.
func (f *fetch) dial(ctx context.Context, by string, call notify.Call) (*dimse.Client, error) {
	if by == FetchByMove && f.filing.BeforeMove != nil {
		if err := f.filing.BeforeMove(f.series); err != nil {
			return nil, err
		}
	}
	return f.cfg.Call(ctx, call)
}

// retrievalCall describes an association for a C-MOVE, or for a C-GET of the expected instances.
func (f *fetch) retrievalCall(by string, expected []listedInstance) notify.Call {
	call := notify.Call{Title: f.AE, Patience: fetchPatience}
	if by == FetchByGet {
		call.Contexts, call.Roles = fetchContexts(expected)
	} else {
		call.Contexts = []dul.ProposedContext{{ID: 1, AbstractSyntax: dimse.StudyRootMove, TransferSyntaxes: plainSyntaxes}}
	}
	return call
}

func (f *fetch) unknownDestination() error {
	return fmt.Errorf("it does not know this ring as a destination (%04XH): register the title %s there, with the address of a node", dimse.StatusUnknownDestination, f.cfg.AETitle)
}

// unit has what an identifier names sent here: on the same association, or as to any AE to the node at which the other archive knows this ring.
func (f *fetch) unit(ctx context.Context, client *dimse.Client, by string, keys *dicom.Dataset,
	take func(context.Context, *dimse.StoreRequest) dimse.StoreResponse,
) (dimse.Response, error) {
	if by == FetchByGet {
		return client.Get(ctx, dimse.QueryArgs{SOPClass: dimse.StudyRootGet, Identifier: remote.Marked(client, keys)}, take, nil)
	}
	before := f.sent
	count := func(r dimse.Response) bool {
		f.came(before + int(r.Counters.Completed) + int(r.Counters.Warning))
		return true
	}
	r, err := f.move(ctx, client, dimse.QueryArgs{
		SOPClass: dimse.StudyRootMove, Identifier: keys, Destination: f.cfg.AETitle, MessageID: f.moveID(ctx),
	}, count)
	count(r)
	return r, err
}

func (f *fetch) move(ctx context.Context, client *dimse.Client, query dimse.QueryArgs,
	pending func(dimse.Response) bool) (dimse.Response, error) {
	query.Identifier = remote.Marked(client, query.Identifier)
	r, err := client.Move(ctx, query, pending)
	if r.Status != dimse.StatusUnknownDestination && f.filing.AfterMove != nil {
		f.filing.AfterMove()
	}
	return r, err
}

// take stores an instance of a C-GET, if it was missing: what was deleted would come back as a question to quality control.
func (f *fetch) take(ctx context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
	if f.beside[r.SOPInstance] {
		f.came(f.sent + 1)
		return dimse.StoreResponse{}
	}
	_, err := f.store(ctx, ingest.PutRequest{SOPClassUID: r.SOPClass, SOPInstanceUID: r.SOPInstance, TransferSyntaxUID: r.Syntax, Body: r.Data})
	if err != nil {
		f.refused[r.SOPInstance] = notTaken(err)
		return dimse.StoreResponse{Status: status.DIMSE(err)}
	}
	f.came(f.sent + 1)
	return dimse.StoreResponse{}
}

// store stores an instance in the name of the AE.
func (f *fetch) store(ctx context.Context, r ingest.PutRequest) (ingest.PutResult, error) {
	r.Principal, r.CallingAE, r.Body = catalog.Principal{Kind: catalog.PrincipalAE, Name: f.AE}, f.AE, f.paced(r.Body)
	r.Issuer = f.Issuer
	return f.filing.Put(ctx, r)
}

func notTaken(err error) string {
	if errors.Is(err, ErrOtherPatient) {
		return "this node refused it: " + ErrOtherPatient.Error()
	}
	return "this node refused it: " + status.Kind(err) + "; " + status.Remedy(err)
}

// came tells how many have been sent.
func (f *fetch) came(sent int) {
	f.sent = sent
	if f.progress != nil {
		now := f.result
		now.Received = min(max(sent, now.Received), now.Received+len(f.missing))
		f.progress(now)
	}
}

// conclude says what is here now, whatever went wrong. What another node of the ring took is known here a moment later.
func (f *fetch) conclude(ctx context.Context, wrong error) error {
	asked, late, beside := f.missing, f.cfg.Now().Add(fetchSettle), -len(f.missing)
	series := map[string]bool{} // asked for whole
	for _, in := range asked {
		series[in.series] = true
	}
	for _, in := range f.listed {
		if series[in.series] {
			beside++
		}
	}
	for {
		missing, _, err := f.compare(ctx, asked)
		if err != nil {
			return errors.Join(wrong, err)
		}
		f.missing, f.result.Received = missing, len(asked)-len(missing)
		if len(missing) == 0 || f.result.By != FetchByMove || f.result.Received+beside >= f.sent || !f.cfg.Now().Before(late) {
			break
		}
		select {
		case <-ctx.Done():
			return errors.Join(wrong, ctx.Err())
		case <-time.After(fetchLook):
		}
	}
	if f.result.By == FetchByMove {
		f.markSenders(ctx, asked)
	}
	why := notSent
	if wrong != nil {
		why += ": " + wrong.Error()
	}
	f.result.Failed = nil
	for _, in := range f.missing {
		f.result.Failed = append(f.result.Failed, NotFetched{in.uid, cmp.Or(f.refused[in.uid], why)})
	}
	return nil
}

// fetchSyntaxes are the transfer syntaxes that archives keep, the commonest first. DCMTK ends an association that proposes 50 for a context.
var fetchSyntaxes = []string{
	dicom.ExplicitVRLittleEndian, dicom.ImplicitVRLittleEndian, dicom.JPEGLosslessSV1, dicom.JPEGBaseline8Bit, dicom.JPEG2000Lossless, dicom.JPEG2000,
	dicom.JPEGLSLossless, dicom.RLELossless, dicom.JPEGExtended12Bit, dicom.JPEGLossless, dicom.JPEGLSNearLossless, dicom.ExplicitVRBigEndian,
	dicom.DeflatedExplicitVRLittleEndian, dicom.MPEG2MPML, dicom.MPEG4HP41, dicom.HEVCMP51, dicom.HTJ2KLossless, dicom.HTJ2KLosslessRPCL, dicom.HTJ2K,
	dicom.JPEGXLLossless, dicom.JPEGXLJPEGRecompression, dicom.JPEGXL, dicom.DeflatedImageFrame,
}

// fetchContexts proposes C-GET, and the SCP's role for the classes of the instances: each in as many transfer syntaxes of a context of their own as there is room
// for, so that the AE may send what it has as it has it, and all the others in the last. Of an AE that does not tell classes any may come.
func fetchContexts(list []listedInstance) (contexts []dul.ProposedContext, roles []dul.Role) {
	var classes []string
	untold := false
	for _, in := range list {
		if !dicom.UsableUID(in.class) {
			untold = true
		} else if !slices.Contains(classes, in.class) {
			classes = append(classes, in.class)
		}
	}
	for uid := range dicom.StorageClasses {
		if untold && !slices.Contains(classes, uid) {
			classes = append(classes, uid)
		}
	}
	const room = 127 // of 128 contexts (PS3.8 §9.3.2.2), one is for C-GET
	classes = classes[:min(len(classes), room)]
	contexts = []dul.ProposedContext{{ID: 1, AbstractSyntax: dimse.StudyRootGet, TransferSyntaxes: plainSyntaxes}}
	for _, class := range classes {
		roles = append(roles, dul.Role{SOPClass: class, SCP: true})
		rest := fetchSyntaxes
		for n := room / len(classes); n > 0 && len(rest) > 0; n-- {
			some := rest[:1]
			if n == 1 {
				some = rest
			}
			contexts = append(contexts, dul.ProposedContext{ID: byte(2*len(contexts) + 1), AbstractSyntax: class, TransferSyntaxes: some})
			rest = rest[len(some):]
		}
	}
	return contexts, roles
}
