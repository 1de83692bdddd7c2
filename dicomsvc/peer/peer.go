// Package peer gives one interface to another archive, whether it speaks DIMSE or DICOMweb.
//
// Both kinds are registered AEs. A DICOMweb server also has a setting.WebPeer under its title.
//
//	source, err := opener.Open(ctx, "OLDPACS")
//	defer source.Close(ctx)
//	fetched, err := source.Fetch(ctx, peer.FetchRequest{Study: uid}, nil)
package peer

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/peer/webclient"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// An Archive is another archive. It connects when it is first used, and again after a failure. It
// is for one goroutine: open one for each worker. Every call writes an audit record.
type Archive interface {
	// Studies calls each once for every study that matches keys, which hold the matching and return
	// keys. The list is complete if the error is nil and the report has no gaps.
	Studies(ctx context.Context, keys *dicom.Dataset, each func(*dicom.Dataset) error) (remote.Report, error)
	// Contents lists the instances of a study. The error wraps remote.ErrNoStudy and
	// status.ErrNotFound if the archive does not have the study.
	Contents(ctx context.Context, study string) (remote.Contents, error)
	// Fetch copies the instances of a study that the ring neither has nor has deleted. The study is
	// whole if the error is nil and the result has neither Failed nor Unproven. progress may be nil.
	Fetch(ctx context.Context, r FetchRequest, progress func(exchange.Fetched)) (exchange.Fetched, error)
	// Read retrieves one instance and passes its data set, without file meta information, to use.
	// The error wraps status.ErrNotFound if the archive does not send the instance.
	//
	// Read stores nothing, unless the archive can only C-MOVE. Then the ring receives the instance
	// like any other and compares it. Read does not call use, and returns ErrSame or ErrDiffers.
	Read(ctx context.Context, study, series, instance string, use func(transferSyntax string, body io.Reader) error) error
	// Close ends the open connections.
	Close(ctx context.Context)
}

// The results of Read from an archive that can only C-MOVE.
var (
	ErrSame    = exchange.ErrSame
	ErrDiffers = exchange.ErrDiffers
)

// A FetchRequest asks for a study.
type FetchRequest struct {
	Study string
	// Issuer issued the Patient IDs, where neither the objects nor the AE's record name an issuer.
	// It does not reach instances that arrive by C-MOVE: only the AE's record applies to those.
	Issuer string
	// Pace, if not nil, is told of the bytes that arrive, and may block to limit the rate. After a
	// C-MOVE it is told of all bytes at once.
	Pace func(bytes int64)
}

// Config is what an Opener needs.
type Config struct {
	Guard    *access.Guard
	Fetcher  *exchange.Fetcher
	Settings setting.Source
	// Dial connects to DICOMweb servers.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Web makes the DICOMweb clients. Default: a pool that has only Dial.
	Web *webclient.Pool
}

// An Opener opens registered archives. It is safe for concurrent use.
type Opener struct {
	cfg Config
	by  catalog.Principal
}

// NewOpener returns an Opener that acts as the ring itself.
func NewOpener(cfg Config) *Opener {
	cfg.Web = cmp.Or(cfg.Web, &webclient.Pool{Dial: cfg.Dial})
	return &Opener{cfg: cfg}
}

// For returns an Opener whose archives act, and are audited, as p. p needs access.Curate.
func (o *Opener) For(p catalog.Principal) *Opener { return &Opener{cfg: o.cfg, by: p} }

// Open returns the archive that is registered under an AE title. It does not connect yet. The error
// wraps status.ErrNotFound if the title has no address.
func (o *Opener) Open(_ context.Context, title string) (Archive, error) {
	web, err := o.cfg.Web.Open(o.cfg.Settings, title)
	if err != nil {
		return nil, err
	}
	if ae, _ := o.cfg.Guard.Directory().Lookup(title); web == nil && len(ae.Addresses) == 0 {
		return nil, fmt.Errorf("%w: no archive with an address is registered as %.20q: register it with osteon ae add and --address or --dicomweb",
			status.ErrNotFound, title)
	}
	return archive{o.cfg.Fetcher.Connect(o.by, title, web)}, nil
}

// Web returns a client for the AE's DICOMweb server, or nil if it has none. The client asks no
// policy and writes no audit record.
func Web(settings setting.Source, title string, dial webclient.Dialer) (*webclient.Client, error) {
	return (&webclient.Pool{Dial: dial}).Open(settings, title)
}

// archive adapts an exchange.Session to Archive.
type archive struct{ *exchange.Session }

func (a archive) Fetch(ctx context.Context, r FetchRequest, progress func(exchange.Fetched)) (exchange.Fetched, error) {
	return a.Session.Fetch(ctx, exchange.FetchRequest{StudyInstanceUID: r.Study, Issuer: r.Issuer}, r.Pace, progress)
}
