package rescue

import (
	"errors"
	"fmt"
	"io"
)

// An Excerpt yields the key table of a backup, and little or nothing of the audit log behind it.
type Excerpt struct {
	*io.PipeReader
	done chan error
}

// TableOf starts to read a backup. The caller closes the Excerpt.
func TableOf(backup io.Reader) *Excerpt {
	r, w := io.Pipe()
	e := &Excerpt{r, make(chan error, 1)}
	go func() { // ends with the backup, or when r is closed
		table, err := OpenTable(io.TeeReader(backup, w))
		for err == nil {
			_, err = table.Next()
		}
		if errors.Is(err, ErrTable) || errors.Is(err, ErrTableVersion) { // the reader will find that too
			w.Close()
		} else {
			w.CloseWithError(err)
		}
		if errors.Is(err, io.EOF) {
			if _, err = io.Copy(io.Discard, backup); err != nil {
				err = fmt.Errorf("the keys are whole, but the audit log in the backup is damaged: %w", err)
			}
		}
		e.done <- err
	}()
	return e
}

// Wait reads the rest of the backup, and returns an error if a part of it cannot be decrypted. Call
// it once, after the table has been read.
func (e *Excerpt) Wait() error {
	e.Close()
	return <-e.done
}
