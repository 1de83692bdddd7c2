package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// The files of a C-MOVE arrive at any node as ordinary stores. So a fetch first puts its Choice into
// the catalog. That record outlasts the fetch, because an archive can go on sending after a
// cancellation, or after the fetching node has died.

const (
	moveVersion = 1
	movePrefix  = "fetch "
)

// A move is the record of a study that an archive was asked to send.
type move struct {
	Version int    `json:"version"`
	Study   string `json:"study"`
	AE      string `json:"ae"`
	Choice
	Until time.Time `json:"until"`
	// Refused lists the instances that named another person.
	Refused []string `json:"refused,omitempty"`

	number uint64
}

var moveTable = record.Register(record.Kind[move]{
	Number: catalog.WorkMigration, Name: "fetches by C-MOVE",
	Holds: func(key string) bool { return strings.HasPrefix(key, movePrefix) },
	Rules: record.Rules{
		Identity: record.FollowsMerges, Erasure: record.GoesWithStudies, OwnerLoss: record.NoOwner,
		Expiry: record.Expires, Backup: record.Omitted,
	},
	Decode: decodeMove,
	Encode: func(m move) (record.Row, error) { return record.JSON(movePrefix+m.Study, m.number, "f", m) },
	Blank:  func(string) move { return move{} },
	Envelope: func(_ record.Source, m move) (record.Envelope, error) {
		return record.Envelope{
			Patients: []catalog.PatientKey{m.As.PatientKey}, Studies: []string{m.Study}, Expires: m.Until,
		}, nil
	},
})

func decodeMove(w catalog.WorkRecord) (move, error) {
	m := move{number: w.Number}
	err := record.DecodeJSON(w, &m, &m.Version, moveVersion)
	return m, err
}

// Moves applies a fetch's Choice to the files that come by C-MOVE. It is safe for concurrent use.
type Moves struct {
	files *Service
	ring  *cluster.View
}

// NewMoves returns the Moves of a node.
func NewMoves(files *Service, ring *cluster.View) *Moves { return &Moves{files, ring} }

// Expect records the choice for a study of an AE. The caller must wait until every node has the
// record before it asks for the files. Errors: status.ErrConflict before the upgrade is finalized;
// status.ErrUnavailable without a quorum.
func (s *Moves) Expect(ctx context.Context, ae, study string, c Choice) error {
	if !s.files.cfg.Catalog.Reached(catalog.EditionRecords) {
		return fmt.Errorf("%w: fetch by C-MOVE: %w", status.ErrConflict, catalog.ErrEdition)
	}
	return s.update(ctx, study, func(m *move) error {
		until := s.files.cfg.Now().Add(moveKept)
		*m = move{Version: moveVersion, Study: study, AE: ae, Choice: c, Until: until, number: m.number}
		return nil
	})
}

// Renew keeps a study's record from expiring until ctx ends. After an error, the fetch must stop.
func (s *Moves) Renew(ctx context.Context, study string) error {
	for range cluster.Ticks(ctx, moveRenewEvery) {
		err := s.update(ctx, study, func(m *move) error {
			if m.number == 0 { // it was erased
				return status.ErrGone
			}
			m.Until = s.files.cfg.Now().Add(moveKept)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Refused returns the first instances of a study that the nodes have refused as another person's.
func (s *Moves) Refused(ctx context.Context, study string) ([]string, error) {
	s.ring.TryCatchUp(ctx, cluster.CatchUpTimeout)
	m, err := moveTable.Load(ctx, s.files.cfg.Catalog.Reader, movePrefix+study)
	return m.Refused, err
}

func (s *Moves) update(ctx context.Context, study string, edit func(*move) error) error {
	if _, err := moveTable.Update(ctx, s.ring.Records(), s.ring.AsNode(), movePrefix+study, edit); err != nil {
		return status.Undecided(err)
	}
	return nil
}

// Claim is an ingest.FetchClaim. It reads only the local catalog, so no store waits for the ring.
func (s *Moves) Claim(ctx context.Context, study, instance string) (ingest.Refile, error) {
	w, err := s.files.cfg.Catalog.Record(ctx, catalog.WorkMigration, movePrefix+study)
	if w.Number == 0 || err != nil {
		return nil, err
	}
	m, err := decodeMove(w)
	if err != nil || s.files.cfg.Now().After(m.Until) {
		return nil, err
	}
	return func(ctx context.Context, req ingest.PutRequest, _ string) (ingest.PutRequest, error) {
		return s.refile(ctx, m, instance, req)
	}, nil
}

func (s *Moves) refile(ctx context.Context, m move, instance string, req ingest.PutRequest) (ingest.PutRequest, error) {
	stored, err := s.files.cfg.Catalog.Locate(ctx, instance)
	if err != nil && !status.IsNotFound(err) {
		return req, err
	}
	at := s.files.cfg.Now()
	if len(stored) > 0 { // it comes again with the rest of its series, and must get the same bytes
		at = stored[0].Instance.ReceivedAt
	}
	// An archive can store under a second title, so the choice applies to every sender. But such a
	// sender may be a scanner, which is never refused.
	isFetched := req.Moved || req.Principal.Name == m.AE
	o := new(object)
	req, err = s.files.rewrite(o, req, at, func(named Identity) (Identity, error) {
		if to, err := m.choose(named); err == nil || isFetched {
			return to, err
		}
		return named, nil
	})
	req.Body = objectBody{req.Body, o}
	if errors.Is(err, exchange.ErrOtherPatient) {
		err = errors.Join(fmt.Errorf("%w: %w", status.ErrConflict, err), s.noteRefusal(ctx, m.Study, instance))
	}
	return req, err
}

func (s *Moves) noteRefusal(ctx context.Context, study, instance string) error {
	return s.update(ctx, study, func(m *move) error {
		if m.number == 0 || len(m.Refused) >= refusedMax || slices.Contains(m.Refused, instance) {
			return record.ErrUnchanged
		}
		m.Refused = append(m.Refused, instance)
		return nil
	})
}

// An objectBody frees the spools of its object when it is closed.
type objectBody struct {
	io.Reader
	of *object
}

func (b objectBody) Close() error {
	b.of.close()
	return nil
}
