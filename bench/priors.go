package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// This file measures how fast an old study opens at a site that has only its own shard of it.

const (
	priorSlices = 100
	priorRTT    = 25 * time.Millisecond
	// priorFarRTT is the second round trip. The difference of the times gives the serial round trips.
	priorFarRTT = priorRTT + 200*time.Millisecond
	// careCount frames and stores are timed beside careReaders bulk retrievals.
	careCount, careReaders = 12, 4
	// shardHeadMax tells the reads of a shard's header and trailer from those of its data.
	shardHeadMax = 256
	mbitBytes    = 1e6 / 8
)

var (
	priorRates = []float64{20, 100, 1000}
	// Each of careCases is compared with the last one that has nothing beside it.
	careCases = []careCase{{20, ""}, {20, besideBulk}, {20, besideRepair}, {5, ""}, {5, besideBulk}}
	priorWays = []string{"WADO-RS", "C-MOVE", "frames"}
)

type careCase struct {
	rate   float64
	beside string
}

const besideBulk, besideRepair = "bulk reads", "repair"

// priors is the state of that scenario. Each measurement takes a study that nobody has read.
type priors struct {
	*play
	slices   int
	unread   map[string][]*Source // by form
	crossing map[string]int64     // the bytes of one shard, by form
	spare    []string             // the first node's dense shards, which are deleted to start a repair
}

func priorsSteps(Options) []Step {
	return []Step{{Name: "cold studies", Do: []Event{func(ctx context.Context, p *play) error {
		s := &priors{play: p, slices: min(cmp.Or(p.Instances, priorSlices), priorSlices), unread: map[string][]*Source{}, crossing: map[string]int64{}}
		if s.Files == nil {
			s.Say("priors: the slices are generated; give --from DIR for the figures of real CT")
		} else if len(s.Files.files) < s.slices {
			s.Say("priors: a study has %d slices, so it repeats some of the %d files", s.slices, len(s.Files.files))
		}
		for _, stage := range []func(context.Context) error{s.fill, s.timeStudies, s.countTrips, s.timeCare, s.cutOff} {
			if err := stage(ctx); err != nil {
				return err
			}
		}
		return nil
	}}}}
}

// study returns a source of one new study.
func (s *priors) study() *Source {
	profile := s.profile
	profile.Instances, profile.Series = s.slices, 1
	source := s.fresh(profile)
	if s.Files == nil {
		return source
	}
	d := &Directory{patients: 1, kinds: s.Files.kinds, digest: s.Files.digest, studies: []folder{{count: s.slices, series: []int{0}}}}
	for i := range s.slices {
		f := s.Files.files[i%len(s.Files.files)]
		f.study, f.series = 0, 0
		d.files = append(d.files, f)
	}
	return d.Source(source.Seed)
}

func succeeded(result *Result, err error) error {
	if err == nil && result.Errors > 0 {
		err = fmt.Errorf("%s: %s", result.Scenario, result.FirstError)
	}
	return err
}

// fill stores the studies. The last ones only push the hot copies of the others out of the journals.
func (s *priors) fill(ctx context.Context) error {
	each := len(priorRates)*len(priorWays) + 2
	for _, form := range []string{"dense", "ordinary", "filler"} {
		count := map[string]int{"dense": each, "ordinary": each + len(careCases) + 2*careReaders, "filler": len(s.ring.nodes)}[form]
		s.Say("priors: storing %d studies: %s", count, form)
		before := s.ring.shardBytes()
		for i := range count {
			source, at := s.study(), s.ring.up()[i%len(s.ring.nodes)]
			if err := succeeded(Store(ctx, s.ring.target(&at), source, 0, Load{Workers: 2, Count: s.slices})); err != nil {
				return err
			}
			s.unread[form] = append(s.unread[form], source)
		}
		if _, err := s.ring.AwaitDrained(ctx, ringWait); err != nil {
			return err
		}
		if form == "dense" {
			if err := s.makeDense(ctx); err != nil {
				return err
			}
		}
		s.crossing[form] = (s.ring.shardBytes() - before) / int64(count*len(s.ring.nodes))
	}
	sleepUntil(ctx, time.Now().Add(3*time.Second)) // the nodes evict
	return nil
}

