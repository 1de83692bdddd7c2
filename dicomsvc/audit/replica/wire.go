package replica

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"osteon/dicomsvc/audit"
	"osteon/erasure/place"
	"osteon/raft/link"
)

// codeDiverged is the link's code for audit.ErrDiverged.
const codeDiverged = link.CodeOwn

// A request sets the fields of one question.
type request struct {
	// Push holds a piece. The reply has the Size of the replica afterwards.
	Push []byte `json:"push,omitempty"`
	// Compare is the digest of the sender's offers. The reply has Offers unless they are the same.
	Compare []byte `json:"compare,omitempty"`
	// Started accompanies the first comparison after a start. It asks for a comparison in return.
	Started bool `json:"started,omitempty"`
	// Fetch names a log. The reply has the Piece that starts at From.
	Fetch string `json:"fetch,omitempty"`
	From  int64  `json:"from,omitempty"`
	// Inspect asks the node to verify its replicas. The reply has an Inspection.
	Inspect bool `json:"inspect,omitempty"`
	// Adopt holds records that the sender cannot write. The node adds them to its own log.
	Adopt []audit.Record `json:"adopt,omitempty"`
}

type reply struct {
	Size       int64       `json:"size,omitempty"`
	Offers     []offer     `json:"offers,omitempty"`
	Piece      []byte      `json:"piece,omitempty"`
	Inspection *inspection `json:"inspection,omitempty"`
}

func digest(offers []offer) []byte {
	sum := sha256.New()
	for _, o := range offers {
		io.WriteString(sum, checkpointBody(o.Log, o.tree))
	}
	return sum.Sum(nil)
}

func (k *Keeper) call(ctx context.Context, node place.NodeID, req request) (r reply, err error) {
	timeout := callTimeout
	if req.Inspect {
		timeout = inspectTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	encoded, err := json.Marshal(req)
	if err != nil {
		return r, err
	}
	answer, err := k.cfg.Mesh.Call(ctx, node, link.KindAudit, encoded)
	if remote := new(link.RemoteError); errors.As(err, &remote) && remote.Code == codeDiverged {
		return r, audit.ErrDiverged
	}
	if err != nil {
		return r, err
	}
	return r, json.Unmarshal(answer, &r)
}

func (k *Keeper) answer(ctx context.Context, from link.Peer, encoded []byte) ([]byte, error) {
	var req request
	if err := json.Unmarshal(encoded, &req); err != nil {
		return nil, fmt.Errorf("decode the request: %w", err)
	}
	r, err := k.serve(ctx, from.Node, req)
	if errors.Is(err, audit.ErrDiverged) {
		k.cfg.Log.Error("audit entries refused because they contradict this node's replica; run osteon audit verify", "from", from.Node)
		return nil, &link.RemoteError{Code: codeDiverged, Text: err.Error()}
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(r)
}

func (k *Keeper) serve(ctx context.Context, from place.NodeID, req request) (r reply, err error) {
	if err := k.start(); err != nil {
		return r, err
	}
	switch {
	case req.Push != nil:
		log, err := k.accept(ctx, req.Push)
		if errors.Is(err, audit.ErrGap) { // the size tells the sender where to continue
			err = nil
		}
		return reply{Size: k.shelf.size(log)}, err
	case req.Compare != nil:
		if req.Started {
			k.update(from, func(p *peer) { p.compareIn, p.pushIn, p.sent = 0, 0, 0 })
		}
		if offers := k.shelf.offers(); !slices.Equal(digest(offers), req.Compare) {
			r.Offers = offers
		}
		return r, nil
	case req.Fetch != "":
		p, err := k.shelf.read(req.Fetch, req.From)
		if err == nil {
			r.Piece, err = p.encode()
		}
		return r, err
	case req.Adopt != nil:
		err = k.store.Err()
		for i := 0; i < len(req.Adopt) && err == nil; i++ {
			if _, err = k.store.Append(req.Adopt[i]); errors.Is(err, audit.ErrInvalid) { // it must not hold up the others
				err = nil
			}
		}
		return r, cmp.Or(err, k.store.Sync(ctx))
	case req.Inspect:
		found, err := k.inspect(ctx)
		return reply{Inspection: &found}, err
	}
	return r, errors.New("this release does not know the request")
}

// HandOver has another node write records that this one cannot. They still name this node.
func (k *Keeper) HandOver(ctx context.Context, records []audit.Record) (err error) {
	err = errors.New("no other node is up")
	for _, node := range k.live() {
		if _, err = k.call(ctx, node, request{Adopt: records}); err == nil {
			break
		}
	}
	return err
}

// isAway reports whether an error only says that a node is down or runs an older release.
func isAway(err error) bool {
	for _, away := range []error{link.ErrUnreachable, link.ErrLost, link.ErrClosed, link.ErrUnknownKind} {
		if errors.Is(err, away) {
			return true
		}
	}
	return false
}
