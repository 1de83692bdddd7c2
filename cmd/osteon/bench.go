package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"osteon/bench"
	"osteon/cmd/osteon/term"
)

// benchCmd loads archives and reports what they did.
type benchCmd struct {
	Store    benchStoreCmd    `cmd:"" help:"Measure storing: send generated images or your own DICOM files by C-STORE or STOW-RS."`
	Query    benchQueryCmd    `cmd:"" help:"Measure searches for the studies that bench store sent, by C-FIND or QIDO-RS."`
	Retrieve benchRetrieveCmd `cmd:"" help:"Measure retrieval of the studies that bench store sent, by C-GET, C-MOVE or WADO-RS."`
	View     benchViewCmd     `cmd:"" help:"Measure a viewer's requests for metadata, frames or rendered images."`
	Peers    benchPeersCmd    `cmd:"" help:"Compare Osteon with Orthanc and DCMTK, if they are installed: start each one and give it the same work."`
	Scenario benchScenarioCmd `cmd:"" help:"Start a test ring and measure it during a scenario, such as node loss, growth, distant sites or a hospital's day."`
	Plan     benchPlanCmd     `cmd:"" help:"Estimate the disks, nodes and network bandwidth that you need, from your yearly number of studies."`
	Bare     benchBareCmd     `cmd:"" hidden:"" help:"Run a minimal DICOM server as a baseline. The bench peers command starts it."`
	Compare  benchCompareCmd  `cmd:"" help:"Compare two benchmark reports, or the archives within one report."`
}

// benchTarget names the archive.
type benchTarget struct {
	DIMSE string `name:"dimse" help:"Address of the archive's DICOM service." placeholder:"HOST:PORT"`
	AET   string `help:"AE title of the archive." default:"OSTEON"`
	As    string `help:"AE title that the benchmark calls from." default:"OSTEONBENCH"`
	Web   string `help:"Use DICOMweb instead of --dimse. Give the base URL, such as http://HOST:PORT/dicom-web." placeholder:"URL"`
	Token string `help:"Bearer token for DICOMweb." env:"OSTEON_TOKEN"`
	PID   []int  `help:"ID of a local archive process whose CPU time and memory to report. Repeat for more processes."`

	Metrics []string `help:"URL of a node's /metrics, to report the traffic between nodes. Repeat for more nodes." placeholder:"URL"`
}

func (t benchTarget) target() (bench.Target, error) {
	if t.DIMSE == "" == (t.Web == "") {
		return bench.Target{}, fmt.Errorf("%w: name the archive by --dimse HOST:PORT or by --web URL", term.ErrUsage)
	}
	return bench.Target{Name: t.DIMSE + t.Web, DIMSE: t.DIMSE, AET: t.AET, CallingAE: t.As, Web: strings.TrimSuffix(t.Web, "/"), Token: t.Token, PIDs: t.PID, Metrics: t.Metrics}, nil
}

// benchData says what is stored, or was.
type benchData struct {
	Profile string `help:"Kind of study to generate: ct, mr, cr, dx, us, dbt, small, tiny, or noise, which does not compress. Default: ct." values:"ct,mr,cr,dx,us,dbt,small,tiny,noise" placeholder:"KIND" xor:"data"`
	From    string `help:"Send the DICOM files under DIR repeatedly, instead of generated ones. PATIENT NAMES AND IMAGES ARE SENT UNCHANGED. Only UIDs, Patient IDs and accession numbers are replaced." type:"existingdir" placeholder:"DIR" xor:"data"`
}

