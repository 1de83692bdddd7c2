package erasure

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"

	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/link"
)

// CopyOut copies an object of this node's journal, with its note, into that of a node at another site, and returns whose: what was acknowledged on
// one site alone is safe against its loss then. ErrNoPartner when no other site takes it now.
func (s *Store) CopyOut(ctx context.Context, study []byte, key journal.Key) (place.NodeID, error) {
	note, err := s.journal.Note(key)
	if err != nil {
		return place.NodeID{}, err
	}
	var errs []error
	for _, node := range s.partners(study) {
		if node.Site == s.cfg.Site || s.isSuspect(node.ID) {
			continue
		}
		if err := s.copyTo(ctx, node, key, note); err != nil {
			s.suspect(node.ID)
			errs = append(errs, fmt.Errorf("node %s: %w", node.ID, err))
			continue
		}
		return node.ID, nil
	}
	return place.NodeID{}, errors.Join(append([]error{ErrNoPartner}, errs...)...)
}

func (s *Store) copyTo(ctx context.Context, node place.Node, key journal.Key, note []byte) error {
	object, err := s.journal.OpenObject(key)
	if err != nil {
		return fmt.Errorf("read own journal: %w", err)
	}
	defer object.Close()
	p, sum := s.startPartner(ctx, node, link.ClassBulk), crc32.New(castagnoli)
	if err := p.copy(object, sum); err != nil {
		return err
	}
	p.commit(key, object.Size(), sum.Sum32(), note)
	return p.wait()
}
