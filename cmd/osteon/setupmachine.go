package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"osteon/cmd/osteon/term"
)

// These must agree with deploy/debian/postinst and deploy/systemd/osteon.service.
const (
	serviceUser = "osteon"
	serviceUnit = "osteon.service"
	serviceHome = "/var/lib/osteon"
	packagedDir = serviceHome + "/node"
)

// A machine says as whom the node runs, and who starts it.
type machine struct {
	isPackaged bool                // the node uses the package's configuration file
	user       *syscall.Credential // nil: the node runs as the caller
	systemd    *systemd            // nil: setup starts the node itself
	noService  string              // why systemd is nil
}

// findMachine uses the service and its user only for the package's configuration file.
func findMachine(ctx context.Context, g *Globals) (m machine, err error) {
	if m.isPackaged = g.File == g.installed; !m.isPackaged {
		m.noService = "the service reads only " + g.installed
		return m, nil
	}
	if m.user, err = lookUpUser(serviceUser); err != nil {
		return m, err
	}
	s := &systemd{control: systemctl, units: "/etc/systemd/system"}
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		m.noService = "systemd does not run here"
	} else if _, err := s.control(ctx, "cat", serviceUnit); err != nil || m.user == nil {
		m.noService = "the package, with " + serviceUnit + " and its user, is not installed"
	} else {
		m.systemd = s
	}
	return m, nil
}

// lookUpUser returns nil if there is no such user.
func lookUpUser(name string) (*syscall.Credential, error) {
	u, err := user.Lookup(name)
	if errors.As(err, new(user.UnknownUserError)) || errors.Is(err, fs.ErrNotExist) { // a container may list no users
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look up the user %s: %w", name, err)
	}
	groups, err := u.GroupIds() // one of them may own the TPM
	var ids []uint32
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, unread := strconv.ParseUint(text, 10, 32)
		ids, err = append(ids, uint32(id)), errors.Join(err, unread)
	}
	return &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}, err
}

// asUser runs work as the node's user, so that the node owns the files that work makes.
func (m machine) asUser(work func() error) error {
	if m.user == nil {
		return work()
	}
	err := withCredential(m.user, work)
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w; give the user %s access there, and run osteon setup again", err, serviceUser)
	}
	return err
}

// prepare saves the configuration, and gives the node's user a data directory if none exists.
func (m machine) prepare(file *setupFile, dir string) error {
	if m.user == nil {
		return file.save(noGroup)
	}
	if m.systemd != nil && isBelow(dir, "/home", "/root", "/tmp", "/var/tmp", "/run/user") {
		return fmt.Errorf("%w: the service cannot see %s; choose a directory such as /srv/osteon", term.ErrUsage, dir)
	}
	if err := m.ownDir(dir); err != nil {
		return err
	}
	etc, group := filepath.Dir(file.path), int(m.user.Gid)
	info, err := os.Stat(etc)
	if err != nil {
		return err
	}
	return errors.Join(os.Chown(etc, -1, group), os.Chmod(etc, info.Mode()|0o050), file.save(group))
}

// ownDir makes a missing data directory for the node's user. It also gives that user an empty one,
// such as a new volume.
func (m machine) ownDir(dir string) error {
	dir = filepath.Clean(dir) // with a final slash, Lchown would follow a link
	if err := m.makeDir(dir); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lost+found" }) {
		return err
	}
	if err := os.Lchown(dir, int(m.user.Uid), int(m.user.Gid)); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err == nil && statOf(info).Uid != m.user.Uid && info.Mode()&0o020 == 0 {
		return fmt.Errorf("%w: %s links to a directory of another user; check the link, and give its target to the user %s",
			term.ErrUsage, dir, serviceUser)
	}
	return err
}

func (m machine) makeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := m.makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return os.Lchown(dir, int(m.user.Uid), int(m.user.Gid))
}

func isBelow(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(path+"/", dir+"/") })
}

// A launch is a node that setup has started.
type launch struct {
	pid int    // 0 under systemd
	log string // a file, or the command that shows the log
	// ended returns an error if the node no longer runs.
	ended func(context.Context) error
}

