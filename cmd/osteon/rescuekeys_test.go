package main

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"

	"osteon/dicomsvc/rescue"
	"osteon/erasure/place"
	"osteon/node/keys"
	"osteon/raft/vault"
)

// One directory's key table that is damaged, or locked for somebody who had a say before, does not keep the others from giving the archive back.
func TestNewestKeysThatOpen(t *testing.T) {
	identity := func(name string) (file, recipient string) {
		//lint:ignore SA1019 The recovery keys of all releases are X25519 keys.
		pair, err := age.GenerateX25519Identity()
		if err != nil {
			t.Fatal(err)
		}
		file = filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, []byte(pair.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		return file, pair.Recipient().String()
	}
	mine, me := identity("mine")
	_, former := identity("former")
	table := func(applied uint64, to string) []byte {
		var b bytes.Buffer
		locked, err := rescue.Lock(&b, []string{to}, "")
		if err != nil {
			t.Fatal(err)
		}
		w, err := rescue.NewTableWriter(locked, rescue.TableHead{Ring: place.RingID{1}, Applied: applied})
		if err != nil {
			t.Fatal(err)
		}
		if err := w.MACKey(vault.Key{1}); err != nil {
			t.Fatal(err)
		}
		for i := range 2000 { // more than age encrypts at once
			if err := w.Gone([32]byte{byte(i), byte(i >> 8)}, place.PackID{}); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if err := locked.Close(); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	keep := func(content []byte) (dir string) {
		dir = t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, keys.EscrowFile), content, 0o600); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	cut := table(9, me)
	bad := []string{keep(table(8, former)), keep(nil), keep(cut[:len(cut)-10])}
	with := unlockFlags{Identity: mine}
	file, err := newestKeys(t.Context(), append(bad, keep(table(5, me)), keep(table(7, me)), keep(table(6, me))), nil, with, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if got, err := rescue.OpenTable(file); err != nil || got.Head.Applied != 7 {
		t.Errorf("got %+v, %v; want the table of index 7", got, err)
	}
	if _, err := newestKeys(t.Context(), bad, nil, with, slog.New(slog.DiscardHandler)); err == nil {
		t.Error("keys came from tables of which none is whole")
	}
}
