package rescue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"osteon/erasure"
	"osteon/raft/catalog"
)

// This file keeps the files that the ring did not show out of Config.Out. An import of that folder
// would show them again.

// versionsDir is the folder in Config.Rejected for the versions of an instance that were not served.
const versionsDir = "versions"

// questionedDir is the folder in Config.Rejected for reports that may be about another patient. A new
// archive does not know that question, and would show them to the patient.
const questionedDir = "in-question"

// formerRejectedDir is the folder in Config.Out to which release 1.0.0 wrote rejected instances.
const formerRejectedDir = "rejected"

// ErrNoPlace says that files must leave Config.Out, and that Config.Rejected is empty.
var ErrNoPlace = errors.New("the output has files of an earlier rescue that the ring did not show")

// servedAs returns the UID that a decision gave to a version, or else its own.
func (r *run) servedAs(in *erasure.ManifestInstance) string {
	return cmp.Or(r.table.amended.served[in.Version].ServedAs, in.SOPInstanceUID)
}

// served reports whether a version is the one that the ring served under its UID. isKnown is false if
// neither a decision nor a current catalog tells.
func (r *run) served(ctx context.Context, in *erasure.ManifestInstance) (isServed, isKnown bool) {
	uid := r.servedAs(in)
	if decided, ok := r.table.amended.names[uid]; ok {
		return decided == in.Version, true
	}
	if r.cfg.Catalog == nil || r.tableNewer {
		return false, false
	}
	shown, err := r.cfg.Catalog.ServedAs(ctx, uid)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		r.cfg.Log.Warn("the served version was not read from the catalog; using the first one", "err", err)
	}
	return shown.Instance.Version == in.Version, err == nil
}

// mayHaveShown reports whether the ring may have shown a version that rescue sets apart. A version that
// the catalog lacks may be a device's correction, and an expired image may have been sent again.
func (r *run) mayHaveShown(ctx context.Context, in *erasure.ManifestInstance, out leaving, isKnown bool) bool {
	rejected := out.rejected
	isDeleted := slices.ContainsFunc(r.rejections.causes[instanceName{out.study, out.uid}], func(c cause) bool { return c.reason == catalog.RejectedForQuality })
	if r.cfg.Catalog == nil {
		return true
	} else if rejected != 0 && (rejected != catalog.RejectedAsExpired || isDeleted) {
		return false
	}
	_, err := r.cfg.Catalog.Find(ctx, in.Version)
	return err != nil || rejected == 0 && !isKnown || rejected != 0 && r.tableNewer
}

// setApart moves a file or a folder that an earlier rescue wrote to Config.Out into Config.Rejected.
// The two may be on different disks.
func (r *run) setApart(from, to string) error {
	fs := r.cfg.FS
	path := fs.PathJoin(r.cfg.Out, from)
	info, err := fs.Stat(path)
	switch {
	case err != nil:
		return nil // there is no such file
	case r.cfg.Rejected == "":
		err = ErrNoPlace
	case info.IsDir():
		var names []string
		names, err = fs.List(path)
		for _, name := range names {
			if err := r.setApart(fs.PathJoin(from, name), fs.PathJoin(to, name)); err != nil {
				return err
			}
		}
	default:
		err = r.write(fs.PathJoin(r.cfg.Rejected, to), func(w io.Writer) error {
			f, err := fs.Open(path)
			if err != nil {
				return err
			}
			_, err = io.Copy(w, f)
			return cmp.Or(err, f.Close())
		})
	}
	if err == nil {
		err = fs.Remove(path)
	}
	if err != nil {
		return &writeError{fs.PathJoin(r.cfg.Rejected, to), fmt.Errorf("move it from %s: %w", path, err)}
	}
	return nil
}