// sources returns what makes the source of a seed.
func (d benchData) sources(ctx context.Context, g *Globals) (func(seed uint64) *bench.Source, error) {
	if d.From != "" {
		dir, err := bench.ReadDirectory(ctx, d.From)
		if err != nil {
			return nil, err
		}
		fmt.Fprintln(g.stderr, dir)
		return dir.Source, nil
	}
	p, ok := bench.Profiles[cmp.Or(d.Profile, "ct")]
	if !ok {
		return nil, fmt.Errorf("%w: no profile %q: want one of %s", term.ErrUsage, d.Profile, strings.Join(slices.Sorted(maps.Keys(bench.Profiles)), ", "))
	}
	return func(seed uint64) *bench.Source { return bench.NewSource(p, seed) }, nil
}

// benchArgs is the command line as a report keeps it: without tokens, and without the name of a directory, which may be a patient's.
func benchArgs() []string {
	args := slices.Clone(os.Args)
	for i, arg := range args {
		flag, _, joined := strings.Cut(arg, "=")
		switch {
		case flag != "--token" && flag != "--from":
		case joined:
			args[i] = flag + "=..."
		case i+1 < len(args):
			args[i+1] = "..."
		}
	}
	return args
}

// benchLoad says how much is done, and what is made of it.
type benchLoad struct {
	benchData
	Seed     uint64        `help:"Seed for the generated instances. The same seed gives the same instances; use another seed to store more." default:"1"`
	Workers  int           `short:"w" help:"Number of parallel connections." default:"1"`
	Duration time.Duration `short:"d" help:"How long to run. Default: 10s, or until --count operations are done."`
	Count    int           `short:"n" help:"Stop after this many operations."`
	Rate     float64       `help:"Operations to start per second, even if the archive falls behind. With 0, each starts when the previous one ends."`
	Out      string        `short:"o" help:"Write the report to FILE: as a web page if the name ends in .html, otherwise as JSON." placeholder:"FILE"`
}

func (l benchLoad) source(ctx context.Context, g *Globals) (*bench.Source, error) {
	sources, err := l.sources(ctx, g)
	if err != nil {
		return nil, err
	}
	return sources(l.Seed), nil
}

func (l benchLoad) load(g *Globals) bench.Load {
	load := bench.Load{Workers: l.Workers, Duration: l.Duration, Count: l.Count, Rate: l.Rate}
	if load.Duration == 0 && load.Count == 0 {
		load.Duration = 10 * time.Second
	}
	if !g.JSON {
		load.Progress = func(done, failed, bytes int64, elapsed time.Duration) {
			fmt.Fprintf(g.stderr, "%4.0f s  %d done, %.1f MB, %d errors\n", elapsed.Seconds(), done, float64(bytes)/1e6, failed)
		}
	}
	return load
}

