//go:build full && long && linux

package main

import (
	"fmt"
	"io"
	"net"
	"os"
)

// qemu returns the command that runs the guest's disks under QEMU. Emulation is much slower than
// User-Mode Linux, but it can save a machine's memory. A guest that was suspended resumes.
func (g *guest) qemu(options string) []string {
	command := []string{
		"qemu-system-x86_64", "-accel", "tcg", "-cpu", "Westmere", "-m", "1024", "-nodefaults",
		"-display", "none", "-serial", "stdio", "-monitor", "unix:" + g.Dir + "/monitor,server,nowait",
		"-kernel", *labDir + "/vmlinuz", "-initrd", *labDir + "/initrd.img",
		"-append", options + " root=/dev/vda console=ttyS0 mitigations=off net.ifnames=0 systemd.setenv=WIRE=eth0",
		"-netdev", "tap,id=wire,ifname=tap0,script=no,downscript=no",
		"-device", "virtio-net-pci,netdev=wire,romfile=,mac=" + guestMAC,
	}
	for _, file := range g.disks {
		command = append(command, "-drive", "if=virtio,format=raw,file="+file)
	}
	if _, err := os.Stat(g.Dir + "/disks/memory"); err == nil {
		command = append(command, "-incoming", "exec:{ rm memory; cat; } <memory")
	}
	return command
}

// suspend saves the memory of an emulated guest beside its disk files, and ends QEMU.
func (g *guest) suspend() {
	monitor, err := net.Dial("unix", g.Dir+"/monitor")
	g.lab.check(err)
	defer monitor.Close()
	_, err = fmt.Fprint(monitor, "migrate_set_parameter downtime-limit 60000\n",
		"migrate \"exec:cat >memory\"\n", "quit\n")
	g.lab.check(err)
	go io.Copy(io.Discard, monitor) // until it is closed
	g.awaitOff()
}

// A node that is resumed from an old snapshot notices that, although its process has not restarted.
func labSnapshot(l *lab, _, south, _ *guest) {
	south.shutDown()
	south.isEmulated = true
	defer func() {
		south.isEmulated = false
		south.reboot()
	}()
	boot(south)
	south.await("systemctl is-active osteon")
	l.awaitWhole()
	l.store(south)
	const process = "systemctl show -P InvocationID osteon"
	before := south.run(process)
	south.suspend()
	south.rollBack()
	if south.run(process) != before {
		l.t.Error("the node has restarted, so the step did not test a rollback of its memory")
	}
}
