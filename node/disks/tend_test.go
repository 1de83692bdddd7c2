package disks

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/vault"
)

// A disk that was retired is left empty, but not another one that is mounted in its place.
func TestVacateEmptiesNoOtherDisk(t *testing.T) {
	id := member.Self{Ring: place.RingID{1}, Node: place.NodeID{2}}
	const path, kept = "/disk", "/disk/shards/aa"
	for _, row := range []struct {
		name    string
		mounted diskOwner
		empties bool
	}{
		{"the disk itself", diskOwner{id.Ring, id.Node, place.DiskID{3}}, true},
		{"another disk of the node", diskOwner{id.Ring, id.Node, place.DiskID{4}}, false},
		{"another node's", diskOwner{id.Ring, place.NodeID{5}, place.DiskID{3}}, false},
		{"no disk", diskOwner{}, false},
	} {
		fs := vfs.NewMem()
		if err := vault.MakeDir(fs, kept); err != nil {
			t.Fatal(err)
		}
		if row.mounted != (diskOwner{}) {
			if err := row.mounted.save(fs, path); err != nil {
				t.Fatal(err)
			}
		}
		mg := &Manager{id: id, env: config.Env{FS: fs, Log: slog.New(slog.DiscardHandler)}}
		mg.vacate(member.DiskEntry{Disk: place.DiskID{3}, Path: path})
		if statefile.Exists(fs, kept) == row.empties {
			t.Errorf("%s: emptied %t, want %t", row.name, !row.empties, row.empties)
		}
	}
}

// stuckFS is a file system whose drive does not answer.
type stuckFS struct {
	vfs.FS
	answer chan struct{}
}

func (s stuckFS) Stat(name string) (vfs.FileInfo, error) {
	<-s.answer
	return s.FS.Stat(name)
}

// A node that starts asks for its disks, also for those that have failed, and does not wait for one that hangs.
func TestStartWaitsForNoStuckDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := stuckFS{vfs.NewMem(), make(chan struct{})}
		defer close(fs.answer)
		e := member.DiskEntry{Disk: place.DiskID{3}, Path: "/disk", Failed: "it does not answer"}
		mg := &Manager{member: listOf{disks: []member.DiskEntry{e}}, env: config.Env{FS: fs, Log: slog.New(slog.DiscardHandler)}}
		if err := mg.Use(nil); err != nil { // a store would be given what is there
			t.Error(err)
		}
		if err := present(e, fs, mg.id); !errors.Is(err, errStuckDisk) {
			t.Errorf("got %v, want %v", err, errStuckDisk)
		}
	})
}

// listOf is a member that only lists its disks.
type listOf struct {
	membership
	disks []member.DiskEntry
}

func (l listOf) Disks() []member.DiskEntry { return slices.Clone(l.disks) }

func TestNoDiskIsAddedWhereTheServiceLosesIt(t *testing.T) {
	fs := vfs.NewMem()
	if err := errors.Join(vault.MakeDir(fs, "/tmp"), vault.MakeDir(fs, "/usr/local/d")); err != nil {
		t.Fatal(err)
	}
	mg := &Manager{member: listOf{}, env: config.Env{FS: fs}}
	for path, refused := range map[string]bool{"/tmp": true, "/tmp/d": true, "/home/d": true, "/usr/local/d": false} {
		if err := mg.vacantDisk(path, true); (err != nil) != refused || refused && !strings.Contains(err.Error(), "cannot see") {
			t.Errorf("%s: got %v, want refused %t", path, err, refused)
		}
	}
}
