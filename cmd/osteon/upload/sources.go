package upload

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/importer/media"
)

// sources are the files and folders that the user named.
type sources struct {
	files   []media.Item
	folders []string
}

// find sorts the paths into files and folders. A DICOMDIR stands for the folder that holds it.
func (u *uploader) find(paths []string) (s sources, err error) {
	discs := map[string]bool{}
	for _, path := range paths {
		switch info, err := os.Stat(path); {
		case err != nil:
			return s, fmt.Errorf("%w: %w", term.ErrUsage, err)
		case info.IsDir():
			s.folders = append(s.folders, path)
		case !info.Mode().IsRegular():
			return s, fmt.Errorf("%w: %s is not a file or a folder; if it is a drive, mount the disc and name its folder", term.ErrUsage, path)
		default:
			item := media.Identify(u.file(path, info.Size()))
			if item.Kind == media.Directory {
				discs[filepath.Dir(path)] = true
			} else if item.Skip != "" { // the user asked for this file
				item.Skip, item.Err = "", errors.New(item.Skip)
			}
			s.files = append(s.files, item)
		}
	}
	// A shell turns DISC/* into the DICOMDIR and its neighbours, which the disc's folder includes.
	s.files = slices.DeleteFunc(s.files, func(item media.Item) bool {
		return item.Kind != media.Document && discs[filepath.Dir(item.Name)]
	})
	s.folders = slices.DeleteFunc(s.folders, func(path string) bool {
		path = filepath.Clean(path)
		info, err := os.Lstat(path) // the walk of the disc follows no link, and does not go up
		return discs[path] || err == nil && info.IsDir() && filepath.Base(path) != ".." && discs[filepath.Dir(path)]
	})
	s.folders = append(s.folders, slices.Sorted(maps.Keys(discs))...)
	return s, nil
}
