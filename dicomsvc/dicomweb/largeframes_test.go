package dicomweb

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/layout"
	"osteon/dicomsvc/pixel"
)

func TestOnlyLargeFramesWaitAtTheGate(t *testing.T) {
	gate, photo := make(largeFrameGate, 1), pixel.Format{Columns: 8000, Rows: 6000, Samples: 3}
	leave, err := gate.enter(t.Context(), photo)
	if err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := gate.enter(ended, photo); !errors.Is(err, context.Canceled) {
		t.Errorf("a second photo: got %v, want it to wait", err)
	}
	if _, err := gate.enter(ended, pixel.Format{Columns: 4096, Rows: 5625, Samples: 1}); err != nil {
		t.Errorf("a mammogram waits: %v", err)
	}
	if leave(); len(gate) != 0 {
		t.Error("the photo kept its token")
	}
}

func TestLargeSlideWaitsAtTheGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tile, across = 256, 32
		header := &dicom.Dataset{}
		header.SetInt(dicom.Columns, tile)
		header.SetInt(dicom.Rows, tile)
		header.SetInt(dicom.TotalPixelMatrixColumns, tile*across)
		header.SetInt(dicom.TotalPixelMatrixRows, tile*across)
		mosaic, err := layout.Plan(t.Context(), header, across*across, nil)
		if err != nil {
			t.Fatal(err)
		}
		g := &rendering{
			server: &Server{painters: make(chan struct{}, 1)}, // its gate never opens
			img:    &pixel.Image{Format: pixel.Format{Columns: tile, Rows: tile, Samples: 3}},
			mosaic: mosaic,
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := g.paint(ctx, 1, mediaJPEG); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the slide to wait", err)
		}
	})
}
