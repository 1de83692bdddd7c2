package importer

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// The files of a C-MOVE arrive at any node as ordinary stores. So a fetch first puts its Choice into
// the catalog. That record outlasts an incomplete fetch, because an archive can go on sending after
// a cancellation, or after the fetching node has died.

const (
	moveVersion = 1
	movePrefix  = "fetch "
	moveIndex   = "f"
)

var (
	errBeingFetched = fmt.Errorf("%w: the study is being fetched; try again in two minutes", status.ErrConflict)
	errClaimed      = fmt.Errorf("%w: a fetch that chose the study's patient has not finished; "+
		"finish it in the console, or try again in an hour", status.ErrConflict)
	errMoveLost   = fmt.Errorf("%w: an erasure or another fetch has ended this fetch; search again", status.ErrConflict)
	errOtherStudy = errors.New("it has another Study Instance UID than was asked for; have the other archive correct it")
	errPutOff     = errors.New("it has another Study Instance UID than was asked for. If it belongs to this study, " +
		"have the other archive correct it. If not, have that archive send it again in an hour")
)

// A move is the record of a study that an archive was asked to send.
type move struct {
	Version int      `json:"version"`
	Study   string   `json:"study"`
	Series  []string `json:"series,omitempty"`
	AE      string   `json:"ae"`
	Choice
	// Began identifies the fetch. It counts as running until Lease.
	Began time.Time `json:"began"`
	Lease time.Time `json:"lease,omitzero"`
	Until time.Time `json:"until"`
	// Refused lists the instances that named another person, and Strays those of another study.
	Refused []string `json:"refused,omitempty"`
	Strays  []string `json:"strays,omitempty"`
	// PutOff lists the instances of another study that may also have been ordinary sends.
	PutOff []string `json:"put_off,omitempty"`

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
	Encode: func(m move) (record.Row, error) { return record.JSON(movePrefix+m.Study, m.number, moveIndex, m) },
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
	files  *Service
	ring   *cluster.View
	traits func(context.Context, catalog.PatientKey) (catalog.Traits, error)
}

// NewMoves returns the Moves of a node. traits is identity.Service.Traits.
func NewMoves(files *Service, ring *cluster.View,
	traits func(context.Context, catalog.PatientKey) (catalog.Traits, error)) *Moves {
	return &Moves{files, ring, traits}
}

// MoveID returns the Message ID for the C-MOVEs of a study whose patient was chosen. An archive repeats
// it in each C-STORE (PS3.7 §9.1.1.1). It lies far above the IDs of other C-MOVEs, which count from 1.
func MoveID(study string) uint16 { return uint16(0x4000 | crc32.ChecksumIEEE([]byte(study))&0x3FFF) }

// AllowPlain prepares a C-MOVE without a Choice, so that no node takes its files for those of another
// fetch. It returns status.ErrConflict if a choice would change them.
func (s *Moves) AllowPlain(ctx context.Context, ae, study string, series []string) error {
	mayBeRefused, err := s.isTraced(ctx, fileClues(ae, study, series...)...)
	if err != nil {
		return err
	}
	for m, err := range moveTable.Scan(ctx, s.files.cfg.Catalog.Reader, moveIndex, moveIndex) {
		switch {
		case err != nil:
			return err
		case s.files.cfg.Now().After(m.Until):
		case m.Study == study:
			return errClaimed
		case m.AE == ae:
			mayBeRefused = true
		}
	}
	if !mayBeRefused {
		return nil
	}
	return s.keepTraces(ctx, wantedKept, wantedClue(study))
}

// An Expected is one fetch's hold on the record of its study.
type Expected struct {
	moves *Moves
	study string
	began time.Time
	// followsAnother says that the files of an earlier fetch may still come.
	followsAnother bool
	// ownClues is nil if an earlier fetch needs their traces too.
	ownClues []clue
}

// Expect records the choice for a study of an AE. The caller must wait until every node has the
// record before it asks for the files, and must call End. Errors: status.ErrConflict before the
// upgrade is finalized, or while another fetch runs; status.ErrUnavailable without a quorum.
func (s *Moves) Expect(ctx context.Context, ae, study string, series []string, c Choice) (*Expected, error) {
	if !s.files.cfg.Catalog.Reached(catalog.EditionRecords) {
		return nil, fmt.Errorf("%w: fetch by C-MOVE: %w", status.ErrConflict, catalog.ErrEdition)
	}
	clues := fileClues(ae, study, series...)
	wasTraced, err1 := s.isTraced(ctx, clues...)
	running, err2 := s.load(ctx, study)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	if s.files.cfg.Now().Before(running.Lease) { // renewed traces would keep that fetch from withdrawing
		return nil, errBeingFetched
	}
	ctx = context.WithoutCancel(ctx) // Withdraw and End would miss a write that is still under way
	err := s.keepTraces(ctx, traceKept, append(clues, messageClue(MoveID(study)))...)
	if err == nil {
		err = s.keepTraces(ctx, 0, wantedClue(study))
	}
	now := s.files.cfg.Now()
	e := &Expected{moves: s, study: study, began: now}
	if !wasTraced {
		e.ownClues = clues
	}
	if err == nil {
		err = s.update(ctx, study, func(m *move) error {
			if now.Before(m.Lease) {
				return errBeingFetched
			}
			e.followsAnother = now.Before(m.Until)
			*m = move{
				Version: moveVersion, Study: study, Series: series, AE: ae, Choice: c,
				Began: now, Lease: now.Add(moveLease), Until: now.Add(moveKept), number: m.number,
			}
			return nil
		})
	}
	if err != nil {
		return nil, errors.Join(err, e.Withdraw(ctx))
	}
	return e, nil
}

