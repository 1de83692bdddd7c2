//go:build full

package media

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// tree has a file that repeats beyond Deflate's window, and a folder of several blocks.
func tree() map[string][]byte {
	noise := make([]byte, 50_000)
	rand.NewChaCha8([32]byte{}).Read(noise)
	files := map[string][]byte{
		"A/far": bytes.Repeat(noise, 2), "A/empty": nil, "B/zeros": append(make([]byte, 70_000), 1),
	}
	for i := range 60 {
		files[fmt.Sprint("B/C/image", i)] = bytes.Repeat(fmt.Append(nil, i), 1+i*20)
	}
	return files
}

// packed runs a script in a folder with the files, and returns the file $out that it writes.
func packed(t *testing.T, files map[string][]byte, script string) []byte {
	t.Helper()
	dir, out := t.TempDir(), filepath.Join(t.TempDir(), "out.x")
	for name, content := range files {
		os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700)
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", "PATH=$PATH:/usr/sbin; "+script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "out="+out)
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, text)
	}
	b, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestArchivesOfRealTools(t *testing.T) {
	const first = "genisoimage -R -J -graft-points -o $out A/=A; "
	const burn = " -graft-points -o $out.2 B/=B; dd if=$out.2 of=$out bs=2048 seek=1000"
	scripts := []string{
		"bsdtar --format 7zip -cf $out A B", "bsdtar --format 7zip --options compression=store -cf $out A B",
		"tar -cf $out .", "tar --format=v7 -cf $out A B", "tar -cf - A >$out; tar -cf - B >>$out",
		"fallocate -d B/zeros; tar -S -cf $out A B", "fallocate -d B/zeros; tar -S --format=pax -cf $out A B",
		"bsdtar -czf - A B | cat >$out", "bsdtar -cjf $out A B", "bsdtar -cJf $out A B", "bsdtar --zstd -cf $out A B",
		"genisoimage -udf -hide A -hide-joliet none . | gzip -1 >$out",
		first + "genisoimage -R -J -C 0,1000 -M $out" + burn,
		first + "genisoimage -J -C 0,1000" + burn,
		first + "genisoimage -J" + burn,
		"for d in A B; do xorriso -joliet on -dev $out -map $d /$d; done",
	}
	for _, method := range []string{"Deflate64", "BZip2", "LZMA", "xz"} {
		scripts = append(scripts, "7zz a -tzip -mx3 -mm="+method+" $out A B")
	}
	for _, options := range []string{
		"", "-ms=off -mhc=off", "-ms=7f", "-m0=PPMd", "-m0=BZip2", "-m0=Deflate", "-mf=BCJ", "-mf=BCJ2", "-mf=Delta:2",
	} {
		scripts = append(scripts, "7zz a -t7z "+options+" $out A B")
	}
	want := tree()
	for _, script := range scripts {
		b := packed(t, want, script)
		files, err := List("a", bytes.NewReader(b), int64(len(b)), NewBudget(0))
		if kind := Sniff(b[:min(len(b), HeadBytes)]); err != nil || len(files) != len(want) || kind != Archive {
			t.Errorf("%s: %s with %d of %d files, %v", script, kind, len(files), len(want), err)
		}
		for _, f := range files {
			var got []byte
			r, err := f.Open()
			if err == nil {
				got, err = io.ReadAll(r)
				r.Close()
			}
			content, ok := want[f.Name[max(0, strings.IndexAny(f.Name, "AB")):]]
			if err != nil || !ok || !bytes.Equal(got, content) {
				t.Errorf("%s: %s differs, %v", script, f.Name, err)
				break
			}
		}
	}
}

func TestRefusedAndEmptyArchivesOfRealTools(t *testing.T) {
	for script, want := range map[string]string{
		"7zz a -t7z -pX $out x":                     "has a password",
		"7zz a -t7z -pX -mhe $out x":                "has a password",
		"7zz a -t7z -v60b $out x; mv $out.001 $out": "split archive",
		"mkudffs -m cdr -r 1.50 $out 1000":          "",
		"mkudffs -m bdr -r 2.50 $out 1000":          "",
		"mkudffs -m bdr -r 2.60 --closed $out 1000": "",
	} {
		got := contents(packed(t, map[string][]byte{"x": []byte("x")}, script), NewBudget(0))
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}
