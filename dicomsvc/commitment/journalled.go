package commitment

import (
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/backlog"
	"osteon/raft/catalog"
)

// journalled lists the requests in this node's journal that the catalog has not taken. Without a
// quorum, that is every new request. It leaves out those that have only just arrived.
func (s *Service) journalled(ctx context.Context) (list []OpenRequest, err error) {
	queue := s.cfg.Backlog
	for _, key := range queue.MessagesAbout(backlog.MessageCommitment, "") {
		var r *commitmentRecord
		entry, err := queue.ReadMessage(key)
		if err == nil {
			r, err = s.unknownRequest(ctx, entry)
		}
		// The journal may have released the request meanwhile, because the catalog took it.
		if err != nil && slices.Contains(queue.MessagesAbout(backlog.MessageCommitment, ""), key) {
			return nil, fmt.Errorf("read a Storage Commitment request from the journal: %w", err)
		}
		if err == nil && r != nil && s.cfg.Now().Sub(r.At).Abs() >= commitmentLookMin {
			list = append(list, OpenRequest{
				AE: r.AE, Transaction: r.TransactionUID, At: r.At, Node: r.Node, Instances: len(r.Instances),
				State: "sealing", Why: "the request is saved, and waits for a quorum",
			})
		}
	}
	return list, nil
}

// unknownRequest decodes a journalled request. It returns nil if the catalog knows the request.
func (s *Service) unknownRequest(ctx context.Context, entry []byte) (*commitmentRecord, error) {
	batch, err := catalog.DecodeNote(entry)
	if err != nil {
		return nil, err
	}
	for _, command := range batch.Commands {
		if request, ok := command.(catalog.CommitmentRequest); ok {
			if known, err := s.cfg.Catalog.CommitmentKnown(ctx, request.ID); known || err != nil {
				return nil, err
			}
			return decodeCommitmentRecord(request.Body)
		}
	}
	return nil, errCommitmentRecord
}
