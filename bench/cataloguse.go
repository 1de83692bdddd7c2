package bench

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// catalogUse is the disk space of a node's catalog and of what Raft keeps for it, in bytes.
type catalogUse struct {
	tables   int64 // the catalog's table files
	buffers  int64 // the catalog's other files, mainly write-ahead logs
	log      int64 // the Raft log
	snapshot int64 // files of the Raft snapshot that the catalog does not share
}

// measureCatalog measures the node in dir. A snapshot consists of hard links to the catalog's
// tables, so a file with several names counts once. Files that vanish meanwhile are left out.
func measureCatalog(dir string) (use catalogUse) {
	seen := map[int64][]fs.FileInfo{} // by size
	walk := func(part string, count func(name string, size int64)) {
		filepath.WalkDir(filepath.Join(dir, part), func(_ string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return nil
			}
			info, err := d.Info()
			if err == nil && !slices.ContainsFunc(seen[info.Size()], func(other fs.FileInfo) bool { return os.SameFile(info, other) }) {
				seen[info.Size()] = append(seen[info.Size()], info)
				count(d.Name(), info.Size())
			}
			return nil
		})
	}
	walk("catalog", func(name string, size int64) {
		if filepath.Ext(name) == ".sst" {
			use.tables += size
		} else {
			use.buffers += size
		}
	})
	walk(filepath.Join("raft", "log"), func(_ string, size int64) { use.log += size })
	walk("raft", func(_ string, size int64) { use.snapshot += size })
	return use
}
