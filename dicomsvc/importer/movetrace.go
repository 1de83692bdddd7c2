package importer

import (
	"context"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A fetch by C-MOVE leaves traces, by which a node knows its files once its record is gone. It writes
// them before it asks for a file, so neither a crash nor an erasure can come between.

const (
	traceVersion = 1
	tracePrefix  = "fetched "
	traceIndex   = "t"
)

// A trace has a keyed hash for its key, and holds only its expiry.
type trace struct {
	Version int       `json:"version"`
	Until   time.Time `json:"until"`

	key    string
	number uint64
}

var traceTable = record.Register(record.Kind[trace]{
	Number: catalog.WorkMigration, Name: "traces of fetches",
	Holds: func(key string) bool { return strings.HasPrefix(key, tracePrefix) },
	Rules: record.Rules{
		Identity: record.NamesNobody, Erasure: record.NothingToErase, OwnerLoss: record.NoOwner,
		Expiry: record.Expires, Backup: record.Omitted,
	},
	Decode: decodeTrace,
	Encode: func(t trace) (record.Row, error) { return record.JSON(t.key, t.number, traceIndex, t) },
	Blank:  func(key string) trace { return trace{Version: traceVersion, key: key} },
	Envelope: func(_ record.Source, t trace) (record.Envelope, error) {
		return record.Envelope{Expires: t.Until}, nil
	},
})

func decodeTrace(w catalog.WorkRecord) (trace, error) {
	t := trace{key: w.Key, number: w.Number}
	err := record.DecodeJSON(w, &t, &t.Version, traceVersion)
	return t, err
}

// A clue is the text whose hash is the key of a trace.
type clue string

// fileClues know a file by its sender and study, or by its series.
func fileClues(ae, study string, series ...string) []clue {
	clues := []clue{clue(`study\` + ae + `\` + study)}
	for _, uid := range slices.Compact(slices.Sorted(slices.Values(series))) {
		clues = append(clues, clue(`series\`+uid))
	}
	return clues
}

func messageClue(moveID uint16) clue { return clue(`message\` + strconv.Itoa(int(moveID))) }

// wantedClue marks a study that a fetch without a Choice has asked for.
func wantedClue(study string) clue { return clue(`wanted\` + study) }

func (s *Moves) loadTrace(ctx context.Context, c clue) (trace, error) {
	hash := s.files.cfg.Catalog.UIDHash(tracePrefix + string(c))
	return traceTable.Load(ctx, s.files.cfg.Catalog.Reader, tracePrefix+hex.EncodeToString(hash[:16]))
}

// isTraced reports whether one of the clues has a trace. It makes one point read for each.
func (s *Moves) isTraced(ctx context.Context, clues ...clue) (bool, error) {
	for _, c := range clues {
		if t, err := s.loadTrace(ctx, c); err != nil || s.files.cfg.Now().Before(t.Until) {
			return err == nil, err
		}
	}
	return false, nil
}

// keepTraces makes the traces of the clues last for a period from now. Zero removes them.
func (s *Moves) keepTraces(ctx context.Context, period time.Duration, clues ...clue) error {
	for batch := range slices.Chunk(clues, traceBatchMax) {
		if err := record.Retry(func() error { return s.writeTraces(ctx, period, batch) }); err != nil {
			return status.Undecided(err)
		}
	}
	return nil
}

func (s *Moves) writeTraces(ctx context.Context, period time.Duration, clues []clue) error {
	ctx, cancel := context.WithTimeout(ctx, moveWriteTimeout)
	defer cancel()
	var changes []record.Change
	for _, c := range clues {
		switch t, err := s.loadTrace(ctx, c); {
		case err != nil:
			return err
		case period > 0:
			t.Until = s.files.cfg.Now().Add(period).UTC()
			changes = append(changes, traceTable.Put(t))
		case t.number != 0:
			changes = append(changes, traceTable.Remove(t.key, t.number))
		}
	}
	return s.ring.Records().Commit(ctx, s.ring.AsNode(), changes...)
}
