// Package compressor decides whether a node compresses data sets, and tells the container's writer
// where their pixels lie. Ingest and sealing share it.
//
// The container (package compress) knows no DICOM. What this package tells it is only a hint: a
// header that lies about its pixels costs space, but never changes the bytes that are read back.
//
// # Invariants and locking
//
// No container is written before the ring has reached [catalog.EditionCompressed], because older
// releases would take it for a data set.
//
// The package has no loop and no lock.
package compressor

import (
	"crypto/sha256"
	"io"
	"log/slog"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/load"
	"osteon/erasure/compress"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

// A Compressor starts the containers of one node. It is safe for concurrent use. A nil Compressor
// never compresses.
type Compressor struct {
	// Off is set if the admin has turned compression off.
	Off bool
	// Reached is [catalog.Catalog.Reached].
	Reached func(edition int) bool
	Stats   *load.Stats
	Log     *slog.Logger
}

// On reports whether this node compresses the data sets that it receives and seals.
func (c *Compressor) On() bool {
	return c != nil && !c.Off && (c.Reached(catalog.EditionCompressed) || plant.Is(plant.CompressedBeforeFinalize))
}

// A Writer compresses one data set. The caller must close it.
type Writer struct {
	*compress.Writer
	owner *Compressor
}

// Begin starts a container in w for a data set in the given transfer syntax. It returns nil if the
// data set must be stored as it is.
func (c *Compressor) Begin(w io.Writer, syntax string) *Writer {
	if !c.On() {
		return nil
	}
	container := compress.NewWriter(w)
	if dicom.SyntaxOf(syntax).Deflated {
		container.Expect(compress.Region{Length: -1, Opaque: true})
	}
	return &Writer{Writer: container, owner: c}
}

// ExpectPixels chooses the method for the pixel data at which the scanner's Header has stopped.
// Call it before the scanner reads on.
func (w *Writer) ExpectPixels(scanner *dicom.Scanner) {
	if region, ok := pixelRegion(scanner); ok {
		w.Expect(region)
	}
}

// End completes the container. digest is the SHA-256 of all that was written.
func (w *Writer) End(digest [sha256.Size]byte) error {
	summary, err := w.Finish(digest)
	if summary.Mismatches > 0 {
		w.owner.Stats.CompressMismatches.Add(int64(summary.Mismatches))
		w.owner.Log.Error("compressed chunks decoded to other bytes and were stored uncompressed: test this node's memory and processor",
			"chunks", summary.Mismatches)
	}
	return err
}
