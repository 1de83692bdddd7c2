package exchange

import (
	"context"
	"io"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/erasure/flow"
)

// paced returns a reader that reports the bytes of body to pace.
func (f *fetch) paced(body io.Reader) io.Reader {
	if f.pace == nil {
		return body
	}
	return pacedReader{body, f.pace}
}

type pacedReader struct {
	body io.Reader
	pace func(int64)
}

func (p pacedReader) Read(b []byte) (int, error) {
	n, err := p.body.Read(b)
	if n > 0 {
		p.pace(int64(n))
	}
	return n, err
}

// paceMoved reports the bytes of a C-MOVE to pace. They went to any node's listener, so they are
// taken from the catalog: the instances received, at the study's mean size.
func (f *fetch) paceMoved(ctx context.Context) error {
	if f.pace == nil || f.result.By != FetchByMove || f.result.Received == 0 {
		return nil
	}
	r, done, err := f.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(f.StudyInstanceUID))
	if err != nil {
		return err
	}
	var bytes, n int64
	for l, fault := range r.Versions(ctx, f.StudyInstanceUID, "") {
		if err = fault; err != nil {
			break
		}
		bytes, n = bytes+l.Instance.Size, n+1
	}
	done() // before pace blocks
	if err != nil && !status.IsNotFound(err) {
		return err
	}
	f.pace(bytes * int64(f.result.Received) / max(n, 1))
	return nil
}

// moveID returns the Message ID of a C-MOVE, or 0 for any.
func (f *fetch) moveID(ctx context.Context) uint16 {
	if f.filing.MoveID == 0 && flow.IsBackground(ctx) {
		return ingest.BackgroundMoveID
	}
	return f.filing.MoveID
}
