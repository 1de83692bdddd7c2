//go:build full

package main

import (
	"context"
	"net"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
)

// F01: a node that dies before it has answered an association request leaves its caller with an error at once, and
// nothing of what the caller wanted to send.
func TestF01KilledBeforeAssociateAC(t *testing.T) {
	t.Parallel()
	r := startRing(t, 1, 1)
	n := r.nodes[0]
	if err := syscall.Kill(n.PID, syscall.SIGSTOP); err != nil { // the kernel takes the connection, nobody answers
		t.Fatal(err)
	}
	host, port, err := net.SplitHostPort(n.DIMSE)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), ringPatience)
	defer cancel()
	sender := exec.CommandContext(ctx, "storescu", "-aec", n.AET, host, port, dicomtest.File(t, "ct-small.dcm"))
	sender.Env = append(sender.Environ(), "TCP_NODELAY=1")
	ended := make(chan error, 1)
	if err := sender.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { ended <- sender.Wait() }() // ends with the sender, which ctx bounds
	select {
	case err := <-ended:
		t.Fatalf("the sender ended before the node was killed: %v", err)
	case <-time.After(500 * time.Millisecond): // it has sent its request meanwhile
	}
	r.kill(n)
	if err := <-ended; err == nil {
		t.Error("storescu says that it succeeded")
	}
	if ctx.Err() != nil {
		t.Error("storescu hung until it was ended")
	}
	r.start(n)
	r.awaitReady(n)
	if found, err := find(t.Context(), n, "STUDY", map[dicom.Tag]string{dicom.StudyInstanceUID: ""}); err != nil || len(found) != 0 {
		t.Errorf("found %d studies (%v), want none", len(found), err)
	}
}
