package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// rooms is the layer table of ARCHITECTURE.md: a package may import packages of this module only from
// rooms with a smaller floor. Every package of the module has a row.
var rooms = map[string]int{
	"cmd/osteon":                   34,
	"cmd/planted":                  34,
	"cmd/crosscheck":               34,
	"cmd/ohifpack":                 34,
	"cmd/licences":                 34,
	"cmd/internal/licence":         0,
	"cmd/tier":                     34,
	"cmd/osteon/devring":           33,
	"cmd/osteon/credential":        33,
	"cmd/osteon/internal/bundle":   33,
	"cmd/osteon/save":              33,
	"cmd/osteon/upload":            33,
	"cmd/osteon/term":              0,
	"node/openapi":                 0,
	"dicomsvc/phantom/phantomtest": 5,
	"bench":                        33,
	"bench/internal/everyday":      32,
	"bench/internal/group":         31,
	"node/nodetest":                32,
	"node/internal/life":           33,
	"node/internal/backup":         24,
	"node/internal/certfile":       1,
	"node/internal/alert":          24,
	"node/internal/restore":        29,
	"node":                         31,
	"node/admin":                   30,
	"node/health":                  29,
	"node/internal/desk":           28,
	"node/internal/follow":         27,
	"node/internal/statistics":     27,
	"node/history":                 27,
	"node/safety":                  27,
	"node/disks":                   28,
	"node/keys":                    27,
	"node/listen":                  28,
	"node/console/ohif":            0,
	"node/console":                 26,
	"node/auth":                    26,
	"node/internal/language":       23,
	"node/internal/copysetting":    28,
	"node/internal/line":           26,
	"node/idp":                     28,
	"node/people":                  27,
	"node/member":                  25,
	"node/role":                    25,
	"node/internal/program":        0,
	"node/internal/serviceca":      0,
	"node/internal/clock":          0,
	"node/internal/button":         0,
	"docs":                         1,
	"node/internal/reach":          0,
	"node/rootkey":                 24,
	"node/gossip":                  24,
	"node/internal/rewind":         23,
	"node/typed":                   24,
	"node/statefile":               23,
	"node/config":                  23,
	"node/link":                    23,
	"node/bucket":                  23,
	"dicomsvc/rescue":              22,
	"dicomsvc/scp":                 22,
	"dicomsvc/dicomweb":            22,
	"dicomsvc":                     21,
	"dicomsvc/workflow":            20,
	"dicomsvc/exchange":            19,
	"dicomsvc/internal/handover":   18,
	"dicomsvc/commitment":          18,
	"dicomsvc/curate":              17,
	"dicomsvc/offsite":             16,
	"dicomsvc/repair":              15,
	"dicomsvc/seal":                14,
	"dicomsvc/notify":              13,
	"dicomsvc/ingest":              12,
	"dicomsvc/browse":              22,
	"dicomsvc/internal/label":      12,
	"dicomsvc/query":               11,
	"dicomsvc/backlog":             10,
	"dicomsvc/retrieve":            9,
	"dicomsvc/compressor":          8,
	"dicomsvc/transform":           8,
	"dicomsvc/cluster":             7,
	"dicomsvc/audit/replica":       8,
	"dicomsvc/audit/atna":          8,
	"dicomsvc/audit/inquiry":       8,
	"dicomsvc/audit/recorder":      8,
	"dicomsvc/internal/missing":    8,
	"dicomsvc/internal/queue":      8,
	"dicomsvc/internal/record":     6,
	"dicomsvc/internal/voucher":    5,
	"dicomsvc/internal/job":        5,
	"dicomsvc/access":              6,
	"dicomsvc/load":                6,
	"dicomsvc/status":              5,
	"dicomsvc/verdict":             6,
	"raft/setting":                 5,

	"node/hospital":        29,
	"node/hl7sender":       26,
	"dicomsvc/fhir":        23,
	"dicomsvc/hl7/outbox":  22,
	"dicomsvc/hl7/orders":  22,
	"dicomsvc/hl7/reports": 21,
	"dicomsvc/prefetch":    21,
	"dicomsvc/hl7/adt":     20,
	"dicomsvc/display":     23,
	"dicomsvc/hl7/inbox":   12,
	"dicomsvc/identity":    8,
	"dicomsvc/hl7":         0,

	"dicomsvc/hl7/reports/internal/markup": 0,
	"dicomsvc/internal/words":              0,
	"dicomsvc/internal/layout":             4,
	"dicomsvc/internal/srtext":             4,

	"node/transfer":            29,
	"dicomsvc/migrate/verify":  23,
	"dicomsvc/migrate/through": 23,
	"dicomsvc/migrate":         21,
	"dicomsvc/importer":        21,
	"dicomsvc/peer":            20,
	"dicomsvc/peer/webclient":  7,
	"dicomsvc/migrate/idmap":   18,
	"dicomsvc/migrate/ledger":  8,
	"dicomsvc/importer/media":  6,
	"dicomsvc/wrap":            5,

	"dicomsvc/importer/media/internal/deflate64": 0,
	"dicomsvc/importer/media/internal/sevenz":    0,
	"dicomsvc/importer/media/internal/udf":       0,

	"dicomsvc/share/internal/pieces": 8,
	"dicomsvc/internal/distinct":     0,
	"dicomsvc/internal/birthterm":    0,

	"dicomsvc/share/handout":  0,
	"dicomsvc/share":          23,
	"dicomsvc/route":          25,
	"dicomsvc/webhook":        22,
	"dicomsvc/internal/batch": 24,
	"dicomsvc/dispatch":       21,
	"dicomsvc/deid/results":   13,
	"dicomsvc/export":         13,
	"dicomsvc/deid/project":   12,
	"dicomsvc/deid":           9,

	"erasure":      4,
	"raft/catalog": 4,

	"raft/studyindex":       2,
	"raft/internal/linkage": 2,
	"erasure/memo":          0,
	"erasure/dense":         2,
	"erasure/flow":          2,

	"erasure/internal/shelf": 1,

	"dicomsvc/deid/internal/mp4":  0,
	"dicomsvc/wrap/internal/bmp":  0,
	"dicomsvc/wrap/internal/tiff": 0,

	"dicomsvc/phantom": 4,
	"dicomsvc/remote":  4,

	"dicomsvc/dimse": 3,
	"dicomsvc/pixel": 3,

	"raft/ring":       2,
	"raft/local":      2,
	"dicomsvc/audit":  2,
	"erasure/journal": 2,
	"erasure/shard":   2,
	"erasure/stripe":  2,

	"dicomsvc/codec":   1,
	"dicomsvc/refusal": 1,
	"dicomsvc/dicom":   1,
	"dicomsvc/dul":     1,
	"raft/link":        1,
	"erasure/bucket":   1,
	"erasure/room":     1,
	"erasure/compress": 1,
	"raft/vault":       1,
	"raft/engine":      1,

	"dicomsvc/codec/codectest": 0,

	"cmd/osteon/internal/openjpeg":      33,
	"dicomsvc/dicomweb/internal/remux":  1,
	"dicomsvc/dicomweb/internal/coding": 0,

	"dicomsvc/parse":    0,
	"dicomsvc/textfile": 0,

	"erasure/compress/gradient": 0,

	"erasure/direct": 0,
	"erasure/place":  0,
	"erasure/plant":  0,

	"node/auth/authtest":        0,
	"node/idp/idptest":          0,
	"dicomsvc/dicomtest":        2,
	"dicomsvc/dicomtest/corpus": 0,
}

