//go:build full

package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// An interactive bash loads the script, and completes each line when it reads a tab.
func TestBashCompletesWithTab(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Fatalf("this test needs bash: %v", err)
	}
	program, dir := osteonBinary(t), t.TempDir()
	for _, err := range []error{
		os.Symlink(program, filepath.Join(dir, "osteon")),
		os.Mkdir(filepath.Join(dir, "node-dir"), 0o700),
		os.WriteFile(filepath.Join(dir, "node.yaml"), nil, 0o600),
		os.WriteFile(filepath.Join(dir, "my ca.pem"), nil, 0o600),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	cases := [][2]string{
		{"stu\tver\t", "study|verify"},
		{"help ret\tpre\tap\t", "help|retention|preset|apply"},
		{"node drain b2 --rea\t'a b' --dry\t", "node|drain|b2|--reason|a b|--dry-run"},
		{"study reject 1.2 --for q\t", "study|reject|1.2|--for|quality"},
		{"study reject 1.2 --for=s\t", "study|reject|1.2|--for=safety"},
		{"ae add CT --address 10.0.0.1:104 --allow store,wo\t", "ae|add|CT|--address|10.0.0.1:104|--allow|store,worklist"},
		{"status --config=node.\t", "status|--config=node.yaml"},
		{"status --dir no\t", "status|--dir|node-dir/"},
		{"ca add hospital my\t", "ca|add|hospital|my ca.pem"},
		{"study show no\t", "study|show|no"},
	}
	keys, want := "eval \"$(osteon completion bash)\"\nshow() { local IFS='|'; echo \"$*\"; }\n", ""
	for _, c := range cases {
		keys += "osteon " + c[0] + "\x01show \n" // Ctrl-A goes to the start of the line
		want += "osteon|" + c[1] + "\n"
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, bash, "--norc", "--noprofile", "-i")
	var screen strings.Builder
	cmd.Dir, cmd.Stdin, cmd.Stderr = dir, strings.NewReader(keys), &screen
	cmd.Env = []string{"PATH=" + dir, "HOME=" + dir, "TERM=dumb", "INPUTRC=" + emptyFile(t)}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // keeps bash away from the terminal of go test
	if got, err := cmd.Output(); err != nil || string(got) != want {
		t.Errorf("bash: %v; got\n%swant\n%sscreen:\n%s", err, got, want, screen.String())
	}
}

// emptyFile returns a configuration file that keeps a program from reading the machine's own.
func emptyFile(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(path, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}