func (s *priors) makeDense(ctx context.Context) error {
	old := s.shardsOf(s.ring.up()...) // their number varies, because a pause splits a study
	if err := s.ring.run(ctx, nil, "job", "compress", "--dense", "--older-than", "1s"); err != nil {
		return err
	}
	err := await(ctx, 5*ringWait, "dense packs", func() bool {
		sleepUntil(ctx, time.Now().Add(time.Second/2))
		return !slices.ContainsFunc(s.shardsOf(s.ring.up()...), func(file string) bool { return slices.Contains(old, file) })
	})
	s.spare = s.shardsOf(s.ring.up()[0])
	return cmp.Or(err, s.ring.run(ctx, nil, "job", "compress", "--dense", "--stop"))
}

func (s *priors) shardsOf(nodes ...ringNode) (files []string) {
	for _, n := range nodes {
		_ = filepath.WalkDir(filepath.Join(n.Dir, "shards"), func(path string, d fs.DirEntry, err error) error { // files come and go
			if err == nil && !d.IsDir() {
				files = append(files, path)
			}
			return nil
		})
	}
	return files
}

func (s *priors) take(form string) *Source {
	source := s.unread[form][0]
	s.unread[form] = s.unread[form][1:]
	return source
}

// shardReads returns the reads of shard data since its last call, and their bytes.
func (s *priors) shardReads() (count, bytes float64) {
	for _, n := range s.ring.nodes {
		name := filepath.Join(n.Dir, "shard-reads")
		log, _ := os.ReadFile(name) // a node may not have read yet
		_ = os.Truncate(name, 0)    // the same
		for line := range strings.FieldsSeq(string(log)) {
			if size, _ := strconv.Atoi(line); size > shardHeadMax {
				count, bytes = count+1, bytes+float64(size)
			}
		}
	}
	return count, bytes
}

// frames reads the frames [from, to) in their order.
func frames(ctx context.Context, target Target, source *Source, from, to, atOnce int) error {
	client := target.client(atOnce)
	defer client.CloseIdleConnections()
	view := Views[slices.IndexFunc(Views, func(v View) bool { return v.Name == "frame" })]
	return succeeded(run(ctx, target, "frames", Load{Workers: atOnce, Count: to - from}, func(ctx context.Context, _, n int) (done, error) {
		size, err := view.look(ctx, target, client, source.Instance(from+n), false)
		return done{bytes: size}, err
	}))
}

// read returns the seconds that a whole study takes.
func (s *priors) read(ctx context.Context, target Target, source *Source, way string) (float64, error) {
	target.PIDs, target.Metrics = nil, nil
	return timed(func() error {
		switch way {
		case "WADO-RS":
			return succeeded(GetWeb(ctx, target, source, s.slices, Wanted{}, Load{Count: 1}))
		case "C-MOVE":
			return succeeded(Move(ctx, target, s.ring.cfg.Receiver, source, s.slices, Wanted{}, Load{Count: 1}))
		}
		return frames(ctx, target, source, 0, s.slices, 5)
	})
}

func timed(work func() error) (float64, error) {
	began := time.Now()
	err := work()
	return time.Since(began).Seconds(), err
}

