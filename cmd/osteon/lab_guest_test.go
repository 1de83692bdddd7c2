//go:build full && long && linux

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"osteon/node/listen"
)

// A lab is a ring of guests: User-Mode Linux kernels that run Debian with systemd. Each guest is
// alone at its site, behind a router on the lan of the chaos tests. No namespace has a route out.
//
//	desk 10.77.0.1 ── lan ── router 10.77.0.N ── guest 10.77.N.2
type lab struct {
	*testRing
	lan    *lan
	desk   *host // where the scanners and the admin are
	guests []*guest
	ledger *ledger
	study  int // the number of the last generated study
}

// A guest is one machine. Its node's Dir holds the disk files and a relay to the admin socket, so
// the helpers of the process tests work with it. Its console, with the journal, goes to Dir.log.
type guest struct {
	*testNode
	lab    *lab
	line   *host    // the site's router, under the address of the guest
	subnet string   // the first three numbers of its address
	disks  []string // the disk files of the next boot; each has its name as its label
	// isEmulated makes QEMU run the next boot.
	isEmulated bool

	kernel *exec.Cmd
	off    chan struct{} // closed when the kernel has ended
}

// newLab wires a guest for each site, and leaves it switched off.
func newLab(t *testing.T, sites ...string) *lab {
	l := &lab{testRing: &testRing{t: t, dir: t.TempDir()}, lan: newLAN(t), ledger: newLedger()}
	l.desk = l.lan.attach()
	t.Cleanup(func() {
		cutPower(l.guests...)
		l.t = t
		l.local("cp %s/*.log %s", l.dir, *labDir)
	})
	for _, site := range sites {
		l.addGuest(site)
	}
	for i, g := range l.guests {
		for _, h := range l.lan.hosts {
			if h != g.line {
				h.must(t, "", "ip", "route", "add", g.subnet+".0/24", "via", fmt.Sprint("10.77.0.", i+2))
			}
		}
	}
	return l
}

func (l *lab) addGuest(site string) {
	g := &guest{
		lab: l, line: l.lan.attach(), disks: []string{"root", "ssd", "disk1", "disk2"},
		testNode: &testNode{
			ID: site + "1", Site: site, AET: "OSTEON", Dir: filepath.Join(l.dir, site+"1"),
			dialer: l.desk.dial, space: l.desk,
		},
	}
	g.subnet = fmt.Sprint("10.77.", len(l.lan.hosts))
	g.setAddress(2)
	g.line.must(l.t, "", "sh", "-ec", `ip tuntap add tap0 mode tap; ip addr add $0.1/24 dev tap0
		ip link set tap0 up; echo 1 >/proc/sys/net/ipv4/ip_forward
		nft 'add chain inet chaos through { type filter hook forward priority 0; }'
		nft add rule inet chaos through ip saddr @deaf counter name dropped drop`, g.subnet)
	l.local(`mkdir -p %[1]s/disks; cd %[1]s/disks; cp %[2]s/root.img root
		mkfs.ext4 -L ssd ssd 8G; mkfs.ext4 -L disk1 disk1 16G; truncate -s 32G disk2; mkfs.xfs -L disk2 disk2`,
		g.Dir, *labDir)
	socket, err := net.Listen("unix", listen.AdminSocket(g.Dir))
	l.check(err)
	l.t.Cleanup(func() { socket.Close() })
	go g.relay(socket) // until the socket is closed
	l.guests, l.nodes = append(l.guests, g), append(l.nodes, g.testNode)
}

// setAddress chooses the last number of the guest's address for the next boot.
func (g *guest) setAddress(number int) {
	g.line.address = fmt.Sprint(g.subnet, ".", number)
	g.DIMSE = g.line.address + ":11112"
}

// connect opens a connection that ends by itself, because a guest without power closes none.
func (g *guest) connect(port string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	conn, err := g.dial(ctx, "tcp", g.line.address+port)
	if err == nil {
		conn.SetDeadline(time.Now().Add(2 * ringPatience))
	}
	return conn, err
}

