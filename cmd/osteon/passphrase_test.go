package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"filippo.io/age"

	"osteon/cmd/osteon/term"
	"osteon/node"
	"osteon/node/keys"
)

func savedAs(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestPassphraseFilesOfAnySystem(t *testing.T) {
	t.Parallel()
	const words = "grüne Knochen im Schnee "
	opens := func(passphrase, file string) error {
		to, err := age.NewScryptRecipient(passphrase)
		if err != nil {
			t.Fatal(err)
		}
		to.SetWorkFactor(4)
		var backup bytes.Buffer
		w, err := age.Encrypt(&backup, to)
		if err != nil || w.Close() != nil {
			t.Fatal(err)
		}
		unlock, err := unlockFlags{PassphraseFile: file}.unlocker()
		if err == nil {
			_, err = unlock(&backup)
		}
		return err
	}
	// Earlier releases took the bytes of the first line as they were.
	earlier := func(content string) string {
		line, _, _ := strings.Cut(content, "\n")
		return strings.TrimSuffix(line, "\r")
	}
	for _, content := range []string{
		words, words + "\r\n", "\ufeff" + words + "\r\n", words + "\nno UTF-8: \xfc",
		inUTF16(binary.LittleEndian, words+"\r\n"), inUTF16(binary.BigEndian, words+"\r\n"),
	} {
		file := savedAs(t, content)
		if got, _, err := readPassphrase(file); got != words || err != nil {
			t.Errorf("%q: got %q, %v", content, got, err)
		}
		if err := errors.Join(opens(words, file), opens(earlier(content), file)); err != nil {
			t.Errorf("%q: %v", content, err)
		}
		if opens("other words", file) == nil {
			t.Errorf("%q opens a backup under another passphrase", content)
		}
	}
	const latin = "gr\xfcne Knochen im Schnee\r\n"
	file := savedAs(t, latin)
	if _, _, err := readPassphrase(file); err == nil || !strings.Contains(err.Error(), "Windows-1252") {
		t.Errorf("a new backup under a passphrase in Windows-1252: %v", err)
	}
	if err := opens(earlier(latin), file); err != nil {
		t.Errorf("an old backup under a passphrase in Windows-1252: %v", err)
	}
	if err := opens(words, file); err == nil || !strings.Contains(err.Error(), "Windows-1252") {
		t.Errorf("the error does not name the encoding: %v", err)
	}
}

func TestRecipientsFromFiles(t *testing.T) {
	t.Parallel()
	got, err := recipientsOf([]string{"\ufeffage1a\r", "# a comment\r\nage1b\r\n\r\nage1c", "\xff\xfeage1d\r"})
	if err != nil || !slices.Equal(got, []string{"age1a", "age1b", "age1c", "age1d"}) {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := recipientsOf([]string{""}); !errors.Is(err, term.ErrUsage) {
		t.Errorf("an empty recipient: %v", err)
	}
}

func TestInitHandsOverARecoveryKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := newServed(t, dir, "a1", "a")
	var made node.InitResult
	must(t, &made, append([]string{"init", "--name", " a1", "--site", "a "}, a.flags()...)...)
	if made.RecoveryKey != "" || made.Site != "a" || made.Name != "a1" || !isAbsent(filepath.Join(a.Dir, keys.RecoveryKeyFile)) {
		t.Fatalf("init: %+v", made)
	}
	const public = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	for key, want := range map[string]int{public: 0, public[:20]: exitUsage} {
		r := osteon(t, "init", "--dir", dir+"/"+key, "--link", freeAddress(t), "--recovery-public-key", key)
		if r.code != want || strings.Contains(r.out, "AGE-SECRET-KEY") || want == 0 && !strings.Contains(r.out, "backup is on") {
			t.Errorf("init with the public key %s: %+v", key, r)
		}
	}
	if r := osteon(t, "init", "--dir", dir+"/b", "--save-recovery-key", dir+"/b/key"); r.code != exitUsage {
		t.Errorf("a recovery key in the node's directory: %d %s", r.code, r.err)
	}
	a.serve(t)
	r := &testRing{t: t, dir: dir}
	r.awaitReady(&a.testNode)
	text := made.RecoveryKeyText
	first := savedAs(t, inUTF16(binary.LittleEndian, strings.ReplaceAll(text, "\n", "\r\n")))
	second, backup := filepath.Join(dir, "second.key"), filepath.Join(dir, "backup")
	var escrow keys.Escrow
	must(t, &escrow, "key", "escrow", "--save-recovery-key", second, "--dir", a.Dir)
	must(t, nil, "backup", backup, "--to", strings.Join(escrow.Recipients, ","), "--dir", a.Dir)
	for _, key := range []string{first, second} {
		must(t, nil, "key", "verify", backup, "--identity", key, "--dir", a.Dir)
	}
	var restored node.InitResult
	must(t, &restored, append([]string{"restore", backup, "--identity", first}, newServed(t, dir, "new", "n").flags()...)...)
	if restored.RecoveryKeyText != "" {
		t.Errorf("restore made a recovery key, though the backup has recipients: %+v", restored)
	}
}
