package rescue

import (
	"context"
	"errors"
	"io"
	"time"

	"osteon/dicomsvc/internal/voucher"
	"osteon/erasure"
	"osteon/raft/vault"
)

// ErrRefused: whoever is given an instance does not take it, now or later.
var ErrRefused = errors.New("refused by the receiver")

// ErrWithheld is the answer of Config.Store to an instance that it has not sent. See MustWithhold.
var ErrWithheld = errors.New("the receiver would misfile or show the instance")

// Given is an instance that a rescue gives to Config.Store.
type Given struct {
	SOPClassUID, SOPInstanceUID, TransferSyntaxUID string

	out leaving
	bad error // what was wrong with the data set

	key     *vault.Key // nil if the table has none
	voucher *voucher.Voucher
	vouched bool
	comment string // of the peer

	needsVoucher bool // without it, the peer may give the instance to another patient, or serve a further version
}

// WriteTo writes the data set. It fails at its end when that is not what was received: whoever takes it must not keep it then.
func (g *Given) WriteTo(w io.Writer) (int64, error) {
	err := g.out.compared(w, g.SOPInstanceUID)
	var failed *writeError
	if err == nil {
		return g.out.size, nil
	}
	if !errors.As(err, &failed) {
		g.bad = err
	}
	return 0, err
}

const (
	// giveTries are made with pauses of 1, 2, 4... seconds: a node starts again meanwhile.
	giveTries = 7
	givePause = time.Second
)

// give has Config.Store take an instance.
func (r *run) give(ctx context.Context, at origin, in *erasure.ManifestInstance, out leaving) error {
	arrival := r.vouch(ctx, at, in, out)
	isServed, isKnown := r.served(ctx, in)
	for try := 0; ; try++ {
		g := &Given{SOPClassUID: in.SOPClassUID, SOPInstanceUID: out.uid, TransferSyntaxUID: in.TransferSyntaxUID, out: out, key: r.table.MACKey, voucher: arrival}
		g.needsVoucher = isKnown && !isServed || r.needsIssuers || out.identity.lacksIssuer() && r.patients.shares(out.identity)
		err := r.cfg.Store(ctx, g)
		switch {
		case errors.Is(err, ErrWithheld) && r.needsIssuers && !g.vouched:
			return ErrSharedIDs
		case err == nil:
			r.countGiven(g)
			return nil
		case errors.Is(err, ErrRefused) && out.rejected != 0: // as by a ring that got it in an earlier run
			return ErrWithheld
		case errors.Is(err, ErrRefused), errors.Is(err, ErrWithheld):
			return err
		case g.bad != nil:
			return g.bad
		case try+1 == giveTries:
			return &writeError{out.uid, err}
		}
		r.cfg.Log.Warn("instance not stored; retrying", "err", err)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(givePause << try):
		}
	}
}
