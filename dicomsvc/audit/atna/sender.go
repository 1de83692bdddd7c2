package atna

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/internal/job"
)

const (
	batchRecordsMax = 500
	batchTimeout    = 30 * time.Second
	pollInterval    = time.Second
	retryMax        = 30 * time.Second
)

// A Queue holds the records that the repository does not have yet.
type Queue interface {
	// Next returns up to max of the oldest records, and leaves them in the queue.
	Next(max int) ([]audit.Record, error)
	// Advance removes the records up to and including last.
	Advance(last audit.Record) error
}

// Config is what a Sender needs. Every field but QueryOf and Jobs is required.
type Config struct {
	Queue Queue
	// QueryOf returns the query of a record, or the zero value.
	QueryOf func(*audit.Record) audit.Query
	// Dial opens a TCP connection to the repository.
	Dial func(context.Context) (net.Conn, error)
	// TLS returns the configuration for one connection, so that renewed certificates take effect.
	TLS func() (*tls.Config, error)
	Log *slog.Logger
	// Jobs gets the status of the background work. It may be nil.
	Jobs *job.Runner
}

// A Sender forwards audit records to one repository.
type Sender struct {
	cfg Config

	mu      sync.Mutex
	failure error // of the last batch
}

// NewSender returns a Sender. It sends nothing until Run is called.
func NewSender(cfg Config) *Sender { return &Sender{cfg: cfg} }

// Failure returns why the last batch was not delivered, or nil.
func (s *Sender) Failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// Run forwards records until ctx ends. It retries a failed batch with growing pauses.
func (s *Sender) Run(ctx context.Context) {
	for retry := pollInterval; ctx.Err() == nil; {
		sent, err := s.SendBatch(ctx)
		if s.cfg.Jobs != nil {
			s.cfg.Jobs.Report(ctx, "send audit records to the repository", err)
		}
		pause := pollInterval
		switch {
		case err != nil:
			pause, retry = retry, min(2*retry, retryMax)
		case sent == batchRecordsMax:
			pause, retry = 0, pollInterval
		default:
			retry = pollInterval
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

// SendBatch delivers the oldest records of the queue, and returns their number.
func (s *Sender) SendBatch(ctx context.Context) (sent int, err error) {
	records, err := s.cfg.Queue.Next(batchRecordsMax)
	if err == nil && len(records) > 0 {
		if err = s.deliver(ctx, records); err == nil {
			err = s.cfg.Queue.Advance(records[len(records)-1])
		}
	}
	if ctx.Err() == nil {
		s.report(err)
	}
	if err != nil {
		return 0, err
	}
	return len(records), nil
}

// report logs the start and the end of an outage. An outage makes no audit record, because each such
// record would lengthen the queue.
func (s *Sender) report(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil && s.failure == nil:
		s.cfg.Log.Warn("audit repository unreachable; records are queued", "err", err)
	case err == nil && s.failure != nil:
		s.cfg.Log.Info("audit repository reachable again")
	}
	s.failure = err
}

func (s *Sender) deliver(ctx context.Context, records []audit.Record) error {
	settings, err := s.cfg.TLS()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	plain, err := s.cfg.Dial(ctx)
	if err != nil {
		return err
	}
	defer plain.Close()
	defer context.AfterFunc(ctx, func() { plain.Close() })()
	conn := tls.Client(plain, settings)
	if err := conn.HandshakeContext(ctx); err != nil {
		return fmt.Errorf("TLS handshake: %w", err)
	}
	var frames []byte
	for i := range records {
		var q audit.Query
		if s.cfg.QueryOf != nil {
			q = s.cfg.QueryOf(&records[i])
		}
		documents, err := messages(&records[i], q)
		if err != nil {
			return err
		}
		frames = frames[:0]
		for _, m := range documents {
			frames = appendFrame(frames, &records[i], m)
		}
		if _, err := conn.Write(frames); err != nil {
			return fmt.Errorf("the repository dropped the connection; check that it trusts this node's certificate: %w", err)
		}
	}
	err = conn.CloseWrite()
	if err == nil {
		// A repository that stops before it has read everything resets the connection.
		_, err = io.Copy(io.Discard, conn)
	}
	if err != nil {
		return fmt.Errorf("the repository did not confirm the messages; check that it trusts this node's certificate: %w", err)
	}
	return nil
}
