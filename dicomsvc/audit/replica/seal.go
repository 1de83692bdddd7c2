package replica

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"osteon/dicomsvc/audit"
	"osteon/erasure/place"
	"osteon/raft/link"
)

const checkpointLabel = "audit checkpoint 1"

// errForged is returned for entries that no checkpoint of their origin covers.
var errForged = errors.New("the checkpoint is not valid")

// A tree is a Merkle log at one size.
type tree struct {
	Size int64      `json:"size"`
	Root audit.Hash `json:"root"`
}

// A seal proves that the origin of a log wrote the entries of a tree. The checkpoint signs either
// that tree or a larger one. In the second case the steps lead from the tree to the signed one.
type seal struct {
	tree
	Steps      []step `json:"steps,omitempty"`
	Checkpoint []byte `json:"checkpoint"`
}

// A step proves that a tree contains the previous one.
type step struct {
	tree
	Proof tlog.TreeProof `json:"proof"`
}

func checkpointBody(log string, t tree) string {
	return fmt.Sprintf("%s\n%d\n%s\n", log, t.Size, t.Root)
}

// signed returns the tree that the checkpoint signs.
func (s seal) signed() tree {
	if len(s.Steps) == 0 {
		return s.tree
	}
	return s.Steps[len(s.Steps)-1].tree
}

// check verifies the proofs and the signature. Errors wrap errForged.
func (s seal) check(log string, cas []*x509.Certificate) error {
	if s.Size <= 0 || len(s.Steps) > stepsMax {
		return fmt.Errorf("%w: it covers %d entries in %d steps", errForged, s.Size, len(s.Steps))
	}
	at := s.tree
	for _, next := range s.Steps {
		// tlog does not terminate for sizes near the largest int64.
		if next.Size > 1<<56 || tlog.CheckTree(next.Proof, next.Size, next.Root, at.Size, at.Root) != nil {
			return fmt.Errorf("%w: the first %d entries are not part of the signed log", errForged, at.Size)
		}
		at = next.tree
	}
	statement, err := link.ParseStatement(s.Checkpoint)
	if err != nil {
		return fmt.Errorf("%w: %w", errForged, err)
	}
	if string(statement.Body) != checkpointBody(log, at) {
		return fmt.Errorf("%w: it signs other entries", errForged)
	}
	signer, err := statement.Signer(checkpointLabel, cas)
	if err != nil {
		return fmt.Errorf("%w: %w", errForged, err)
	}
	if !writes(signer.Node, log) {
		return fmt.Errorf("%w: node %s signed it, but the log belongs to another node", errForged, signer.Node)
	}
	return nil
}

// writes reports whether a node is the origin of a log.
func writes(node place.NodeID, log string) bool { return strings.HasPrefix(log, node.String()+".") }
