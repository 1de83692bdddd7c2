package disks

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/node/member"
	"osteon/node/statefile"
)

const (
	kernelFileMax = 1 << 20 // a mount table; the others are a line or a few
	devicesDeep   = 8       // partition on encryption on volumes on RAID on partitions, and some more
	devicesMax    = 64
)

// devicesOf returns the drives below the file system that has path; none where the system does not say.
func devicesOf(fs vfs.FS, path string) (found []member.Device) {
	table, err := statefile.Read(fs, "/proc/self/mountinfo", kernelFileMax)
	if err != nil {
		return nil
	}
	k := kernel{fs}
	k.below(mountedFrom(string(table), path), devicesDeep, &found)
	return found
}

// mountedFrom returns the directory in /sys of what is mounted at path or above it, by the mount table of proc(5).
func mountedFrom(table, path string) (dir string) {
	longest := -1
	for line := range strings.Lines(table) {
		f := strings.Fields(line)
		dash := slices.Index(f, "-")
		if dash < 5 || len(f) < dash+3 {
			continue
		}
		at := unescape(f[4])
		if len(at) < longest || at != path && !strings.HasPrefix(path, strings.TrimSuffix(at, "/")+"/") {
			continue
		}
		longest = len(at) // the last one hides those before
		dir = "/sys/dev/block/" + f[2]
		if strings.HasPrefix(f[2], "0:") { // btrfs and others have numbers of their own
			dir = "/sys/class/block/" + filepath.Base(unescape(f[dash+2]))
		}
	}
	return dir
}

// unescape reads the octal escapes of the mount table.
func unescape(s string) string {
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(s)
}

// kernel reads what the kernel tells of devices. Its paths go through links, so they are never cleaned.
type kernel struct{ fs vfs.FS }

func (k kernel) text(path string) string {
	b, err := statefile.Read(k.fs, path, kernelFileMax)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// below adds the drives that the block device at dir of /sys consists of.
func (k kernel) below(dir string, deep int, found *[]member.Device) {
	if dir == "" || deep == 0 || len(*found) == devicesMax {
		return
	}
	if parts, err := k.fs.List(dir + "/slaves"); err == nil && len(parts) > 0 {
		slices.Sort(parts)
		for _, part := range parts {
			k.below("/sys/class/block/"+filepath.Base(part), deep-1, found)
		}
		return
	}
	if k.text(dir+"/partition") != "" {
		dir += "/.."
	}
	d := member.Device{Name: value(k.text(dir+"/uevent"), "DEVNAME=")}
	if d.Name == "" {
		return
	}
	d.Name = "/dev/" + d.Name
	udev := k.text("/run/udev/data/b" + k.text(dir+"/dev"))
	d.Model = cmp.Or(value(udev, "E:ID_MODEL="), k.text(dir+"/device/model"))
	d.Serial = cmp.Or(value(udev, "E:ID_SERIAL_SHORT="), k.text(dir+"/device/serial"), k.text(dir+"/serial"))
	d.Path = cmp.Or(value(udev, "E:ID_PATH="), k.text(dir+"/loop/backing_file"))
	if !slices.Contains(*found, d) {
		*found = append(*found, d)
	}
}

// value returns what follows key at the beginning of a line.
func value(text, key string) string {
	for line := range strings.Lines(text) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(line), key); ok {
			return v
		}
	}
	return ""
}