// checkOwner refuses a node whose files its user could not read.
func (m machine) checkOwner(dir string) error {
	info, err := os.Stat(filepath.Join(dir, "node"))
	if err != nil {
		return err
	}
	runner := uint32(os.Geteuid())
	if m.user != nil {
		runner = m.user.Uid
	}
	if owner := statOf(info).Uid; owner != runner && runner != 0 {
		return fmt.Errorf("%w: the node in %s belongs to user ID %d, but would run as user ID %d; "+
			"start it as its owner, or run: chown -hR %d %s", term.ErrUsage, dir, owner, runner, runner, dir)
	}
	return nil
}

// spawn starts the node in the background, in a session of its own, so that it outlives setup.
func (m machine) spawn(configFile, dir string) (launch, error) {
	if err := m.checkOwner(dir); err != nil {
		return launch{}, err
	}
	program, err := os.Executable()
	if err != nil {
		return launch{}, err
	}
	var log *os.File
	writer := machine{user: cmp.Or(m.user, ownerOf(dir))}
	err = writer.asUser(func() (err error) {
		log, err = os.OpenFile(filepath.Join(dir, "osteon.log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		return err
	})
	if err != nil {
		return launch{}, err
	}
	defer log.Close()
	cmd := exec.Command(program, "serve", "--config", configFile)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Credential: m.user}
	// As under systemd, only the file configures the node.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "OSTEON_") })
	if err := cmd.Start(); err != nil {
		return launch{}, fmt.Errorf("start the node: %w", err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }() // ends with the node or with this process
	return launch{pid: cmd.Process.Pid, log: log.Name(), ended: func(context.Context) error {
		select {
		case <-exited:
			return errors.New("the node has stopped: " + lastLogLine(log.Name()))
		default:
			return nil
		}
	}}, nil
}

func lastLogLine(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	const tailBytes = 2000
	f.Seek(-tailBytes, io.SeekEnd) // a shorter file is read from its start
	tail, _ := io.ReadAll(io.LimitReader(f, tailBytes))
	text := strings.TrimSpace(string(tail))
	return strings.TrimPrefix(text[strings.LastIndex(text, "\n")+1:], "osteon: ")
}

// systemd controls the package's service.
type systemd struct {
	control func(ctx context.Context, args ...string) (string, error)
	units   string // the directory for an admin's changes to units
}

func systemctl(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		err = fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, text)
	}
	return text, err
}

// start runs the service now and at every boot.
func (s *systemd) start(ctx context.Context, dir string) (launch, error) {
	if !isBelow(dir, serviceHome) {
		if err := s.allow(ctx, dir); err != nil {
			return launch{}, err
		}
	}
	if _, err := s.control(ctx, "enable", "--now", serviceUnit); err != nil {
		return launch{}, err // systemctl names the command that shows the log
	}
	return launch{log: "journalctl -u osteon", ended: func(ctx context.Context) error {
		if state, err := s.control(ctx, "is-active", serviceUnit); err != nil {
			return fmt.Errorf("the node has stopped, and the service is now %q", state)
		}
		return nil
	}}, nil
}

// allow lets the service wait for dir. The unit of an earlier package also needs ReadWritePaths.
func (s *systemd) allow(ctx context.Context, dir string) error {
	quoted := strings.ReplaceAll(strconv.Quote(dir), "%", "%%")
	return s.amend(ctx, "setup.conf", "[Unit]\nRequiresMountsFor="+quoted+"\n\n[Service]\nReadWritePaths="+quoted+"\n")
}

// amend writes a drop-in file of the service's unit.
func (s *systemd) amend(ctx context.Context, name, text string) error {
	dropIns := filepath.Join(s.units, serviceUnit+".d")
	file := filepath.Join(dropIns, name)
	err := errors.Join(os.MkdirAll(dropIns, 0o755), os.WriteFile(file, []byte(text), 0o644))
	if err == nil { // this program's umask has narrowed both
		err = errors.Join(os.Chmod(dropIns, 0o755), os.Chmod(file, 0o644))
	}
	if err == nil {
		_, err = s.control(ctx, "daemon-reload")
	}
	return err
}
