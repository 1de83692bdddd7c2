package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/parse"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/rootkey"
)

// keyFlags choose what locks the root key of a new node.
type keyFlags struct {
	TPM      string `name:"tpm" help:"The TPM 2.0 that locks the node's root key, if it exists." default:"/dev/tpmrm0" type:"path" placeholder:"PATH"`
	PlainKey bool   `help:"Keep the root key as a plain file beside the data. Whoever gets the disks can then read the images."`

	usesTPM bool
}

// chooseLock takes the lock that the configuration names, or else the TPM. A plain key needs the
// admin's word. read is nil in a script.
func (f *keyFlags) chooseLock(ctx context.Context, m machine, chosen config.RootKeyConfig, dir string, read func(string) (string, error)) error {
	env := config.Env{}.Filled()
	switch {
	case f.PlainKey && !chosen.Source().IsZero():
		return fmt.Errorf("%w: the configuration locks the root key; leave out --plain-key, or remove root_key there", term.ErrUsage)
	case chosen.TPM != "":
		return m.grant(ctx, chosen.TPM)
	case f.PlainKey, chosen.Plain, len(chosen.Command) > 0, member.RootKeyIsElsewhere(env.FS, dir):
		return nil
	}
	why := "this machine has no TPM 2.0"
	if !isAbsent(f.TPM) {
		err := m.grant(ctx, f.TPM)
		if err == nil {
			err = m.asUser(func() error { return rootkey.New(config.RootKeyConfig{TPM: f.TPM}, env).Check(ctx) })
		}
		if f.usesTPM = err == nil; f.usesTPM {
			return nil
		}
		why = err.Error()
	}
	if read != nil {
		answer, err := read("Nothing can lock the root key: " + why + ".\nWhoever gets the disks can then read the images. Keep it as a plain file? [no]: ")
		if f.PlainKey = slices.Contains([]string{"y", "yes"}, strings.ToLower(parse.Trim(answer))); f.PlainKey || err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: nothing can lock the root key: %s.\nSet root_key.command in the configuration; see guide/root-key.md in the manual.\n"+
		"If the disks are protected in another way, add --plain-key", term.ErrUsage, why)
}

// grant lets the service use a TPM device: its user joins the device's group, and its unit sees the device.
func (m machine) grant(ctx context.Context, tpm string) error {
	info, err := os.Stat(tpm)
	if err != nil || m.user == nil || info.Mode()&fs.ModeCharDevice == 0 {
		return err
	}
	if group := statOf(info).Gid; group == 0 {
		return fmt.Errorf("only root can use %s; install the package tpm-udev, which gives it to a group", tpm)
	} else if !slices.Contains(m.user.Groups, group) {
		if out, err := exec.CommandContext(ctx, "usermod", "-aG", strconv.Itoa(int(group)), serviceUser).CombinedOutput(); err != nil {
			return fmt.Errorf("add the user %s to the group of %s: %w: %s", serviceUser, tpm, err, out)
		}
		m.user.Groups = append(m.user.Groups, group)
	}
	if m.systemd == nil {
		return nil
	}
	return m.systemd.amend(ctx, "tpm.conf", "[Service]\nPrivateDevices=no\nDevicePolicy=closed\nDeviceAllow="+tpm+" rw\n")
}
