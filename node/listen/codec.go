package listen

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"osteon/dicomsvc/codec"
	"osteon/dicomsvc/pixel"
	"osteon/node/config"
)

// codecProgram is looked for beside the program that runs.
const codecProgram = "osteon-codec"

// openCodecs returns what frames are decoded with. A worker that was configured and does not run is logged, and gone without.
func (s *Servers) openCodecs() pixel.Codecs {
	path := s.cfg.Codec.Path
	if path == config.Off {
		return pixel.Codecs{}
	}
	if path == "" {
		program, err := os.Executable()
		if err != nil {
			return pixel.Codecs{}
		}
		path = filepath.Join(filepath.Dir(program), codecProgram)
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			s.cfg.Env.Log.Info("osteon-codec not found; JPEG 2000 and HTJ2K images cannot be previewed or converted", "missing", path)
			return pixel.Codecs{}
		}
	}
	workers, err := codec.Open(context.Background(), codec.Config{
		Path: path, AtOnce: s.cfg.Codec.Workers, Timeout: time.Duration(s.cfg.Codec.Timeout), Log: s.cfg.Env.Log,
	})
	if err != nil {
		s.cfg.Env.Log.Error("osteon-codec does not run; JPEG 2000 and HTJ2K images cannot be previewed or converted", "err", err)
		return pixel.Codecs{}
	}
	return pixel.Codecs{Workers: workers}
}
