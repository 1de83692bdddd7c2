package transfer

import "osteon/dicomsvc/importer"

// importDir is the directory, inside the data directory, for the encrypted copies of uploads.
const importDir = "import.tmp"

func newImporter(cfg Config) *importer.Service {
	a, env := cfg.Archive, cfg.Env
	return importer.New(importer.Config{
		Guard: a.Guard(), Catalog: cfg.Catalog, Backlog: a.Backlog(), Query: a.Queries(), Workflow: a.Workflow(), Put: a.Put,
		Issuer: cfg.Settings.Issuer, Dir: env.FS.PathJoin(cfg.Settings.Dir, importDir), FS: env.FS,
		Ring: a.Ring(), Source: a.Source(), Now: env.Now, Rand: env.Rand, Log: env.Log,
	})
}
