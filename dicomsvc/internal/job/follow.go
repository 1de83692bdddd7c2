package job

import (
	"context"
	"errors"

	"osteon/raft/catalog"
)

// feedPage is how many changes are read at once.
const feedPage = 256

// A Follower handles the catalog's change feed.
type Follower struct {
	// Page handles some changes, in their order. After an error it gets them again.
	Page func(changes []catalog.ChangeEntry) error
	// Gap is called if the feed has dropped changes that the follower has not seen. It must scan the
	// catalog again or record a fault. The follower then goes on after last.
	Gap func(last uint64) error
	// Pages bounds the pages of one call. Zero means all.
	Pages int
}

// Follow passes the changes after a position to f. It returns the new position, also with an error,
// and whether the feed has more.
func Follow(ctx context.Context, c *catalog.Reader, position uint64, f Follower) (_ uint64, more bool, err error) {
	for page := 1; ; page++ {
		changes, last, err := c.Changes(ctx, position, feedPage)
		next := max(position, last)
		if errors.Is(err, catalog.ErrTooOld) {
			err = f.Gap(last)
		} else if err == nil && len(changes) > 0 {
			next, err = changes[len(changes)-1].Number, f.Page(changes)
		}
		if err != nil {
			return position, false, err
		}
		if position = next; position >= last || page == f.Pages {
			return position, position < last, nil
		}
	}
}
