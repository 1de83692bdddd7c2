package main

import (
	"errors"
	"fmt"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// withCredential runs work with the whole process as another user, and then becomes root again.
// Only the saved IDs stay root's, and a program that work starts does not inherit those.
func withCredential(c *syscall.Credential, work func() error) (err error) {
	defer func() {
		err = errors.Join(err, syscall.Setresuid(0, 0, 0), syscall.Setresgid(0, 0, 0), syscall.Setgroups(nil))
	}()
	var groups []int
	for _, id := range c.Groups {
		groups = append(groups, int(id))
	}
	uid, gid := int(c.Uid), int(c.Gid)
	err = errors.Join(syscall.Setgroups(groups), syscall.Setresgid(gid, gid, 0), syscall.Setresuid(uid, uid, 0))
	if err != nil {
		return fmt.Errorf("become the user %s: %w", serviceUser, err)
	}
	return work()
}

// withFileRights runs work with another user's rights to files. Other goroutines keep root's.
func withFileRights(c *syscall.Credential, work func() error) error {
	runtime.LockOSThread() // these calls of package unix change only the calling thread
	defer runtime.UnlockOSThread()
	var groups []int
	for _, id := range c.Groups {
		groups = append(groups, int(id))
	}
	before, err := unix.Getgroups()
	if err != nil {
		return err
	}
	if err := unix.Setgroups(groups); err != nil {
		return fmt.Errorf("act as user ID %d: %w", c.Uid, err)
	}
	defer unix.Setgroups(before)
	gid, _ := unix.SetfsgidRetGid(int(c.Gid))
	defer unix.Setfsgid(gid)
	uid, _ := unix.SetfsuidRetUid(int(c.Uid))
	defer unix.Setfsuid(uid)
	if now, _ := unix.SetfsuidRetUid(-1); now != int(c.Uid) { // setfsuid(2) reports no errors
		return fmt.Errorf("act as user ID %d: %w", c.Uid, syscall.EPERM)
	}
	return work()
}