func (g *guest) relay(socket net.Listener) {
	for {
		caller, err := socket.Accept()
		if err != nil {
			return
		}
		go func() { // ends with either connection, like the one that it starts
			defer caller.Close()
			time.Sleep(100 * time.Millisecond) // a test that polls must leave the guest its processor
			if node, err := g.connect(":7000"); err == nil {
				go func() { io.Copy(node, caller); node.Close() }()
				io.Copy(caller, node)
			}
		}()
	}
}

// boot switches guests on, and waits until they take commands.
func boot(guests ...*guest) {
	for _, g := range guests {
		g.switchOn()
	}
	for _, g := range guests {
		g.await("true")
	}
}

const guestMAC = "52:54:00:00:00:01"

// uml returns the command that boots the guest with the given options of the kernel. Every system
// call passes between two of its processes, which is much faster on one core.
func (g *guest) uml(options string) []string {
	var allowed unix.CPUSet
	g.lab.check(unix.SchedGetaffinity(0, &allowed))
	var cores []int
	for core := 0; len(cores) < allowed.Count(); core++ {
		if allowed.IsSet(core) {
			cores = append(cores, core)
		}
	}
	command := append([]string{
		"taskset", "--cpu-list", fmt.Sprint(cores[slices.Index(g.lab.guests, g)%len(cores)]),
		"linux.uml", "mem=1500M", "uml_dir=" + g.Dir, "hostfs=" + *labDir + "/share", "root=/dev/ubda",
		"con=null", "con0=null,fd:1", "ssl=null", "systemd.setenv=WIRE=vec0",
		"vec0:transport=tap,ifname=tap0,gro=1,mac=" + guestMAC, // large stores stall without gro
	}, strings.Fields(options)...)
	for i, file := range g.disks {
		command = append(command, fmt.Sprintf("ubd%d=%s", i, file))
	}
	return command
}

func (g *guest) switchOn() {
	machine := g.uml
	if g.isEmulated {
		machine = g.qemu
	}
	// The shell is the first process of a namespace, so all of the kernel's processes end with it.
	// setpriv leaves the kernel no right to set the real clock.
	kernel := g.line.command("sh", "-c", `"$@" >>"$0" 2>&1; exit`, g.Dir+".log",
		"setpriv", "--bounding-set=-all,+net_admin,+net_raw,+dac_read_search", "--inh-caps=-all")
	kernel.Args = append(kernel.Args, machine("rw quiet systemd.show_status=no systemd.hostname="+g.ID+
		" systemd.setenv=ADDRESS="+g.line.address+" systemd.setenv=ROUTER="+g.subnet+".1")...)
	kernel.Dir, kernel.SysProcAttr = g.Dir+"/disks", tiedTo(syscall.SIGKILL)
	kernel.SysProcAttr.Cloneflags = syscall.CLONE_NEWPID
	release, err := startTied(kernel)
	g.lab.check(err)
	g.kernel, g.off = kernel, make(chan struct{})
	go func() { // ends with the kernel
		kernel.Wait()
		release()
		close(g.off)
	}()
}

// cutPower ends guests in the same moment. They lose what they have not written to their disks.
func cutPower(guests ...*guest) {
	for _, g := range guests {
		if g.kernel != nil {
			g.kernel.Process.Kill()
			defer func() { <-g.off }()
		}
	}
}

// shutDown stops a guest in order.
func (g *guest) shutDown() {
	g.try("systemctl --no-block start poweroff.target") // the shutdown may end the session
	g.awaitOff()
}

func (g *guest) awaitOff() {
	select {
	case <-g.off:
	case <-time.After(ringPatience):
		g.lab.t.Fatalf("%s still runs after %s", g.ID, ringPatience)
	}
}

// reboot restarts a guest in order, and waits until its node is ready.
func (g *guest) reboot() {
	g.shutDown()
	boot(g)
	g.lab.awaitReady(g.testNode)
}

