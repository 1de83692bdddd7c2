package webclient

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"osteon/dicomsvc/dicom"
)

// Orthanc reads a file for each match, and answers 500 to every page that needs a lost file. The
// functions here list the matches around such a file.

// An unreadableError ends a list that is complete but for this many matches.
type unreadableError int

func (e unreadableError) Error() string {
	return fmt.Sprintf("the DICOMweb server answers 500 for %d matches", int(e))
}

// Unreadable is the method by which package remote knows the error.
func (e unreadableError) Unreadable() int { return int(e) }

// blamesMatch reports whether a page failed for its content: a later page of the query works.
func (c *Client) blamesMatch(ctx context.Context, q query, offset int, err error) bool {
	if c.isProbing || StatusOf(err) != http.StatusInternalServerError {
		return false
	}
	if _, err = c.page(ctx, q.at(offset+distantOffset, 1), noMore); refusesOffset(err) {
		_, err = c.page(ctx, q.at(offset+q.size, 1), noMore)
	}
	return err == nil
}

// bisect reads a page in ever smaller parts. It passes nil for a match that fails on its own.
// isFull is false if the server had fewer matches, or if each wanted no more.
func (c *Client) bisect(ctx context.Context, q query, offset, size int, each func(*dicom.Dataset) bool) (isFull bool, err error) {
	count, wanted := 0, true
	_, err = c.page(ctx, q.at(offset, size), func(match *dicom.Dataset) bool {
		count, wanted = count+1, each(match)
		return wanted
	})
	switch {
	case StatusOf(err) != http.StatusInternalServerError:
		return wanted && count == size, err
	case size == 1:
		return each(nil), nil
	}
	if isFull, err = c.bisect(ctx, q, offset, size/2, each); !isFull || err != nil {
		return false, err
	}
	return c.bisect(ctx, q, offset+size/2, size-size/2, each)
}

// seriesPages is pages for the series of a study. It finds an unreadable series by its instances.
func (c *Client) seriesPages(ctx context.Context, q query, each func(*dicom.Dataset) bool) error {
	listed, wanted := map[string]bool{}, true
	err := c.pages(ctx, q, func(series *dicom.Dataset) bool {
		listed[series.String(q.unique)] = true
		return each(series)
	})
	left, ok := err.(unreadableError)
	if !ok {
		return err
	}
	q.level, q.unique, q.single = "IMAGE", dicom.SOPInstanceUID, false
	q.target = strings.Replace(q.target, "/series?", "/instances?", 1)
	// If this search fails, the series stay unreadable, which is the error to report.
	_ = c.pages(ctx, q, func(instance *dicom.Dataset) bool {
		if uid := instance.String(dicom.SeriesInstanceUID); uid != "" && !listed[uid] {
			listed[uid], left = true, left-1
			wanted = each(dicom.ItemWith(dicom.SeriesInstanceUID, uid))
		}
		return wanted && left > 0
	})
	if wanted && left > 0 {
		return left
	}
	return nil
}