func (s *priors) timeStudies(ctx context.Context) error {
	central, inOrthanc, err := s.startCentral(ctx)
	if errors.Is(err, ErrAbsent) {
		s.Say("priors: no comparison with a central archive: %v", err)
	} else if err != nil {
		return err
	} else {
		defer central.Close()
	}
	for _, rate := range priorRates {
		path, orthanc := Path{RTT: priorRTT, Rate: rate * mbitBytes}, 0.0
		if s.wan.Set(path); central != nil {
			if orthanc, err = s.read(ctx, central.Target, inOrthanc, "WADO-RS"); err != nil {
				return err
			}
			s.find(path.String(), "central Orthanc with JPEG-LS, WADO-RS", orthanc, "s")
		}
		for _, form := range []string{"ordinary", "dense"} {
			step := path.String() + ", " + form
			limit, err := s.wan.timeBare(ctx, s.crossing[form])
			if err != nil {
				return err
			}
			s.find(step, fmt.Sprintf("the limit: bare TCP for %.1f MB", float64(s.crossing[form])/1e6), limit, "s")
			for _, way := range priorWays {
				if err := s.timeStudy(ctx, step, form, way, limit, orthanc); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *priors) timeStudy(ctx context.Context, step, form, way string, limit, orthanc float64) error {
	source := s.take(form)
	s.shardReads()
	took, err := s.read(ctx, s.target(), source, way)
	if err != nil {
		return err
	}
	count, bytes := s.shardReads()
	s.find(step, way, took, "s")
	s.find(step, way+", times the limit", took/limit, "")
	if orthanc > 0 {
		s.find(step, way+", times as fast as Orthanc's WADO-RS", orthanc/took, "")
	}
	s.find(step, way+", reads of shards", count, "")
	s.find(step, way+", bytes read for a byte stored", bytes/float64(2*s.crossing[form]), "")
	s.unread["read"] = append(s.unread["read"], source)
	return nil
}

func (s *priors) countTrips(ctx context.Context) error {
	for _, form := range []string{"ordinary", "dense"} {
		var first, all [2]float64
		for i, rtt := range []time.Duration{priorRTT, priorFarRTT} {
			s.wan.Set(Path{RTT: rtt})
			// Streams that are under way take a sudden delay for a queue, and slow down.
			sleepUntil(ctx, time.Now().Add(3*time.Second))
			source, target := s.take(form), Target{Web: s.target().Web}
			took, err1 := timed(func() error { return frames(ctx, target, source, 0, 1, 1) })
			rest, err2 := timed(func() error { return frames(ctx, target, source, 1, s.slices, 5) })
			if first[i], all[i] = took, took+rest; err1 != nil || err2 != nil {
				return cmp.Or(err1, err2)
			}
		}
		more := (priorFarRTT - priorRTT).Seconds()
		s.find(form, "serial round trips of the first frame", (first[1]-first[0])/more, "")
		s.find(form, "serial round trips of the study", (all[1]-all[0])/more, "")
	}
	return nil
}

// timeCare times a person's frames and a scanner's stores, alone and beside other work.
func (s *priors) timeCare(ctx context.Context) error {
	var alone [2]float64
	for i, c := range careCases {
		var made struct{ Token string }
		if err := s.ring.run(ctx, &made, "token", "create", "--http", "--role", "read", "--name", fmt.Sprint("viewer-", i)); err != nil {
			return err
		}
		path := Path{RTT: priorRTT, Rate: c.rate * mbitBytes}
		s.wan.Set(path)
		stop, err := s.startBeside(ctx, c)
		if err != nil {
			return err
		}
		took, refused, err := s.care(ctx, made.Token, path)
		lasted, failed := stop()
		s.wan.Set(Path{}) // what is fetched ahead, sealed or rebuilt ends soon
		_, undrained := s.ring.AwaitDrained(ctx, ringWait)
		unmended := await(ctx, ringWait, mended.Name, func() bool { return mended.Met(ctx, s.play) })
		if err := cmp.Or(err, failed, undrained, unmended); err != nil {
			return err
		}
		sleepUntil(ctx, time.Now().Add(2*time.Second))
		step := path.String() + ", beside " + cmp.Or(c.beside, "nothing")
		for j, what := range []string{"frames", "stores"} {
			if s.find(step, fmt.Sprint(min(careCount, s.slices), " ", what), took[j], "s"); c.beside == "" {
				alone[j] = took[j]
			} else if lasted && refused == 0 { // a refusal is quick
				s.find(step, what+", times as long as alone", took[j]/alone[j], "")
			}
		}
		if s.find(step, "stores refused", float64(refused), ""); !lasted {
			s.Say("priors: no comparison %s, because that work ended too early", step)
		}
	}
	return nil
}

// rebuilt counts the shards that the first node has made again.
func (s *priors) rebuilt(ctx context.Context) int {
	m, _ := scrape(ctx, s.target().Metrics[0]) // without it, the case gets no comparison
	mended, _ := m.sum("osteon_scrub_mended_shards_total")
	made, _ := m.sum("osteon_repair_made_shards_total")
	return int(mended + made)
}

// startBeside starts the other work of a case. stop reports whether that has lasted until then.
func (s *priors) startBeside(ctx context.Context, c careCase) (stop func() (bool, error), err error) {
	if c.beside == besideRepair {
		before := s.rebuilt(ctx)
		for _, file := range s.spare {
			err = errors.Join(err, os.Remove(file))
		}
		stop = func() (bool, error) {
			back := s.rebuilt(ctx) - before
			s.wan.Set(Path{})
			isDone := func() bool { return s.rebuilt(ctx)-before >= len(s.spare) }
			return back < len(s.spare), await(ctx, ringWait, "the rebuilt shards", isDone)
		}
		if err = cmp.Or(err, s.ring.run(ctx, nil, "scrub", "now")); err != nil {
			return nil, err
		}
		return stop, await(ctx, ringWait, "the first rebuilt shard", func() bool { return s.rebuilt(ctx) > before })
	}
	bulk, cancel := context.WithCancel(ctx)
	ended, research := make(chan error, careReaders), Target{DIMSE: s.target().DIMSE, AET: s.target().AET, CallingAE: fmt.Sprint("RESEARCH", c.rate)}
	var readers sync.WaitGroup
	for i := 0; c.beside == besideBulk && i < careReaders; i++ { // that device is not marked as bulk
		source := s.take("ordinary")
		readers.Go(func() { ended <- succeeded(Get(bulk, research, source, s.slices, Wanted{}, Load{Count: 1})) })
	}
	return func() (_ bool, err error) {
		early := len(ended)
		for range early {
			err = errors.Join(err, <-ended)
		}
		cancel()
		readers.Wait()
		return early < careReaders, err
	}, nil
}

// care returns the seconds of the frames and of the stores.
func (s *priors) care(ctx context.Context, token string, path Path) (took [2]float64, refused int64, err error) {
	count := min(careCount, s.slices)
	sleepUntil(ctx, time.Now().Add(time.Second))
	person := Target{Web: s.target().Web, Token: token}
	if took[0], err = timed(func() error { return frames(ctx, person, s.take("ordinary"), 0, count, 1) }); err != nil {
		return took, 0, err
	}
	rest := 1.2*float64(s.crossing["ordinary"])/path.Rate - took[0] // of that study comes meanwhile
	sleepUntil(ctx, time.Now().Add(time.Duration(rest*float64(time.Second))))
	took[1], err = timed(func() error {
		result, err := Store(ctx, Target{DIMSE: s.target().DIMSE, AET: s.target().AET, CallingAE: "SCANNER"}, s.study(), 0, Load{Count: count})
		if err == nil {
			refused = result.Errors
		}
		return err
	})
	return took, refused, err
}

// cutOff reads the last studies again once the other sites are gone.
func (s *priors) cutOff(ctx context.Context) error {
	var most int64
	for _, n := range s.ring.up() {
		most = max(most, usageOf(n.PID).RSS)
	}
	s.find("all the time", "most memory of a node", float64(most)/1e6, "MB")
	here := s.ring.up()[0].ID
	if err := s.ring.kill(ctx, func(n ringNode) bool { return n.ID != here }); err != nil {
		return err
	}
	s.shardReads()
	var err error
	for _, source := range s.unread["read"][len(s.unread["read"])-len(priorWays)-1:] { // ordinary and dense ones
		_, failed := s.read(ctx, s.target(), source, "frames")
		err = cmp.Or(err, failed)
	}
	count, _ := s.shardReads()
	s.find("the site is cut off", "reads of shards for a second look", count, "")
	return err
}

// startCentral runs Orthanc behind the line, with one study in the smallest lossless form that it has.
func (s *priors) startCentral(ctx context.Context) (*Archive, *Source, error) {
	dir := filepath.Join(s.Dir, "central")
	if orthancWeb() == "" {
		return nil, nil, fmt.Errorf("the DICOMweb plugin of Orthanc is %w (Debian package orthanc-dicomweb)", ErrAbsent)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, err
	}
	const jpegLSLossless = "1.2.840.10008.1.2.4.80"
	a, err := startOrthanc(ctx, dir, s.ring.cfg.Receiver, map[string]any{"IngestTranscoding": jpegLSLossless})
	if err != nil {
		return nil, nil, err
	}
	source := s.study()
	host, path, _ := strings.Cut(strings.TrimPrefix(a.Web, "http://"), "/")
	far, err := s.wan.beforeServer(host)
	if err = cmp.Or(err, succeeded(Store(ctx, a.Target, source, 0, Load{Workers: 2, Count: s.slices}))); err != nil {
		a.Close()
		return nil, nil, err
	}
	a.Web = "http://" + far + "/" + path
	return a, source, nil
}

// timeBare returns the seconds from a request over plain TCP until so many bytes have come back.
func (w *WAN) timeBare(ctx context.Context, bytes int64) (float64, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer l.Close()
	go func() { // ends with its connection, or with l
		if c, err := l.Accept(); err == nil {
			defer c.Close()
			if _, err := c.Read(make([]byte, 1)); err == nil {
				_, _ = c.Write(make([]byte, bytes)) // the reader notices a failure
			}
		}
	}()
	far, err := w.beforeServer(l.Addr().String())
	if err != nil {
		return 0, err
	}
	return timed(func() error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", far)
		if err != nil {
			return err
		}
		defer c.Close()
		if _, err = c.Write([]byte{0}); err == nil {
			_, err = io.CopyN(io.Discard, c, bytes)
		}
		return err
	})
}