// forTests reports whether a package exists for tests alone. Any test may import it.
func forTests(pkg string) bool {
	return pkg == "node/nodetest" || pkg == "dicomsvc/phantom/phantomtest" || pkg == "node/auth/authtest" || pkg == "node/idp/idptest" || strings.HasPrefix(pkg, "dicomsvc/dicomtest")
}

// gates names, for each engine, the only packages that may import it.
var gates = map[string][]string{
	"cel.dev/cel-go":                      {"dicomsvc/route"},
	"github.com/hashicorp/raft":           {"raft/ring"},
	"github.com/hashicorp/memberlist":     {"node/gossip"},
	"github.com/klauspost/reedsolomon":    {"erasure/stripe"},
	"github.com/suyashkumar/dicom":        {"dicomsvc/dicom", "dicomsvc/phantom", "node/internal/restore"},
	"github.com/quic-go/quic-go":          {"raft/link", "node/listen"},
	"github.com/go-jose/go-jose/v4":       {"node/auth", "node/idp"},
	"github.com/coreos/go-oidc/v3":        {"node/idp"},
	"github.com/go-ldap/ldap/v3":          {"node/idp"},
	"github.com/wneessen/go-mail":         {"node/internal/alert"},
	"golang.org/x/oauth2":                 {"node/idp", "node/idp/idptest", "dicomsvc/peer/webclient"},
	"github.com/cockroachdb/pebble/v2":    {"raft/ring", "raft/local", "raft/catalog", "raft/engine", "dicomsvc/audit"},
	"github.com/prometheus/client_golang": {"node/health", "node/disks", "node/safety"},
	"github.com/yuin/goldmark":            {"node/console"},
	"github.com/google/go-tpm":            {"node/rootkey"},
	"github.com/andybalholm/cascadia":     {"dicomsvc/hl7/reports/internal/markup"},
	"github.com/bodgit/sevenzip":          {"dicomsvc/importer/media/internal/sevenz"},
	"github.com/tetratelabs/wazero":       {"cmd/osteon/internal/openjpeg"},
	"github.com/abema/go-mp4":             {"dicomsvc/dicomweb/internal/remux"},
	"github.com/bluenviron/mediacommon":   {"dicomsvc/dicomweb/internal/remux"},
	"github.com/boombuler/barcode":        {"dicomsvc/share/handout"},

	"github.com/standard-webhooks/standard-webhooks/libraries": {"dicomsvc/webhook"},

	"software.sslmate.com/src/go-pkcs12":      {"node/internal/certfile"},
	"github.com/youmark/pkcs8":                {"node/internal/certfile"},
	"github.com/pquerna/otp":                  {"node/people"},
	"golang.org/x/crypto/argon2":              {"node/people"},
	"filippo.io/age":                          {"dicomsvc/rescue", "node/internal/backup"},
	"github.com/minio/minio-go/v7":            {"erasure/bucket"},
	"github.com/alecthomas/kong":              {"cmd/osteon"},
	"go.yaml.in/yaml/v3":                      {"cmd/osteon", "cmd/osteon/devring", "node/config"},
	"github.com/HdrHistogram/hdrhistogram-go": {"bench"},
	"github.com/hashicorp/go-hclog":           {"raft/ring"},
	"golang.org/x/text/encoding":              {"dicomsvc/dicom", "dicomsvc/hl7", "raft/internal/linkage"},
	"github.com/ikawaha/kagome-dict":          {"raft/internal/linkage"},
	"github.com/mozillazg/go-unidecode":       {"raft/internal/linkage", "dicomsvc/scp"},
	"github.com/cockroachdb/pebble/v2/vfs":    nil, // the file system seam: anywhere
	"github.com/cockroachdb/pebble/v2/bloom":  {"raft/catalog", "raft/ring", "raft/local"},
}

