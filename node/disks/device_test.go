package disks

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/node/member"
)

// kernelFS is what /proc, /sys and /run tell of a machine, by path.
func kernelFS(t *testing.T, files map[string]string) vfs.FS {
	fs := vfs.NewMem()
	for path, text := range files {
		fatal(t, fs.MkdirAll(fs.PathDir(path), 0o755))
		f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
		fatal(t, err)
		_, err = f.Write([]byte(text + "\n"))
		fatal(t, err)
		fatal(t, f.Close())
	}
	return fs
}

// An encrypted volume on two mirrored partitions has two drives; a path without a mount of its own has those of the one above.
func TestDevicesOfADisk(t *testing.T) {
	fs := kernelFS(t, map[string]string{
		"/proc/self/mountinfo": `20 1 8:2 / / rw - ext4 /dev/sda2 rw
30 20 253:0 / /srv/my\040disk rw - xfs /dev/mapper/crypt rw
31 20 0:45 /sub /srv/b rw - btrfs /dev/sdd rw`,
		"/sys/dev/block/253:0/slaves/md0":    "",
		"/sys/class/block/md0/slaves/sdb":    "",
		"/sys/class/block/md0/slaves/sdc":    "",
		"/sys/class/block/sdb/uevent":        "DEVTYPE=disk\nDEVNAME=sdb",
		"/sys/class/block/sdb/dev":           "8:16",
		"/run/udev/data/b8:16":               "S:disk/by-id/x\nE:ID_MODEL=ST16000\nE:ID_SERIAL_SHORT=ZR1\nE:ID_PATH=pci-0000:03:00.0-sas-phy1-lun-0",
		"/sys/class/block/sdc/uevent":        "DEVNAME=sdc",
		"/sys/class/block/sdc/device/model":  "ST16000",
		"/sys/class/block/sdc/device/serial": "ZR2",
		"/sys/class/block/sdd/uevent":        "DEVNAME=sdd",
		"/sys/dev/block/8:2/uevent":          "DEVNAME=sda",
	})
	for _, row := range []struct {
		path string
		want []member.Device
	}{
		{"/srv/my disk/osteon", []member.Device{{Name: "/dev/sdb", Model: "ST16000", Serial: "ZR1", Path: "pci-0000:03:00.0-sas-phy1-lun-0"}, {Name: "/dev/sdc", Model: "ST16000", Serial: "ZR2"}}},
		{"/srv/b", []member.Device{{Name: "/dev/sdd"}}},
		{"/srv/bc", []member.Device{{Name: "/dev/sda"}}},
	} {
		if got := devicesOf(fs, row.path); !slices.Equal(got, row.want) {
			t.Errorf("%s: got %+v, want %+v", row.path, got, row.want)
		}
	}
}

func fatal(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
