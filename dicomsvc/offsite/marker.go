package offsite

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/dicomsvc/status"
	"osteon/erasure/bucket"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func (c *Copier) placeID() string {
	sum := sha256.Sum256([]byte(c.to().String()))
	return fmt.Sprintf("%x", sum[:8])
}

func (c *Copier) marker(ctx context.Context, want string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, copyMarkerWait)
	defer cancel()
	return markerIn(ctx, c.to(), want)
}

// markerIn returns the text of the marker, or "" if there is none. A version that begins with want
// counts even behind a delete marker or an overwrite.
func markerIn(ctx context.Context, in *bucket.Bucket, want string) (string, error) {
	text, err := readMarker(in.Open(ctx, copiedMarker))
	if err == nil && !strings.HasPrefix(text, want) {
		_, text, err = findMarker(ctx, in, want)
	}
	return text, err
}

// copyID returns the number under which a node records what the copy with this marker holds.
func copyID(marker []byte) uint64 {
	sum := sha256.Sum256(marker)
	return binary.LittleEndian.Uint64(sum[:])
}

// there returns nil while the place is the one that begin has found.
func (c *Copier) there(ctx context.Context) error {
	if have, err := c.marker(ctx, c.marked); err != nil || have != c.marked {
		return errors.Join(fmt.Errorf("the copy is no longer in %s: check that the volume is mounted", c.to()), err)
	}
	return nil
}

var errNotBegun = errors.New("another node must start the copy: check that all nodes have copy.to in their configuration")

// begin finds the place where the ring's copy is, by the marker in it, or takes an empty one. What is away, unmounted or another ring's is left alone.
func (c *Copier) begin(ctx context.Context) error {
	to := c.to()
	want, err := setting.CopyPlace.Key(c.placeID()).Get(c.cfg.Catalog)
	if err != nil && !status.IsNotFound(err) {
		return err
	}
	c.id = copyID([]byte(want))
	have, err := c.marker(ctx, cmp.Or(want, c.cfg.RingID.String()+" "))
	own := strings.HasPrefix(have, c.cfg.RingID.String()+" ")
	switch {
	case err != nil:
		return err
	case have != "" && !own:
		return fmt.Errorf("%s holds the copy of another ring: set copy.to to a different location", to)
	case len(want) > 0 && have != want:
		return fmt.Errorf("this ring's copy is not in %s: check that the volume is mounted; if the copy is lost, start a new one with osteon copy --anew", to)
	case len(want) > 0:
		if have != c.marked { // another copy, which has nothing yet
			c.search = search{}
		}
		c.marked = have
		return nil
	case !c.looksAfter(), !own && c.cfg.Ring.Restoring():
		return errNotBegun
	case !own:
		var id [16]byte
		if _, err := io.ReadFull(c.cfg.Rand, id[:]); err != nil {
			return err
		}
		have = fmt.Sprintf("%s %x", c.cfg.RingID, id)
		if err := to.Put(ctx, copiedMarker, int64(len(have)), strings.NewReader(have), c.lockedUntil(c.cfg.Now())); err != nil {
			return err
		}
	}
	if err := c.cfg.Ring.Propose(ctx, setting.CopyPlace.Key(c.placeID()).Put(have)); err != nil {
		return err
	}
	return c.begin(ctx)
}

// Reset makes the ring forget all of its off-ring copies. The ring then starts a new copy at the
// configured place.
func (c *Copier) Reset(ctx context.Context, by catalog.Principal) error {
	places, err := setting.CopyPlace.All(ctx, c.cfg.Catalog)
	for _, p := range places {
		err = errors.Join(err, c.cfg.Ring.ProposeAs(ctx, by, setting.CopyListed.Key(p.ID).Remove()), c.cfg.Ring.ProposeAs(ctx, by, p.Remove()))
	}
	return err
}

func readMarker(f bucket.File, err error) (string, error) {
	if errors.Is(err, bucket.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.NewSectionReader(f, 0, min(f.Size(), markerBytesMax)))
	return string(text), err
}

// findMarker returns the newest version of the marker whose text begins with want. Failing that, it
// returns the newest version with any text, or an empty text.
func findMarker(ctx context.Context, in *bucket.Bucket, want string) (v bucket.Version, text string, err error) {
	all, err := in.Versions(ctx, copiedMarker)
	if err != nil {
		return v, "", err
	}
	for _, next := range bucket.WithContent(all) {
		has, err := readMarker(in.OpenVersion(ctx, next))
		if err != nil || strings.HasPrefix(has, want) {
			return next, has, err
		}
		if text == "" {
			v, text = next, has
		}
	}
	return v, text, nil
}

// Tends reports whether this node writes what one node writes for the whole ring, such as the backup.
// It returns an error if the place does not have the ring's marker.
func (c *Copier) Tends(ctx context.Context) (bool, error) {
	if c.to() == nil || !c.looksAfter() {
		return false, nil
	}
	want, err := setting.CopyPlace.Key(c.placeID()).Get(c.cfg.Catalog)
	if status.IsNotFound(err) {
		return false, nil
	}
	if have, unread := c.marker(ctx, want); err != nil || unread != nil || have != want {
		return false, errors.Join(fmt.Errorf("this ring's copy is not in %s; see osteon copy", c.to()), err, unread)
	}
	return true, nil
}

// LockFor returns how long an object in the copy is locked, or zero if it is not.
func (c *Copier) LockFor() time.Duration {
	if !c.locks() {
		return 0
	}
	return c.policy.Keep
}
