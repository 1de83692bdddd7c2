package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/node/config"
)

// actAsOwner makes root use a node's files with the rights of their owner. A command calls it
// before it opens a data directory. It does nothing for other users.
func actAsOwner(dir string) error {
	owner := ownerOf(dir)
	if owner == nil {
		return nil
	}
	abs, err := filepath.Abs(dir)
	if err == nil {
		vfs.Default = ownerFS{vfs.Root(vfs.Default), abs, owner}
	}
	return err
}

// actAsCaller undoes actAsOwner.
func actAsCaller() {
	if o, acting := vfs.Default.(ownerFS); acting {
		vfs.Default = o.FS
	}
}

// ownerOf returns the user as whom root acts in a data directory. It returns nil if the process
// keeps its own rights.
func ownerOf(dir string) *syscall.Credential {
	dir, err := filepath.Abs(dir)
	if os.Geteuid() != 0 || err != nil {
		return nil
	}
	// The owner of a link comes before that of its target. A node may also write to a directory of
	// root through its group.
	paths := []string{dir, dir + "/.", dir + "/node"}
	if isBelow(dir, serviceHome) {
		paths = append(paths, serviceHome)
	}
	for _, path := range paths {
		info, err := os.Lstat(path)
		if err != nil || statOf(info).Uid == 0 {
			continue
		}
		owner, isService := &syscall.Credential{Uid: statOf(info).Uid, Gid: statOf(info).Gid}, false
		if u, err := user.LookupId(fmt.Sprint(owner.Uid)); err == nil {
			isService = u.Username == serviceUser
			if listed, err := lookUpUser(u.Username); listed != nil && err == nil {
				owner = listed
			}
		}
		if id, err := os.Lstat(dir + "/node"); err == nil && statOf(id).Uid == 0 && info.IsDir() && !isService {
			return nil // root runs this node, for example in a container with a user's volume
		}
		if withFileRights(owner, func() error { return nil }) != nil {
			return nil // the root of a container may be unable to act as anybody else
		}
		return owner
	}
	return nil
}

func statOf(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }

// prepareDir is actAsOwner for a node that is about to be created. Root first gives the packaged
// node's directory to the service's user.
func (g *Globals) prepareDir(cfg config.Config) error {
	file, _ := filepath.Abs(g.File)
	if os.Geteuid() == 0 && (file == g.installed && g.Dir == "" || isBelow(cfg.Dir, serviceHome)) {
		service, err := lookUpUser(serviceUser)
		if service != nil && err == nil {
			err = machine{user: service}.ownDir(cfg.Dir)
		}
		if err != nil {
			return err
		}
	}
	return actAsOwner(cfg.Dir)
}

// ownerFS makes every change, and every read in the data directory, with the rights of a node's
// owner. So the node owns the new files, and a link leads only where the owner could go anyway.
// Other reads keep root's rights, because the input of a command may be root's alone.
type ownerFS struct {
	vfs.FS
	dir   string // absolute
	owner *syscall.Credential
}

func (o ownerFS) Unwrap() vfs.FS { return o.FS }

func (o ownerFS) do(work func() error) error {
	err := withFileRights(o.owner, work)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w (root acts as the node's owner, user ID %d: check the path for links, "+
			"let that user enter the directories above it, and run chown -hR %[2]d %s)", err, o.owner.Uid, o.dir)
	}
	return err
}

func (o ownerFS) read(name string, work func() error) error {
	if abs, err := filepath.Abs(name); err == nil && !isBelow(abs, o.dir) {
		return work()
	}
	return o.do(work)
}

func (o ownerFS) Create(name string, c vfs.DiskWriteCategory) (f vfs.File, err error) {
	err = o.do(func() error { f, err = o.FS.Create(name, c); return err })
	return f, err
}

func (o ownerFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (f vfs.File, err error) {
	err = o.do(func() error { f, err = o.FS.OpenReadWrite(name, c, opts...); return err })
	return f, err
}

func (o ownerFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (f vfs.File, err error) {
	err = o.do(func() error { f, err = o.FS.ReuseForWrite(from, to, c); return err })
	return f, err
}

func (o ownerFS) Lock(name string) (f io.Closer, err error) {
	err = o.do(func() error { f, err = o.FS.Lock(name); return err })
	return f, err
}

func (o ownerFS) Link(from, to string) error {
	return o.do(func() error { return o.FS.Link(from, to) })
}

func (o ownerFS) Rename(from, to string) error {
	return o.do(func() error { return o.FS.Rename(from, to) })
}

func (o ownerFS) Remove(name string) error {
	return o.do(func() error { return o.FS.Remove(name) })
}

func (o ownerFS) RemoveAll(name string) error {
	return o.do(func() error { return o.FS.RemoveAll(name) })
}

func (o ownerFS) MkdirAll(name string, perm fs.FileMode) error {
	return o.do(func() error { return o.FS.MkdirAll(name, perm) })
}

func (o ownerFS) Open(name string, opts ...vfs.OpenOption) (f vfs.File, err error) {
	err = o.read(name, func() error { f, err = o.FS.Open(name, opts...); return err })
	return f, err
}

func (o ownerFS) List(name string) (names []string, err error) {
	err = o.read(name, func() error { names, err = o.FS.List(name); return err })
	return names, err
}
