package audit

import "github.com/cockroachdb/pebble/v2/vfs"

// calmFS keeps a failed fsync of a directory from Pebble, which would panic on a goroutine of its
// own and so end the node. The Store fails instead. From then on no file is removed, because the
// files that replace it may not be durable.
type calmFS struct {
	vfs.FS
	s *Store
}

func (c calmFS) OpenDir(name string) (vfs.File, error) {
	dir, err := c.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return calmDir{dir, c.s}, nil
}

func (c calmFS) Remove(name string) error {
	if c.s.failure() != nil {
		return nil
	}
	return c.FS.Remove(name)
}

func (c calmFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if c.s.failure() != nil {
		return c.Create(newname, category)
	}
	return c.FS.ReuseForWrite(oldname, newname, category)
}

type calmDir struct {
	vfs.File
	s *Store
}

func (d calmDir) Sync() error {
	if err := d.File.Sync(); err != nil {
		_ = d.s.fail(err)
	}
	return nil
}
