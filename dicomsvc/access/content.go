package access

import (
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Content says which parts of a study leave the archive. The zero value lets all of them leave.
type Content string

// The contents. Each includes the ones before it.
const (
	// ContentImages has only the acquired images.
	ContentImages Content = "images"
	// ContentFinal adds the current final reports, and the documents that have no status.
	ContentFinal Content = "final"
	// ContentCurrent has everything but the replaced reports.
	ContentCurrent Content = "current"
	// ContentAll has everything.
	ContentAll Content = "all"
)

var contents = []Content{ContentImages, ContentFinal, ContentCurrent, ContentAll}

// Includes reports whether c has all that another content has. An unknown one has only the images.
func (c Content) Includes(other Content) bool {
	return c == "" || max(slices.Index(contents, c), 0) >= slices.Index(contents, other)
}

// Clean returns a content as a user has typed it, or "" if that is none or the usual one.
// The error wraps status.ErrMalformed.
func (c Content) Clean(usual Content) (Content, error) {
	clean := Content(strings.ToLower(strings.TrimSpace(string(c))))
	switch {
	case c == "" || clean == usual:
		return "", nil
	case !slices.Contains(contents, clean):
		return "", contentError(c)
	}
	return clean, nil
}

type contentError Content

func (e contentError) Error() string {
	return fmt.Sprintf("there is no content %.20q; choose images, final, current or all", string(e))
}

func (contentError) Unwrap() error { return status.ErrMalformed }

// RequireContent refuses a choice of content, or a disc, that an older node would ignore.
// The error wraps status.ErrConflict.
func RequireContent(c *catalog.Catalog, isChosen bool) error {
	if isChosen && !c.Reached(catalog.EditionEdits) {
		return fmt.Errorf("%w: choose what leaves: %w", status.ErrConflict, catalog.ErrEdition)
	}
	return nil
}
