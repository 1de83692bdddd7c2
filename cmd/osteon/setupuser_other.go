//go:build !linux

package main

import (
	"errors"
	"syscall"
)

func withCredential(*syscall.Credential, func() error) error {
	return errors.New("the service exists only on Linux; add --dir DIR for a node that runs as you")
}

func withFileRights(*syscall.Credential, func() error) error { return errors.ErrUnsupported }
