package main

import (
	"errors"
	"fmt"
	"syscall"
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
