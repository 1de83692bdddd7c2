//go:build full && linux

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.yaml.in/yaml/v3"
)

// A guideMachine has the package's program, user and configuration, but no systemd.
type guideMachine struct {
	testNode
	system  *testMachine
	network *host
	pid     string // of the running node, as the machine counts
}

const (
	guideConfigFile = "/etc/osteon/osteon.yaml"
	guideAsService  = "setpriv --reuid osteon --regid osteon --init-groups "
)

// guideInstall prepares the files of a machine whose root is $1. The node's data lies on a real
// disk, in the folder $3 of the shared directory $2. $4 is the program.
const guideInstall = `
cd "$1"
umask 022
rm -rf ./etc/osteon ./etc/hosts ./etc/resolv.conf ./usr/bin/osteon ./usr/local/bin/osteon
mkdir -p etc/osteon var/lib/osteon usr/share/osteon mnt media .` + guideHome + ` "$2/$3/var/lib/osteon"
touch etc/hosts etc/resolv.conf usr/bin/osteon
for empty in mnt media tmp; do mount -t tmpfs none $empty; done
mount --bind "$2" .` + guideHome + `
mount --bind "$2/hosts" etc/hosts
mount --bind "$2/$3/var/lib/osteon" var/lib/osteon
mount --bind -o ro "$4" usr/bin/osteon
cp src/deploy/osteon.yaml usr/share/osteon
chroot . sh -s configure <src/deploy/debian/postinst
`

// install boots a machine with the name NAME.example.org, and installs Osteon as the package does.
func (w *guideWorld) install(name string, network *host) *guideMachine {
	m := &guideMachine{system: bootMachine(w.t, network.netns), network: network}
	m.ID, m.AET, m.Dir, m.dialer = name, "OSTEON", w.path(name+packagedDir), w.peers.dial
	m.DIMSE, m.HL7 = w.own(name+"_DIMSE", network.address+":11112"), network.address+":2575"
	w.own(name+"_IP", network.address)
	w.own(name+"_HTTP", w.own(name+"_HOST", name+".example.org")+":8443")
	w.own(name+"_SHARE", name+".example.org:9443")
	w.append(w.path("hosts"), network.address+" "+name+".example.org\n")
	cmd := exec.Command("nsenter", "--target", fmt.Sprint(m.system.pid), "--mount", "--net", "--pid",
		"sh", "-ec", guideInstall, "install", m.system.root, w.dir, name, osteonBinary(w.t))
	cmd.Env = w.env
	if out, err := cmd.CombinedOutput(); err != nil {
		w.t.Fatalf("install on %s: %v\n%s", name, err, out)
	}
	w.t.Cleanup(func() {
		if text, err := os.ReadFile(m.Dir + "/osteon.log"); err == nil && w.t.Failed() {
			w.t.Logf("the log of %s ends with\n%s", name, text[max(0, len(text)-1500):])
		}
	})
	return m
}

var guideProcess = regexp.MustCompile(`To stop it: kill (\d+)`)

// shell runs a command as root on the current machine.
func (w *guideWorld) shell(line string) (out string, code int) {
	ctx, cancel := context.WithTimeout(w.t.Context(), ringPatience)
	defer cancel()
	system := w.machine.system
	line = strings.ReplaceAll(line, "osteon setup ", "osteon setup --plain-key ") // the answer of an admin without a TPM
	cmd := exec.CommandContext(ctx, "nsenter", "--target", fmt.Sprint(system.pid), "--mount", "--net", "--pid",
		"chroot", system.root, "sh", "-c", "umask 022; cd "+guideHome+" || exit\n"+line)
	cmd.Env, cmd.WaitDelay = w.env, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // no command may ask on the terminal
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	text, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		w.check(err)
	}
	if m := guideProcess.FindSubmatch(text); m != nil { // setup has started the node
		w.machine.pid = string(m[1])
	}
	return string(text), cmd.ProcessState.ExitCode()
}

func (w *guideWorld) must(line string) string {
	w.t.Helper()
	out, code := w.shell(line)
	if code != exitOK {
		w.t.Fatalf("%s\ngot exit code %d and\n%s", line, code, out)
	}
	return out
}

// spawn runs a command until the machine is stopped or the test ends.
func (w *guideWorld) spawn(line, log string) {
	w.machine.pid = strings.TrimSpace(w.must(line + " >>" + log + " 2>&1 & echo $!"))
}

// start runs the command of the package's unit, and waits until the node is ready.
func (w *guideWorld) start() {
	unit := readPage(w.t, "deploy/systemd/osteon.service")
	command := regexp.MustCompile(`(?m)^ExecStart=(.*)`).FindStringSubmatch(unit)[1]
	w.spawn(guideAsService+command, packagedDir+"/osteon.log")
	(&testRing{t: w.t}).awaitReady(&w.machine.testNode)
}

func (w *guideWorld) stop() {
	w.must(fmt.Sprintf("kill %s && while [ -e /proc/%[1]s ]; do sleep 0.05; done", w.machine.pid))
}

func (w *guideWorld) setConfig(text string) {
	w.check(os.WriteFile(w.path("edited.yaml"), []byte(text), 0o600))
	w.must("cat edited.yaml >" + guideConfigFile)
}

// configure puts a block of settings into the file as its page says, and restarts the node.
func (w *guideWorld) configure(block string, isChange bool) {
	text := w.must("cat " + guideConfigFile)
	if isChange {
		var file, changes yaml.Node
		w.check(yaml.Unmarshal([]byte(text), &file))
		w.check(yaml.Unmarshal([]byte(block), &changes))
		changeSettings(file.Content[0], changes.Content[0])
		changed, err := yaml.Marshal(&file)
		w.check(err)
		w.setConfig(string(changed))
	} else {
		w.setConfig(text + block)
	}
	w.stop()
	w.must(guideAsService + "osteon config check --config " + guideConfigFile)
	w.start()
}

// changeSettings puts each setting of changes into the section that has its name, and keeps the others.
func changeSettings(section, changes *yaml.Node) {
	for pair := range slices.Chunk(changes.Content, 2) {
		if entry := yamlEntry(section, pair[0].Value); pair[1].Kind == yaml.MappingNode {
			changeSettings(entry, pair[1])
		} else {
			*entry = *pair[1]
		}
	}
}