// examineSilent shows after a failure whether a guest's kernel hangs, or its node. The kernel lists
// its tasks without the help of any process, and the node prints its goroutines to the guest's log.
func (l *lab) examineSilent() {
	if !l.t.Failed() {
		return
	}
	for _, g := range l.guests {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		_, err := g.admin().Status(ctx)
		if cancel(); err == nil {
			continue
		}
		l.local("for s in %s/*/mconsole; do for key in 8 t; do timeout 20 uml_mconsole $s sysrq $key || :; done; done >>%[1]s.log 2>&1", g.Dir)
		said, err := g.try("ps -eLo pid,stat,time,wchan:20,comm; pkill -QUIT -x osteon; sleep 5")
		l.t.Logf("%s is silent: %v\n%s", g.ID, err, said)
	}
}

// setClock steps the guest's clock to the real time plus an offset.
func (g *guest) setClock(offset time.Duration) {
	g.run("date -s %s", time.Now().Add(offset).Format(time.RFC3339Nano))
}

// saveDisks copies the disk files. The guest must be off now, and again when they are restored.
func (g *guest) saveDisks() (restore func()) {
	saved := g.lab.t.TempDir()
	g.lab.local("cp %s/disks/* %s", g.Dir, saved)
	return func() { g.lab.local("mv %s/* %s/disks", saved, g.Dir) }
}

// watchLog returns a function that reads what the guest has logged since this call.
func (g *guest) watchLog() func() string {
	read := func() string {
		log, err := os.ReadFile(g.Dir + ".log")
		g.lab.check(err)
		return string(log)
	}
	start := len(read())
	return func() string { return read()[start:] }
}

// try runs a shell script as root. The script stops at the first command that fails.
func (g *guest) try(script string) (string, error) {
	conn, err := g.connect(":22")
	if err != nil {
		return "", err
	}
	defer conn.Close()
	client, channels, requests, err := ssh.NewClientConn(conn, g.ID, &ssh.ClientConfig{
		User: "root", HostKeyCallback: ssh.InsecureIgnoreHostKey(), HostKeyAlgorithms: []string{ssh.KeyAlgoED25519},
	})
	if err != nil {
		return "", err
	}
	session, err := ssh.NewClient(client, channels, requests).NewSession()
	if err != nil {
		return "", err
	}
	out, err := session.CombinedOutput("set -e; exec 2>&1; " + script)
	return strings.TrimSpace(string(out)), err
}

// run is try for a script that must succeed.
func (g *guest) run(format string, args ...any) string {
	g.lab.t.Helper()
	script := fmt.Sprintf(format, args...)
	began := time.Now()
	out, err := g.try(script)
	g.lab.t.Logf("%s %4.1fs %s# %.60q", began.Format(time.TimeOnly), time.Since(began).Seconds(), g.ID, script)
	if err != nil {
		g.lab.t.Fatalf("%s# %s\n%s\n%v", g.ID, script, out, err)
	}
	return out
}

// await repeats a script until it succeeds.
func (g *guest) await(script string) {
	g.lab.t.Helper()
	g.lab.until(g.ID+"# "+script, func() (any, bool) {
		out, err := g.try(script)
		return fmt.Sprintln(out, err), err == nil
	})
}

// until repeats a look until it is satisfied. If it never is, the test shows what it saw last.
func (l *lab) until(what string, look func() (seen any, ok bool)) {
	l.t.Helper()
	for patience := newPatience(ringPatience); ; time.Sleep(patienceLook / 2) {
		seen, ok := look()
		if ok {
			return
		}
		if patience.over() {
			l.t.Fatalf("%s: not so after %s:\n%+v", what, ringPatience, seen)
		}
	}
}

// each calls f for all guests at once.
func (l *lab) each(f func(*guest)) {
	var wait sync.WaitGroup
	for _, g := range l.guests {
		wait.Go(func() { f(g) }) // a fatal failure ends only this goroutine
	}
	if wait.Wait(); l.t.Failed() {
		l.t.FailNow()
	}
}

// local runs a shell script at the desk, which has the files of the real machine.
func (l *lab) local(format string, args ...any) string {
	l.t.Helper()
	return l.desk.must(l.t, "", "sh", "-ec", fmt.Sprintf(format, args...))
}

func (l *lab) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}
