package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/node/config"
)

// ownerFS is the file system of a process that runs as root. It gives each new file to the owner of
// its directory, so that a node can read all that a command has written. The command stays root,
// because only root may be able to read its input, such as a recovery key.
type ownerFS struct{ vfs.FS }

// callerFS is for output that belongs to the caller and not to a node, such as rescued images.
func callerFS() vfs.FS { return vfs.Root(vfs.Default) }

func (o ownerFS) Unwrap() vfs.FS { return o.FS }

func (o ownerFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := o.FS.Create(name, c)
	return inherited(name, f, err)
}

func (o ownerFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := o.FS.OpenReadWrite(name, c, opts...)
	return inherited(name, f, err)
}

func (o ownerFS) Lock(name string) (io.Closer, error) {
	lock, err := o.FS.Lock(name)
	return inherited(name, lock, err)
}

func (o ownerFS) MkdirAll(dir string, perm fs.FileMode) error {
	parent := filepath.Dir(filepath.Clean(dir))
	if !isAbsent(dir) || parent == dir {
		return o.FS.MkdirAll(dir, perm)
	}
	if err := o.MkdirAll(parent, perm); err != nil {
		return err
	}
	if err := o.FS.MkdirAll(dir, perm); err != nil {
		return err
	}
	return inheritOwner(filepath.Clean(dir))
}

// inherited passes on the result of opening a file, after inheritOwner.
func inherited[F io.Closer](name string, f F, err error) (none F, _ error) {
	if err != nil {
		return none, err
	}
	if err := inheritOwner(name); err != nil {
		return none, errors.Join(fmt.Errorf("give %s to the owner of its directory: %w", name, err), f.Close())
	}
	return f, nil
}

// inheritOwner gives a file of root to the owner of its directory. It works on the open directory,
// so that this owner cannot redirect it with a symbolic link.
func inheritOwner(path string) error {
	dir, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	model, err := dir.Stat(".")
	if err != nil {
		return err
	}
	// A node may write to a directory of root through its group. Its key then names its user.
	if statOf(model).Uid == 0 && model.Mode()&0o022 == 0o020 {
		if key, err := dir.Lstat("root.key"); err == nil {
			model = key
		}
	}
	owner, name := statOf(model), filepath.Base(path)
	if owner.Uid == 0 {
		return nil
	}
	if file, err := dir.Lstat(name); err != nil || statOf(file).Uid != 0 {
		return err
	}
	err = dir.Lchown(name, int(owner.Uid), int(owner.Gid))
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) {
		return nil // a container may run its node as a root who cannot give files away
	}
	return err
}

func statOf(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }

// prepareServiceDir gives the service's user the directory in which root is about to create the
// packaged node. Its files then follow by ownerFS.
func (g *Globals) prepareServiceDir(cfg config.Config) error {
	file, _ := filepath.Abs(g.File)
	if os.Geteuid() != 0 || (file != g.installed || g.Dir != "") && !isBelow(cfg.Dir, serviceHome) {
		return nil
	}
	user, err := lookUpUser(serviceUser)
	if user == nil || err != nil {
		return err
	}
	return machine{user: user}.ownDir(cfg.Dir)
}
