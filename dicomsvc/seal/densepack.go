package seal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"osteon/dicomsvc/refusal"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/dense"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// A littleGainError stops an encode whose dense pack saves only that many percent.
type littleGainError struct{ percent int }

func (e *littleGainError) Error() string {
	return fmt.Sprintf("a dense pack would save only %d%%", e.percent)
}

// isPassing reports whether an encode has failed for a reason that has nothing to do with its images.
func isPassing(err error) bool {
	var sink *erasure.SinkError
	return errors.As(err, &sink) || slices.ContainsFunc([]error{
		catalog.ErrRaced, status.ErrUnavailable, erasure.ErrUnavailable, ring.ErrNoQuorum, ring.ErrUnknownOutcome,
	}, func(passing error) bool { return errors.Is(err, passing) })
}

// surviveDense turns a panic of the dense writer, which parses what senders have sent, into an error.
// Otherwise one image would stop each node in turn.
func surviveDense(err *error) {
	if recover() != nil {
		*err = fmt.Errorf("a bug in Osteon kept the pack from becoming dense; report it with this trace: %s", refusal.Stack())
	}
}

// pace returns the function that an encode calls before it reads n more bytes. written returns the
// size of the new pack so far.
func (t *attempt) pace(ctx context.Context, written func() int64) func(n int) error {
	s := t.sealer
	cell, _ := erasure.Cells()
	stripe, since := int64(0), s.cfg.Now()
	return func(n int) error {
		t.stalls.Reset(sealTimeout)
		if err := s.urgency.wait(ctx, int64(n)); err != nil || t.yield == nil {
			return err
		}
		if now := written() / int64(cell*t.plan.Geometry.K); now > stripe {
			stripe, since = now, s.cfg.Now()
		}
		if s.cfg.Now().Sub(since) > denseStripeMax {
			return nil
		}
		return t.yield(ctx, int64(n))
	}
}

// finishDense ends the data of a dense pack. Its headers are those of the manifest, by ordinal.
func finishDense(w *dense.Writer, manifest []byte) error {
	m, err := erasure.DecodeManifest(manifest)
	if err != nil {
		return err
	}
	var groups []dense.Group
	places := make([][2]int, len(m.Instances))
	for _, series := range m.Series {
		ordinals := series.Ordinals
		for _, g := range series.Groups {
			for number, ordinal := range ordinals[:g.Instances] {
				places[ordinal] = [2]int{len(groups), number}
			}
			groups, ordinals = append(groups, dense.Group{Offset: int(g.Offset), Bytes: int(g.Bytes)}), ordinals[g.Instances:]
		}
	}
	return w.Finish(groups, func(ordinal int) (int, int) { return places[ordinal][0], places[ordinal][1] })
}

// checkDense decides whether a dense pack may replace the old ones. It must save enough, and each
// version must come back from the new shards with its SHA-256.
func (t *attempt) checkDense(ctx context.Context, info erasure.PackInfo) error {
	if r := t.anew; r.gainMin > 0 {
		if gain := gainOf(r.bytesBefore-info.PlainBytes, r.bytesBefore); gain < r.gainMin {
			return &littleGainError{gain}
		}
	}
	if plant.Is(plant.DenseNotCompared) {
		return nil
	}
	pack, err := t.sealer.cfg.Store.OpenSealed(ctx, erasure.PackRef{
		Pack: t.pack, Encode: t.encode, Geometry: t.plan.Geometry, Placement: t.plan.Placement, Generation: FirstGeneration,
		CellBytes: info.CellBytes, BlockBytes: info.BlockBytes, StreamBytes: info.StreamBytes, PlainBytes: info.PlainBytes,
		ManifestOffset: t.manifestOffset, ManifestSize: t.manifestSize, Key: t.key,
	})
	if err != nil {
		return err
	}
	defer pack.Close()
	for i, l := range t.versions {
		if t.stalls.Reset(sealTimeout); t.yield != nil {
			if err := t.yield(ctx, l.Instance.Size); err != nil {
				return err
			}
		}
		l.Entry = t.entries[i]
		if _, err := retrieve.InPack(ctx, pack, l).WriteStored(io.Discard); err != nil {
			return fmt.Errorf("read version %s from the new dense pack: %w", l.Instance.Version, err)
		}
	}
	return nil
}