// Renew keeps the record from expiring until ctx ends. After an error, the fetch must stop.
func (e *Expected) Renew(ctx context.Context) error {
	renewed := e.began
	for range cluster.Ticks(ctx, moveRenewEvery) {
		now := e.moves.files.cfg.Now()
		switch err := e.setLease(ctx, now.Add(moveLease)); {
		case err == nil:
			renewed = now
		case errors.Is(err, errMoveLost), now.Sub(renewed) > moveLease/2:
			return err
		}
	}
	return nil
}

// Withdraw removes the traces of a fetch that can bring no file, so that the study can be sent in
// another way. Call it before End. It also works after ctx has ended.
func (e *Expected) Withdraw(ctx context.Context) error {
	if e.ownClues == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), moveWriteTimeout)
	defer cancel()
	t, err1 := e.moves.loadTrace(ctx, e.ownClues[0])
	m, err2 := e.moves.load(ctx, e.study)
	isRenewed := t.Until.After(e.began.Add(traceKept))
	isOvertaken := !m.Began.Equal(e.began) && e.began.Before(m.Lease)
	if err := errors.Join(err1, err2); isRenewed || isOvertaken || err != nil {
		return err // another fetch needs them
	}
	return e.moves.keepTraces(ctx, 0, e.ownClues...)
}

// End removes the record if the archive has nothing more to send. Otherwise the record stays for
// late files. End also works after ctx has ended.
func (e *Expected) End(ctx context.Context, isAllSent bool) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), moveWriteTimeout)
	defer cancel()
	if !isAllSent || e.followsAnother {
		return e.setLease(ctx, time.Time{})
	}
	return record.Retry(func() error {
		m, err := e.moves.load(ctx, e.study)
		if err != nil || !m.Began.Equal(e.began) {
			return err
		}
		ring := e.moves.ring
		return ring.Records().Commit(ctx, ring.AsNode(), moveTable.Remove(movePrefix+e.study, m.number))
	})
}

func (e *Expected) setLease(ctx context.Context, lease time.Time) error {
	return e.moves.update(ctx, e.study, func(m *move) error {
		if !m.Began.Equal(e.began) {
			return errMoveLost
		}
		m.Lease, m.Until = lease, e.moves.files.cfg.Now().Add(moveKept)
		return nil
	})
}

// Explain adds to a result the first files that the nodes have refused, each with the cause.
func (e *Expected) Explain(ctx context.Context, result *exchange.Fetched) error {
	e.moves.ring.TryCatchUp(ctx, cluster.CatchUpTimeout)
	m, err := e.moves.load(ctx, e.study)
	if err != nil {
		return err
	}
	if !m.Began.Equal(e.began) {
		return errMoveLost
	}
	explain := func(instances []string, cause error) {
		for _, uid := range instances {
			file := exchange.NotFetched{SOPInstanceUID: uid, Why: "a node refused it: " + cause.Error()}
			isSame := func(f exchange.NotFetched) bool { return f.SOPInstanceUID == uid }
			if i := slices.IndexFunc(result.Failed, isSame); i >= 0 {
				result.Failed[i] = file
			} else {
				result.Failed, result.Listed = append(result.Failed, file), result.Listed+1
			}
		}
	}
	explain(m.Refused, exchange.ErrOtherPatient)
	explain(m.Strays, errOtherStudy)
	if len(result.Failed) > 0 || result.Unproven != "" {
		explain(m.PutOff, errPutOff)
	}
	return nil
}

func (s *Moves) load(ctx context.Context, study string) (move, error) {
	return moveTable.Load(ctx, s.files.cfg.Catalog.Reader, movePrefix+study)
}

func (s *Moves) update(ctx context.Context, study string, edit func(*move) error) error {
	ctx, cancel := context.WithTimeout(ctx, moveWriteTimeout)
	defer cancel()
	_, err := moveTable.Update(ctx, s.ring.Records(), s.ring.AsNode(), movePrefix+study, edit)
	if err == nil || errors.Is(err, errBeingFetched) || errors.Is(err, errMoveLost) {
		return err
	}
	return status.Undecided(err)
}
