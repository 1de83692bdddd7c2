package engine

import (
	"errors"
	"fmt"
)

// ErrAborted means that Pebble did not return from a write, because the disk failed.
var ErrAborted = errors.New("the database failed")

// A Guard turns the ways in which Pebble aborts a write into errors. Pebble calls its logger's
// Fatalf, which ends the goroutine, or it panics, or it gets stuck as rotation.go explains.
type Guard struct {
	stuck chan struct{}
	cause error // set before stuck is closed
}

// Stuck returns an error once the database could not rotate its write-ahead log. Do not close
// such a database, because Close would wait for ever.
func (g *Guard) Stuck() error {
	select {
	case <-g.stuck:
		return g.cause
	default:
		return nil
	}
}

// Do runs write and returns its result, or an error that wraps ErrAborted. A stuck database
// may still be applying the batch of a concurrent write, so do not recycle that batch.
func (g *Guard) Do(write func() error) error {
	if err := g.Stuck(); err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() { // ends with the write, or never if the database gets stuck
		err := errFatal
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("%w: %v", ErrAborted, p)
			}
			result <- err
		}()
		err = write()
	}()
	select {
	case err := <-result:
		return err
	case <-g.stuck:
		return g.cause
	}
}

var errFatal = fmt.Errorf("%w, its log says why", ErrAborted)