// walls name imports that go down and are forbidden all the same.
var walls = map[string][]string{
	"dicomsvc/scp":      {"erasure", "raft"},
	"dicomsvc/dicomweb": {"erasure", "raft"},
	"raft/catalog":      {"erasure/journal", "erasure/stripe", "erasure/shard"},
}

// seams are calls that reach past a seam; only the named packages, which own them, may make them.
var seams = map[string][]string{
	"time.Now":                {"cmd/osteon", "cmd/osteon/save", "cmd/planted", "cmd/tier", "node/listen", "node/gossip", "node/config", "bench"},
	"time.Since":              {"cmd/osteon", "cmd/planted", "cmd/tier", "node/gossip", "node/internal/clock", "bench"},
	"time.Until":              {"cmd/osteon", "bench"},
	"os.Open":                 {"cmd/osteon", "node", "bench", "dicomsvc/textfile", "node/internal/certfile"},
	"os.OpenFile":             {"cmd/osteon", "cmd/osteon/save", "bench"},
	"os.Create":               {"cmd/osteon", "bench"},
	"os.ReadFile":             {"cmd/ohifpack", "cmd/osteon", "node/auth", "bench"},
	"os.WriteFile":            {"cmd/licences", "cmd/ohifpack", "cmd/osteon", "bench"},
	"os.Getenv":               {"cmd/osteon"},
	"net.Dial":                {"cmd/osteon", "bench"},
	"net.DialTimeout":         {"cmd/osteon", "node/config", "bench"},
	"net.Listen":              {"cmd/osteon", "node/config", "bench"},
	"rand.Reader":             {"cmd/osteon", "node/config", "bench"},
	"rand.Read":               {"cmd/osteon", "bench"},
	"rand.Int":                {"cmd/osteon", "bench", "dicomsvc/share"}, // share passes Config.Rand to it
	"rand.IntN":               {"cmd/osteon", "bench"},
	"rand.Float64":            {"cmd/osteon", "bench"},
	"http.ListenAndServe":     nil,
	"http.DefaultClient":      nil,
	"prometheus.MustRegister": nil,
}

