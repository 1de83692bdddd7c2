package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Archive is one that this package has started on loopback. Close ends its processes; its directory is the caller's.
type Archive struct {
	Target
	// Serial says that it may be given one association at a time only.
	Serial bool
	// Differs says what its settings promise less, or otherwise, than Osteon's.
	Differs string
	// Drained reports whether the archive has no work left of what it acknowledged; nil: it has none.
	Drained func(ctx context.Context) (bool, error)
	// Stranger returns the archive as the client of a node sees it that holds none of its images; nil: it has no such node.
	Stranger func(ctx context.Context) (Target, error)
	// Kept returns the bytes on disk that hold its images for good: for Osteon, the shards. Nil: unknown.
	Kept func() int64

	closed    func() // if not nil, Close calls it after the processes have ended
	processes []*exec.Cmd
	exited    []chan struct{}
	log       string // of the process that was started last
}

const (
	startWait = time.Minute
	stopWait  = 20 * time.Second
)

// Close ends the archive's processes, in order first.
func (a *Archive) Close() {
	for _, cmd := range a.processes {
		cmd.Process.Signal(syscall.SIGTERM)
	}
	late := time.After(stopWait)
	for i, exited := range a.exited {
		select {
		case <-exited:
		case <-late:
			a.processes[i].Process.Kill()
			<-exited
		}
	}
	if a.closed != nil {
		a.closed()
	}
}

// launch starts a process whose output goes to a file in dir, and its end with ours.
func (a *Archive) launch(cmd *exec.Cmd, log string) error {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer out.Close()
	if cmd.Stdout == nil {
		cmd.Stdout = out
	}
	cmd.Stderr = out
	cmd.SysProcAttr = childAttr()
	started, exited := make(chan error, 1), make(chan struct{})
	go func() { // ends with the process, which Close ends
		defer close(exited)
		runtime.LockOSThread() // the death signal is tied to the thread that forks
		err := cmd.Start()
		if started <- err; err == nil {
			cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	a.processes, a.exited, a.log = append(a.processes, cmd), append(a.exited, exited), log
	return nil
}

// lastWords returns the last line of each log, for an error: their directory will be gone when somebody reads that.
func lastWords(logs ...string) string {
	var lines []string
	for _, log := range logs {
		said, _ := os.ReadFile(log) // nothing of one that never began
		if said = bytes.TrimSpace(said); len(said) > 0 {
			lines = append(lines, fmt.Sprintf("%s: %s", filepath.Base(log), said[bytes.LastIndexByte(said, '\n')+1:]))
		}
	}
	return strings.Join(lines, "\n")
}

// awaitPort returns once something listens at address.
func (a *Archive) awaitPort(ctx context.Context, address string) error {
	deadline := time.Now().Add(startWait)
	for {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		if err == nil {
			return conn.Close()
		}
		if !sleepUntil(ctx, time.Now().Add(50*time.Millisecond)) || time.Now().After(deadline) {
			return fmt.Errorf("%s does not listen: %w", a.Name, errors.Join(ctx.Err(), err))
		}
		for _, exited := range a.exited {
			select {
			case <-exited:
				return fmt.Errorf("%s ended at its start: %s", a.Name, lastWords(a.log))
			default:
			}
		}
	}
}

// The ports that openPort chooses from lie below those that Linux gives to outgoing connections (from 32768 on).
const (
	portFirst = 10240
	portCount = 22000
)

// openPort listens at a port of 127.0.0.1 that was free, over TCP and UDP.
func openPort() (port int, l net.Listener, u *net.UDPConn, err error) {
	for range 1000 {
		port = portFirst + rand.IntN(portCount)
		if l, err = net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err != nil {
			continue
		}
		if u, err = net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}); err == nil {
			return port, l, u, nil
		}
		l.Close()
	}
	return 0, nil, nil, fmt.Errorf("no port is free on loopback: %w", err)
}

// freePorts returns ports of 127.0.0.1 that nobody listens on just now, over TCP or UDP.
func freePorts(n int) (ports []int, err error) {
	for range n {
		port, l, u, err := openPort()
		if err != nil {
			return nil, err
		}
		defer l.Close()
		defer u.Close()
		ports = append(ports, port)
	}
	return ports, nil
}

// ErrAbsent means that an archive's program is not installed.
var ErrAbsent = errors.New("not installed")

// StartOrthanc runs Orthanc over a directory, with its database's and storage's syncs on. It knows receiver as a destination of C-MOVE.
func StartOrthanc(ctx context.Context, dir string, receiver *Receiver) (*Archive, error) {
	return startOrthanc(ctx, dir, receiver, nil)
}

