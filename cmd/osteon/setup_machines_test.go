//go:build full && linux

package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A wan joins network namespaces with a delay. It carries the packets itself, because many kernels
// lack netem.
type wan struct {
	oneWay time.Duration
	wires  sync.Map // the TUN device of each netip.Addr
}

func (w *wan) attach(t *testing.T, address string) *netns {
	t.Helper()
	n := newNetns(t)
	var fd int
	err := n.within(func() error {
		request, err := unix.NewIfreq("wan0")
		if err != nil {
			return err
		}
		if fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0); err != nil {
			return err
		}
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		return unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	})
	if err != nil {
		t.Fatalf("make a TUN device: %v", err)
	}
	wire := os.NewFile(uintptr(fd), address)
	t.Cleanup(func() { wire.Close() })
	n.must(t, "link set lo up\naddr add "+address+"/24 dev wan0\nlink set wan0 up\n", "ip", "-batch", "-")
	w.wires.Store(netip.MustParseAddr(address), wire)
	go carry(wire, w.oneWay, w.route) // until the wire is closed
	return n
}

// route returns the wire to which an IP packet is addressed, or nil.
func (w *wan) route(packet []byte) *os.File {
	if isIPv4 := packet[0]>>4 == 4; !isIPv4 {
		return nil
	}
	wire, _ := w.wires.Load(netip.AddrFrom4([4]byte(packet[16:20])))
	to, _ := wire.(*os.File)
	return to
}

// carry delays each packet of a TUN or TAP device, and writes it to the device that route names.
// It ends when from is closed.
func carry(from *os.File, delay time.Duration, route func(packet []byte) *os.File) {
	type packet struct {
		bytes []byte
		due   time.Time
	}
	underWay := make(chan packet, 10000)
	defer close(underWay)
	go func() { // ends with carry
		for p := range underWay {
			time.Sleep(time.Until(p.due))
			if to := route(p.bytes); to != nil {
				_, _ = to.Write(p.bytes) // a failure is a lost packet
			}
		}
	}()
	for buffer := make([]byte, 2048); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		underWay <- packet{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
	}
}

// A testMachine has its own network, processes and files. Its files begin as those of the real
// machine, and every change stays in memory. The repository is at /src.
type testMachine struct {
	t        *testing.T
	root     string
	pid      int
	powerOff func()
}

// bootScript is the machine's first process. It ends when the test closes its input. It ignores
// SIGCHLD, so that the kernel removes the processes that end.
const bootScript = `
mount -t tmpfs -o size=8g none "$1"
cd "$1"
mkdir upper work root
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work none root
mount -t proc none root/proc
mount -t tmpfs none root/run
mount --rbind /dev root/dev
mkdir -p root/src
mount --bind -o ro "$2" root/src
echo booted
exec env --ignore-signal=CHLD cat
`

func bootMachine(t *testing.T, n *netns) *testMachine {
	t.Helper()
	dir := t.TempDir()
	source, _ := filepath.Abs("../..")
	first := exec.Command("sh", "-ec", bootScript, "boot", dir, source)
	first.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID, Unshareflags: unix.CLONE_NEWNS}
	input, _ := first.StdinPipe()
	said, _ := first.StdoutPipe()
	first.Stderr = first.Stdout
	if err := n.within(first.Start); err != nil {
		t.Fatal(err)
	}
	m := &testMachine{t, dir + "/root", first.Process.Pid, sync.OnceFunc(func() {
		input.Close() // the kernel kills the other processes when the first one ends
		first.Wait()
	})}
	t.Cleanup(m.powerOff)
	if line, _ := bufio.NewReader(said).ReadString('\n'); line != "booted\n" {
		t.Fatalf("the machine did not boot: %s", line)
	}
	return m
}

// try runs a shell command as root.
func (m *testMachine) try(command string) (string, error) {
	ctx, cancel := context.WithTimeout(m.t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--target", fmt.Sprint(m.pid), "--mount", "--net", "--pid",
		"chroot", m.root, "sh", "-ec", command)
	cmd.Env = []string{"HOME=/run", "PATH=/usr/sbin:/usr/bin:/sbin:/bin:" + os.Getenv("PATH")}
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (m *testMachine) run(format string, args ...any) string {
	m.t.Helper()
	command := fmt.Sprintf(format, args...)
	out, err := m.try(command)
	if m.t.Logf("$ %.100s\n%s", command, out); err != nil {
		m.t.Fatal(err)
	}
	return out
}

// await repeats a command until it succeeds.
func (m *testMachine) await(limit time.Duration, command string) {
	m.t.Helper()
	for patience := newPatience(limit); ; time.Sleep(patienceLook / 2) {
		out, err := m.try(command)
		if err == nil {
			return
		}
		if patience.over() {
			m.t.Fatalf("%s still fails after %s: %v\n%s", command, limit, err, out)
		}
	}
}