type source struct {
	path, pkg string
	test      bool
	file      *ast.File
	fset      *token.FileSet
	generator bool
}

func readModule(t *testing.T) []source {
	t.Helper()
	out, err := parseModule()
	if err != nil {
		t.Fatalf("read module: %v", err)
	}
	if len(out) < 20 {
		t.Fatalf("read module: only %d Go files found", len(out))
	}
	return out
}

// parseModule parses the module once for all tests, which must not change the result.
var parseModule = sync.OnceValues(func() ([]source, error) {
	root := filepath.Join("..", "..")
	var out []source
	fset := token.NewFileSet()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && path != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || d.Name() == "build") {
			return filepath.SkipDir
		}
		if d.IsDir() && path != root {
			if _, err := os.Stat(filepath.Join(path, "go.mod")); err == nil { // a generator's own module
				return filepath.SkipDir
			}
		}
		if d.IsDir() || !strings.HasSuffix(path, ".go") {
			return nil
		}
		file, err := parser.ParseFile(fset, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		generator := false
		for _, group := range file.Comments {
			for _, c := range group.List {
				generator = generator || c.Text == "//go:build ignore"
			}
		}
		out = append(out, source{
			path: rel, pkg: filepath.ToSlash(filepath.Dir(rel)),
			test: strings.HasSuffix(rel, "_test.go"), file: file, fset: fset, generator: generator,
		})
		return nil
	})
	return out, err
})

func TestImportsGoDown(t *testing.T) {
	runsRings := map[string]bool{}
	for _, s := range readModule(t) {
		for _, imp := range s.file.Imports {
			runsRings[s.pkg] = runsRings[s.pkg] || imp.Path.Value == `"osteon/node/nodetest"`
		}
	}
	for _, s := range readModule(t) {
		if s.generator {
			continue
		}
		floor, known := rooms[s.pkg]
		if !known {
			t.Errorf("%s: package %s has no row in the layer table", s.path, s.pkg)
			continue
		}
		if runsRings[s.pkg] && strings.HasSuffix(s.file.Name.Name, "_test") {
			floor = max(floor, rooms["node/nodetest"]) // such an external test already links the whole node
		}
		for _, imp := range s.file.Imports {
			path, err := strconv.Unquote(imp.Path.Value)
			if err != nil {
				t.Fatalf("%s: import %s: %v", s.path, imp.Path.Value, err)
			}
			if own, ok := strings.CutPrefix(path, "osteon/"); ok {
				if below, ok := rooms[own]; !ok || (below >= floor && !(s.test && (own == s.pkg || forTests(own)))) {
					t.Errorf("%s (floor %d) imports %s (floor %d): imports go down only", s.path, floor, own, below)
				}
				for _, wall := range walls[s.pkg] {
					if !s.test && (own == wall || strings.HasPrefix(own, wall+"/")) {
						t.Errorf("%s imports %s: %s may not", s.path, own, s.pkg)
					}
				}
				continue
			}
			if s.test {
				continue
			}
			engine, allowed := gateOf(path)
			if engine != "" && allowed != nil && !contains(allowed, s.pkg) {
				t.Errorf("%s imports %s: only %v may", s.path, path, allowed)
			}
		}
	}
}

