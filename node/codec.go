package node

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"osteon/dicomsvc/codec"
	"osteon/dicomsvc/pixel"
)

// codecProgram is looked for beside the program that runs.
const codecProgram = "osteon-codec"

// openCodecs returns what frames are decoded with. A worker that was configured and does not run is logged, and gone without.
func (n *Node) openCodecs() pixel.Codecs {
	path := n.cfg.Codec.Path
	if path == Off {
		return pixel.Codecs{}
	}
	if path == "" {
		program, err := os.Executable()
		if err != nil {
			return pixel.Codecs{}
		}
		path = filepath.Join(filepath.Dir(program), codecProgram)
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			n.env.Log.Info("JPEG 2000 and HTJ2K are served as stored only", "missing", path)
			return pixel.Codecs{}
		}
	}
	workers, err := codec.Open(context.Background(), codec.Config{
		Path: path, AtOnce: n.cfg.Codec.Workers, Timeout: time.Duration(n.cfg.Codec.Timeout), Log: n.env.Log,
	})
	if err != nil {
		n.env.Log.Error("JPEG 2000 and HTJ2K are served as stored only", "err", err)
		return pixel.Codecs{}
	}
	return pixel.Codecs{Workers: workers}
}
