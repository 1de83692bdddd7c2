package keys

import (
	"fmt"
	"math"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/node/statefile"
)

// rewritePause returns the time between two writes of a file that keeps to rewriteRate.
func rewritePause(size int64) time.Duration {
	hours := min(auditPartsMax, 24*float64(size)/rewriteRate)
	return time.Duration(hours * float64(time.Hour))
}

// LagWarnings warns if the audit log in dir may be over an hour older than the loss of its node. It
// is for a reader that has no continuous backup.
func LagWarnings(fs vfs.FS, dir string) []string {
	path := fs.PathJoin(dir, AuditFile)
	info, err := fs.Stat(path)
	if err != nil || rewritePause(info.Size()) <= time.Hour || readAuditChain(fs, dir) != nil {
		return nil
	}
	hours := int((rewritePause(info.Size()) + time.Hour - 1) / time.Hour)
	upload := int(math.Ceil(24 * float64(info.Size()) / auditCopyRate))
	return []string{fmt.Sprintf("%s is large and has no complete folder %s beside it, so it may lack the audit "+
		"records of about the last %d hours, or %d if it comes from the off-ring copy; "+
		"the folder backup of a node or of the off-ring copy has them", path, auditPartsDir, hours, hours+upload)}
}

// AuditFileBehind returns when the AuditFile in dir was written, if newer records are in its parts.
func AuditFileBehind(fs vfs.FS, dir string) (written time.Time, behind bool) {
	info, err := fs.Stat(fs.PathJoin(dir, AuditFile))
	if err != nil {
		return written, false
	}
	return info.ModTime(), statefile.Exists(fs, fs.PathJoin(dir, auditPartName(1)))
}