func startOrthanc(ctx context.Context, dir string, receiver *Receiver, settings map[string]any) (*Archive, error) {
	binary, err := exec.LookPath("Orthanc")
	if err != nil {
		return nil, fmt.Errorf("start Orthanc: %w (Debian package orthanc)", ErrAbsent)
	}
	ports, err := freePorts(2)
	if err != nil {
		return nil, err
	}
	host, port, err := hostPort(receiver.Address)
	if err != nil {
		return nil, err
	}
	config := map[string]any{
		"DicomModalities": map[string]any{"bench": []any{receiver.Title, host, port}}, "DicomAlwaysAllowMove": true,
		"Name": "bench", "StorageDirectory": dir, "IndexDirectory": dir, "DicomAet": "ORTHANC", "DicomPort": ports[0], "HttpPort": ports[1],
		"RemoteAccessAllowed": false, "AuthenticationEnabled": false, "DicomAlwaysAllowStore": true, "DicomAlwaysAllowFind": true, "DicomAlwaysAllowGet": true,
		"DicomCheckCalledAet": false, "SyncStorageArea": true, "StorageCompression": false, "UnknownSopClassAccepted": true, "StableAge": 60,
		"DicomWeb": map[string]any{"Enable": true, "Root": "/dicom-web/"},
	}
	maps.Copy(config, settings)
	if plugin := orthancWeb(); plugin != "" {
		config["Plugins"] = []string{plugin}
	}
	file := filepath.Join(dir, "orthanc.json")
	if err := writeJSON(file, config); err != nil {
		return nil, err
	}
	a := &Archive{Differs: "one copy on one disk, not encrypted; each file is fsynced, SQLite's journal by its default"}
	a.Kept = func() int64 { return fileBytes(dir) }
	a.Target = Target{Name: "orthanc", DIMSE: fmt.Sprintf("127.0.0.1:%d", ports[0]), AET: "ORTHANC"}
	if orthancWeb() != "" {
		a.Web = fmt.Sprintf("http://127.0.0.1:%d/dicom-web", ports[1])
	}
	cmd := exec.Command(binary, file)
	cmd.Env = append(os.Environ(), "TCP_NODELAY=1") // else Nagle's algorithm is what one measures
	if err := a.launch(cmd, filepath.Join(dir, "orthanc.log")); err != nil {
		return nil, err
	}
	a.PIDs = []int{cmd.Process.Pid}
	if err := errors.Join(a.awaitPort(ctx, a.DIMSE), a.awaitPort(ctx, fmt.Sprintf("127.0.0.1:%d", ports[1]))); err != nil {
		a.Close()
		return nil, err
	}
	return a, nil
}

// orthancWeb returns Orthanc's DICOMweb plugin where Debian puts it, or "".
func orthancWeb() string {
	found, _ := filepath.Glob("/usr/share/orthanc/plugins/libOrthancDicomWeb.so*")
	if len(found) == 0 {
		return ""
	}
	return found[0]
}

// hostPort splits an address with a port in digits.
func hostPort(address string) (host string, port int, err error) {
	host, digits, err := net.SplitHostPort(address)
	if err == nil {
		port, err = strconv.Atoi(digits)
	}
	return host, port, err
}

// StartDCMQRSCP runs DCMTK's dcmqrscp over a directory. It knows receiver as a destination of C-MOVE.
func StartDCMQRSCP(ctx context.Context, dir string, receiver *Receiver) (*Archive, error) {
	binary, err := exec.LookPath("dcmqrscp")
	if err != nil {
		return nil, fmt.Errorf("start dcmqrscp: %w (Debian package dcmtk)", ErrAbsent)
	}
	ports, err := freePorts(1)
	if err != nil {
		return nil, err
	}
	host, port, err := hostPort(receiver.Address)
	if err != nil {
		return nil, err
	}
	storage := filepath.Join(dir, "storage")
	if err := os.MkdirAll(storage, 0o700); err != nil {
		return nil, err
	}
	config := fmt.Sprintf(`NetworkTCPPort = %d
MaxPDUSize = 131072
MaxAssociations = 16
HostTable BEGIN
bench = (%s, %s, %d)
HostTable END
VendorTable BEGIN
VendorTable END
AETable BEGIN
DCMQRSCP %s RW (500, 1gb) ANY
AETable END
`, ports[0], receiver.Title, host, port, storage)
	file := filepath.Join(dir, "dcmqrscp.cfg")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return nil, err
	}
	a := &Archive{Serial: true, Differs: "one copy on one disk, not encrypted and never synced; one association at a time, since it loses instances when several store at once"}
	a.Target = Target{Name: "dcmqrscp", DIMSE: fmt.Sprintf("127.0.0.1:%d", ports[0]), AET: "DCMQRSCP"}
	cmd := exec.Command(binary, "--config", file)
	cmd.Env = append(os.Environ(), "TCP_NODELAY=1")
	if err := a.launch(cmd, filepath.Join(dir, "dcmqrscp.log")); err != nil {
		return nil, err
	}
	if err := a.awaitPort(ctx, a.DIMSE); err != nil { // no PIDs: it forks for each association
		a.Close()
		return nil, err
	}
	return a, nil
}

// AwaitDrained waits until the archive has finished what it does behind its acknowledgements, at most for wait.
func (a *Archive) AwaitDrained(ctx context.Context, wait time.Duration) (time.Duration, error) {
	began := time.Now()
	for a.Drained != nil {
		ok, err := a.Drained(ctx)
		if err != nil {
			return time.Since(began), err
		}
		if ok {
			break
		}
		if time.Since(began) > wait {
			return time.Since(began), fmt.Errorf("%s has work left %s after the load", a.Name, wait)
		}
		if !sleepUntil(ctx, time.Now().Add(100*time.Millisecond)) {
			return time.Since(began), ctx.Err()
		}
	}
	return time.Since(began), nil
}
