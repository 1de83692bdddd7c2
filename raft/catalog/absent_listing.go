package catalog

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"
)

// This file orders the uncopied studies of a source by the time at which they were listed.

func keyListing(source string, u StudyUpdate) []byte {
	return append(keyCountOf(absentByListing, source), u.key()[2:]...)
}

func (s recordShare) listing(uid string) StudyUpdate {
	return StudyUpdate{At: time.Unix(0, s.listed), UID: uid}
}

// EachListing visits the uncopied studies of a source in the order of their listing time and UID,
// from start on. Errors: ErrStudiesNotIndexed.
func EachListing(ctx context.Context, r *Reader, source string, start StudyUpdate, visit func(StudyUpdate) (more bool, err error)) error {
	return r.read(ctx, func(v *view) error {
		now, err := v.absentNow(source)
		if err != nil {
			return err
		}
		fresh := slices.DeleteFunc(now.listings, func(u StudyUpdate) bool { return u.compare(start) < 0 })
		slices.SortFunc(fresh, StudyUpdate.compare)
		more, prefix := true, keyCountOf(absentByListing, source)
		err = v.walk(keyListing(source, start), after(prefix), func(key, _ []byte) (_ bool, err error) {
			if key = bytes.TrimPrefix(key, prefix); len(key) < 8 {
				return false, fmt.Errorf("%w key of an index", ErrMalformed)
			}
			u := StudyUpdate{At: time.Unix(0, int64(binary.BigEndian.Uint64(key))), UID: string(key[8:])}
			for ; more && err == nil && len(fresh) > 0 && fresh[0].compare(u) < 0; fresh = fresh[1:] {
				more, err = visit(fresh[0])
			}
			if _, stale := now.changed[shelfCorrected][u.UID]; more && err == nil && !stale {
				more, err = visit(u)
			}
			return more, err
		})
		for ; more && err == nil && len(fresh) > 0; fresh = fresh[1:] {
			more, err = visit(fresh[0])
		}
		return err
	})
}