func TestTheTopLevelHasNoOtherFolder(t *testing.T) {
	// Git ignores bin and build, where make puts its results.
	allowed := []string{"bench", "bin", "build", "cmd", "deploy", "dicomsvc", "docs", "erasure", "node", "raft", "testdata"}
	entries, err := os.ReadDir(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() && !strings.HasPrefix(e.Name(), ".") && !contains(allowed, e.Name()) {
			t.Errorf("the top level has the folder %s: move it below one of %v", e.Name(), allowed)
		}
	}
}

// gateOf returns the longest gate that covers an import path.
func gateOf(path string) (engine string, allowed []string) {
	for e, pkgs := range gates {
		if (path == e || strings.HasPrefix(path, e+"/")) && len(e) > len(engine) {
			engine, allowed = e, pkgs
		}
	}
	return engine, allowed
}

func TestSeamsAreNotBypassed(t *testing.T) {
	for _, s := range readModule(t) {
		if s.test || s.generator || forTests(s.pkg) || s.pkg == "cmd/osteon/devring" { // it runs real processes
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			pkg, ok := sel.X.(*ast.Ident)
			if !ok {
				return true
			}
			owners, forbidden := seams[pkg.Name+"."+sel.Sel.Name]
			if forbidden && !contains(owners, s.pkg) {
				t.Errorf("%s uses %s.%s: take it through the package's Config", s.path, pkg.Name, sel.Sel.Name)
			}
			return true
		})
	}
}

func contains(list []string, s string) bool {
	for _, x := range list {
		if x == s {
			return true
		}
	}
	return false
}

// A record that is built elsewhere has no envelope, and no rules for erasure and backups.
func TestWorkRecordsAreBuiltInTheLayer(t *testing.T) {
	for _, s := range readModule(t) {
		if s.test || s.pkg == "raft/catalog" || s.pkg == "dicomsvc/internal/record" {
			continue
		}
		for _, at := range builtRecords(s.file) {
			t.Errorf("%s builds a work record: use a table of dicomsvc/internal/record", s.fset.Position(at))
		}
	}
	for code, want := range map[string]int{
		"var _ = catalog.PutWork{}": 1, "var _ = []catalog.PutWork{{}}": 1, "var p catalog.PutRecord": 1, "var _ = new(catalog.PutWork)": 1,
		"func f() (p catalog.PutWork)": 1, "var _ = w.Removal()": 1, "func f() []catalog.PutWork": 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; "+code, 0)
		if err != nil || len(builtRecords(file)) != want {
			t.Errorf("%s: want %d findings: %v", code, want, err)
		}
	}
}

// builtRecords finds the commands of work records in a file. Released functions pass on lists of
// them, so the type of such a list is allowed.
func builtRecords(file *ast.File) (found []token.Pos) {
	commands := []string{"catalog.PutWork", "catalog.PutRecord", "catalog.WrapRecord", "catalog.CarryRecord"}
	asked := map[ast.Expr]bool{}
	ast.Inspect(file, func(n ast.Node) bool {
		built := false
		switch n := n.(type) {
		case *ast.ArrayType:
			return false
		case *ast.CaseClause: // a type switch only reads
			for _, e := range n.List {
				asked[e] = true
			}
		case *ast.CompositeLit:
			list, ok := n.Type.(*ast.ArrayType)
			built = ok && contains(commands, types.ExprString(list.Elt))
		case *ast.SelectorExpr:
			built = contains(commands, types.ExprString(n)) && !asked[n]
		case *ast.CallExpr:
			method, ok := n.Fun.(*ast.SelectorExpr)
			built = ok && method.Sel.Name == "Removal" && len(n.Args) == 0
		}
		if built {
			found = append(found, n.Pos())
		}
		return true
	})
	return found
}

func TestEveryFolderOfTheArchiveIsInOneGroup(t *testing.T) {
	_, table, _ := strings.Cut(readPage(t, "ARCHITECTURE.md"), "| Group | Job | Folders |")
	table, _, _ = strings.Cut(table, "\n\n")
	for pkg := range rooms {
		if path := strings.Split(pkg, "/"); path[0] == "dicomsvc" && len(path) > 1 && strings.Count(table, "`"+path[1]+"`") != 1 {
			t.Errorf("ARCHITECTURE.md must list %s in exactly one group", path[1])
		}
	}
}