// finish prints a report and writes it where asked.
func finish(g *Globals, report *bench.Report, out string) error {
	if out != "" {
		f, err := os.OpenFile(out, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		write := report.Write
		if strings.HasSuffix(out, ".html") {
			write = report.HTML
		}
		if err := errors.Join(write(f), f.Close()); err != nil {
			return err
		}
	}
	if g.JSON {
		return report.Write(g.stdout)
	}
	return report.Table(g.stdout)
}

// one reports a single result; errors among its operations are a failure in part.
func (l benchLoad) one(g *Globals, result *bench.Result, err error) error {
	if err != nil {
		return err
	}
	report := bench.NewReport(benchArgs())
	if err := errors.Join(report.Add(result), finish(g, report, l.Out)); err != nil {
		return err
	}
	if result.Errors > 0 {
		return fmt.Errorf("%w: %d operations failed, the first: %s", term.ErrPartly, result.Errors, result.FirstError)
	}
	return nil
}

type benchStoreCmd struct {
	benchTarget
	benchLoad
	First  int `help:"Number of the first instance to send, to continue an earlier run."`
	Batch  int `help:"Number of instances in each STOW-RS request." default:"50"`
	Window int `help:"Number of concurrent stores on each connection, if the archive allows it. With 0, one at a time."`
}

func (c *benchStoreCmd) Run(ctx context.Context, g *Globals) error {
	target, err1 := c.target()
	source, err2 := c.source(ctx, g)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if target.Web != "" {
		result, err := bench.StoreWeb(ctx, target, source, c.First, c.Batch, c.load(g))
		return c.stored(g, result, err)
	}
	if c.Window < 0 || c.Window > 1<<10 {
		return fmt.Errorf("%w: --window %d: want 0 to 1024", term.ErrUsage, c.Window)
	}
	load := c.load(g)
	load.Window = c.Window
	result, err := bench.Store(ctx, target, source, c.First, load)
	return c.stored(g, result, err)
}

// stored reports a result, and says by what the other commands find what was stored.
func (c *benchStoreCmd) stored(g *Globals, result *bench.Result, err error) error {
	if err := c.one(g, result, err); err != nil {
		return err
	}
	fmt.Fprintf(g.stderr, "query, retrieve and view find this with --stored %d and the same --seed and --profile or --from\n", c.First+int(result.Instances))
	return nil
}

// benchHeld says what the archive holds.
type benchHeld struct {
	Stored int `required:"" help:"Number of instances that bench store has sent with the same --seed and the same --profile or --from."`
}

type benchQueryCmd struct {
	benchTarget
	benchLoad
	benchHeld
	Search string `help:"Kind of search: patient-id, name-prefix, name, date-range, accession, modality-date or page." values:"patient-id,name-prefix,name,date-range,accession,modality-date,page" default:"patient-id"`
}

func (c *benchQueryCmd) Run(ctx context.Context, g *Globals) error {
	target, err1 := c.target()
	source, err2 := c.source(ctx, g)
	search, err3 := bench.LookupSearch(c.Search)
	if err3 != nil {
		err3 = fmt.Errorf("%w: %w", term.ErrUsage, err3)
	}
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	ask := bench.Find
	if target.Web != "" {
		ask = bench.FindWeb
	}
	result, err := ask(ctx, target, source, c.Stored, search, c.load(g))
	return c.one(g, result, err)
}

type benchRetrieveCmd struct {
	benchTarget
	benchLoad
	benchHeld
	Verify  bool   `help:"Compare every byte with what was sent."`
	Series  bool   `help:"Retrieve one series at a time, instead of whole studies."`
	Move    string `help:"Retrieve by C-MOVE to this AE title. The archive must know the title at the --receive address." placeholder:"TITLE"`
	Receive string `help:"Address at which to receive the images of a C-MOVE." default:"127.0.0.1:11113" placeholder:"HOST:PORT"`
}

func (c *benchRetrieveCmd) Run(ctx context.Context, g *Globals) error {
	target, err1 := c.target()
	source, err2 := c.source(ctx, g)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	wanted := bench.Wanted{Series: c.Series, Verify: c.Verify}
	if c.Move != "" {
		if target.Web != "" {
			return fmt.Errorf("%w: --move needs --dimse, not --web", term.ErrUsage)
		}
		receiver, err := bench.Receive(c.Move, c.Receive)
		if err != nil {
			return err
		}
		defer receiver.Close()
		result, err := bench.Move(ctx, target, receiver, source, c.Stored, wanted, c.load(g))
		return c.one(g, result, err)
	}
	get := bench.Get
	if target.Web != "" {
		get = bench.GetWeb
	}
	result, err := get(ctx, target, source, c.Stored, wanted, c.load(g))
	return c.one(g, result, err)
}

type benchViewCmd struct {
	benchTarget
	benchLoad
	benchHeld
	Of     string `help:"What to request: study-metadata, series-metadata, frame or rendered." values:"study-metadata,series-metadata,frame,rendered" default:"rendered"`
	Verify bool   `help:"Compare frames with those sent, and check that the metadata lists the instance."`
}

func (c *benchViewCmd) Run(ctx context.Context, g *Globals) error {
	target, err1 := c.target()
	source, err2 := c.source(ctx, g)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	i := slices.IndexFunc(bench.Views, func(v bench.View) bool { return v.Name == c.Of })
	if i < 0 || target.Web == "" {
		return fmt.Errorf("%w: want --web URL and --of study-metadata, series-metadata, frame or rendered", term.ErrUsage)
	}
	result, err := bench.Look(ctx, target, source, c.Stored, bench.Views[i], c.Verify, c.load(g))
	return c.one(g, result, err)
}

// benchPeersCmd runs the same work at archives that it starts itself.
type benchPeersCmd struct {
	benchData
	Duration     time.Duration `short:"d" help:"Duration of each workload." default:"10s"`
	Rounds       int           `help:"Number of rounds. The archives take turns in each round, and start it empty." default:"1"`
	Sites        []int         `help:"Osteon rings to measure, each given by its number of sites." default:"1,3"`
	Survive      string        `help:"Failure that rings of several sites must survive: site, site+node or two-sites. Default: the strongest possible, which with three sites means three copies." enum:",site,site+node,two-sites" default:""`
	Loads        []string      `help:"Workloads to measure, from: ${enum}. The workload studies is the part of reads that retrieves whole studies." enum:"store,window,stow,reads,studies,small" default:"store,window,stow,reads,small"`
	Associations []int         `help:"Numbers of parallel connections for the store workload. Each number is measured separately." default:"1,4"`
	Peers        []string      `help:"Other archives to measure, from: ${enum}." enum:"bare,checked,dcmqrscp,orthanc" default:"bare,checked,dcmqrscp,orthanc"`
	Catalog      int           `help:"Finally, store N more small instances in each archive and repeat the searches." placeholder:"N"`
	Only         bool          `help:"Measure only Osteon."`
	Out          string        `short:"o" help:"Write the report to FILE: as a web page if the name ends in .html, otherwise as JSON." placeholder:"FILE"`
}

func (c *benchPeersCmd) Run(ctx context.Context, g *Globals) (err error) {
	if slices.ContainsFunc(c.Associations, func(n int) bool { return n < 1 }) {
		return fmt.Errorf("%w: --associations needs numbers of at least 1", term.ErrUsage)
	}
	has := func(loads ...string) bool {
		return slices.ContainsFunc(c.Loads, func(load string) bool { return slices.Contains(loads, load) })
	}
	if has("reads", "studies") && !has("store", "window", "stow") {
		return fmt.Errorf("%w: --loads reads needs stored objects; add the load store, window or stow", term.ErrUsage)
	}
	sources, err := c.sources(ctx, g)
	if err != nil {
		return err
	}
	ctx, binary, dir, remove, err := benchDir(ctx, g)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	receiver, err := bench.Receive("OSTEONBENCH", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer receiver.Close()

	report := bench.NewReport(benchArgs())
	suite := bench.Suite{Dir: dir, Source: sources, Duration: c.Duration, Rounds: c.Rounds, Loads: c.Loads, Associations: c.Associations, Catalog: c.Catalog, Receiver: receiver, Say: sayTo(g.stderr)}
	for _, sites := range c.Sites {
		cfg := bench.RingConfig{Binary: binary, Sites: sites, Receiver: receiver, Quiet: peersQuiet}
		if sites > 1 {
			cfg.Survive = c.Survive
		}
		suite.Contenders = append(suite.Contenders, bench.RingContender(cfg))
	}
	if !c.Only {
		suite.Contenders = append(suite.Contenders, c.peers(binary, receiver)...)
	}
	if err := suite.Run(ctx, report); err != nil {
		return errors.Join(err, finish(g, report, c.Out)) // what was measured until then counts
	}
	if err := finish(g, report, c.Out); err != nil || g.JSON || c.Only {
		return err
	}
	return ratios(g.stdout, report)
}

// benchBareCmd is the process behind bench.StartBare.
type benchBareCmd struct {
	Dir     string `arg:"" help:"Directory for the stored images." type:"existingdir"`
	Address string `arg:"" help:"Address to listen on, as HOST:PORT."`
	Checked bool   `help:"Encrypt stored images, and verify their SHA-256 when they are retrieved."`
}

func (c *benchBareCmd) Run(ctx context.Context) error {
	return bench.ServeBare(ctx, c.Dir, c.Address, c.Checked)
}

// peers returns the other archives that were asked for.
func (c *benchPeersCmd) peers(binary string, receiver *bench.Receiver) (peers []bench.Contender) {
	type starter func(context.Context, string, *bench.Receiver) (*bench.Archive, error)
	bare := func(checked bool) starter {
		return func(ctx context.Context, dir string, _ *bench.Receiver) (*bench.Archive, error) {
			return bench.StartBare(ctx, binary, dir, checked)
		}
	}
	for _, peer := range []struct {
		name  string
		start starter
	}{{"bare", bare(false)}, {"checked", bare(true)}, {"dcmqrscp", bench.StartDCMQRSCP}, {"orthanc", bench.StartOrthanc}} { // ratios are to the last
		if slices.Contains(c.Peers, peer.name) {
			peers = append(peers, func(ctx context.Context, dir string) (*bench.Archive, error) { return peer.start(ctx, dir, receiver) })
		}
	}
	return peers
}

// benchDir makes a directory for archives that bench starts itself; remove deletes it. That may have tens of gigabytes, so until then a terminal that goes
// away ends the context instead of the process, and output that nobody reads any more ends nothing.
func benchDir(ctx context.Context, g *Globals) (_ context.Context, binary, dir string, remove func() error, err error) {
	if binary, err = os.Executable(); err != nil {
		return nil, "", "", nil, err
	}
	if dir, err = os.MkdirTemp(g.Dir, "osteon-bench-"); err != nil {
		return nil, "", "", nil, err
	}
	stop := func() {}
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // ignored, it would be so in the archives too
	return ctx, binary, dir, func() error {
		defer stop()
		return os.RemoveAll(dir)
	}, nil
}

func sayTo(w io.Writer) func(format string, args ...any) {
	return func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
}

// ratios compares every other target of a report with its last archive.
func ratios(w io.Writer, report *bench.Report) error {
	by := map[string][]bench.Row{}
	var names []string
	var peer string
	for _, row := range report.Rows {
		if _, ok := by[row.Target]; !ok {
			names = append(names, row.Target)
			if !strings.HasSuffix(row.Target, bench.AtStranger) {
				peer = row.Target
			}
		}
		by[row.Target] = append(by[row.Target], row)
	}
	for _, name := range names {
		if name == peer {
			continue
		}
		fmt.Fprintln(w)
		if err := bench.WriteRatios(w, name, peer, bench.Compare(by[name], by[peer])); err != nil {
			return err
		}
	}
	return nil
}

type benchCompareCmd struct {
	Ours   string `arg:"" help:"Benchmark report in JSON format." type:"existingfile"`
	Theirs string `arg:"" optional:"" help:"Report to compare it with. Omit it to compare the archives within the first report." type:"existingfile"`
}

func (c *benchCompareCmd) Run(g *Globals) error {
	ours, err := readReport(c.Ours)
	if err != nil {
		return err
	}
	if c.Theirs == "" {
		return ratios(g.stdout, ours)
	}
	theirs, err := readReport(c.Theirs)
	if err != nil {
		return err
	}
	compared := bench.Compare(ours.Rows, theirs.Rows)
	return g.print(compared, func(w io.Writer) { bench.WriteRatios(w, c.Ours, c.Theirs, compared) })
}

func readReport(path string) (*bench.Report, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	report, err := bench.ReadReport(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; give a report that osteon bench wrote with -o FILE.json", path, err)
	}
	return report, nil
}

// peersQuiet is seal.quiet in a comparison. The last study waits that long before it is sealed, and
// that idle time counts as work left after the load.
const peersQuiet = 500 * time.Millisecond
