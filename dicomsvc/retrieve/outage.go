package retrieve

import (
	"context"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/memo"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// ErrOutOfReach means that a read needs nodes that are down or cut off. It wraps
// status.ErrUnavailable.
var ErrOutOfReach error = outOfReach{}

type outOfReach struct{}

func (outOfReach) Error() string {
	return "the images are stored on nodes that this node cannot reach now; " +
		"use another site, or wait until osteon status shows those nodes again"
}

func (outOfReach) Unwrap() []error { return []error{status.ErrUnavailable, erasure.ErrUnavailable} }

// An Outage tells one request which instances this node cannot read while some nodes are down. It
// is not safe for concurrent use.
type Outage struct {
	source *Source
	down   []place.NodeID
	pack   *catalog.Pack // the pack that was looked up last
	// stalled is set once a question about a hot copy has timed out. No further one is asked.
	stalled bool
	// questions counts the packs that were looked up in the off-ring copy, and uncopied is the last
	// one that it lacked.
	questions int
	uncopied  place.EncodeID
	// isGuess is set when something counts as readable only because there was no time to find out.
	isGuess bool
}

// Outage returns nil if every data node is up. It also returns nil while the node does not know
// that yet, and while a restore brings the nodes back. src may be nil.
func (src *Source) Outage() *Outage {
	if src == nil || src.cfg.Ring == nil {
		return nil
	}
	ring := src.cfg.Ring
	var down []place.NodeID
	for _, n := range ring.Nodes() {
		if n.Data && !n.Live && n.ID != ring.Self() {
			down = append(down, n.ID)
		}
	}
	if len(down) == 0 || !src.knowsLiveNodes() || ring.Restoring() {
		return nil
	}
	return &Outage{source: src, down: down}
}

// knowsLiveNodes reports whether the nodes that appear to be down are down. A node that restarts
// on an island never settles, so it relies on gossip alone.
func (src *Source) knowsLiveNodes() bool {
	select {
	case <-src.warmedUp:
		return true
	default:
		return src.cfg.Ring.Settled()
	}
}

func (o *Outage) isUp(id place.NodeID) bool { return !slices.Contains(o.down, id) }

// hasCopy reports whether sealed versions can be read from the off-ring copy.
func (o *Outage) hasCopy(ctx context.Context) bool {
	return o.source.cfg.Copy != nil && o.source.cfg.Copy.Answers(ctx)
}

// isCopied reports whether the off-ring copy can supply a pack. A search must not wait for a slow
// copy, so the pack counts as there if the request has used up its questions.
func (o *Outage) isCopied(ctx context.Context, p *catalog.Pack) bool {
	if !o.hasCopy(ctx) || p.Encode == o.uncopied {
		return false
	}
	src := o.source
	if _, known := src.copied.Get(p.Encode); known || o.questions >= copyQuestionsMax {
		o.isGuess = o.isGuess || !known
		return true
	}
	o.questions++
	answer := make(chan bool, 1)
	go func() { // ends within copyAnswerMax, unless a share hangs; hasCopy is false soon after that
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), copyAnswerMax)
		defer cancel()
		has, _ := src.cfg.Copy.HasPack(ctx, p) // a read would fail as well
		if has {
			src.copied.Add(memo.Limits{Bytes: copiedKept}, p.Encode, struct{}{}, 1)
		}
		answer <- has
	}()
	select {
	case has := <-answer:
		if !has {
			o.uncopied = p.Encode
		}
		return has
	case <-time.After(probeTimeout):
		o.questions, o.isGuess = copyQuestionsMax, true
		return true
	}
}

// Availability returns the Instance Availability of a study, or of its series or instance if that is
// named. It is empty if the usual value holds, and NEARLINE if the source that a read would need has
// not answered in time.
func (o *Outage) Availability(ctx context.Context, r *catalog.Reader, study, series, instance string) (_ string, err error) {
	var affected bool
	if o.isGuess = false; instance == "" {
		affected, err = o.Affects(ctx, r, study, series)
	} else {
		var in catalog.Shown
		in, err = r.ServedAs(ctx, instance)
		affected = err == nil && o.AffectsInstance(ctx, in.Located)
	}
	switch {
	case affected:
		return "UNAVAILABLE", err
	case o.isGuess:
		return "NEARLINE", err
	}
	return "", err
}

// Affects reports whether an instance of a study cannot be read. If series is not empty, only that
// series counts. Other nodes are asked only for the first and the last instance that is missing
// from each pack, because a journal evicts its hot copies in order.
func (o *Outage) Affects(ctx context.Context, r *catalog.Reader, study, series string) (bool, error) {
	if whole, err := o.packsSuffice(ctx, r, study); whole || err != nil {
		return false, err
	}
	last := map[place.PackID]catalog.Located{}
	for in, err := range r.Served(ctx, study, series) {
		if err != nil {
			return false, err
		}
		if !o.cutsOff(ctx, in.Located) {
			continue
		}
		if _, asked := last[in.Pack]; !asked && !o.isElsewhere(ctx, in.Located) {
			return true, nil
		}
		last[in.Pack] = in.Located
	}
	for _, l := range last {
		if !o.isElsewhere(ctx, l) {
			return true, nil
		}
	}
	return false, nil
}

// AffectsInstance reports whether a version cannot be read.
func (o *Outage) AffectsInstance(ctx context.Context, l catalog.Located) bool {
	return o.cutsOff(ctx, l) && !o.isElsewhere(ctx, l)
}

// packsSuffice reports whether a study's own packs hold all of it and can be read. So a ring that
// survives its outage does not list the instances of each match.
func (o *Outage) packsSuffice(ctx context.Context, r *catalog.Reader, uid string) (bool, error) {
	study, err := r.Study(ctx, uid)
	if err != nil || study.Unsealed > 0 {
		return false, err
	}
	packs, err := r.Packs(ctx, uid)
	packed := 0
	for i := range packs {
		if !ShardsOf(&packs[i]).Decodable(o.isUp) && !o.isCopied(ctx, &packs[i]) {
			return false, err
		}
		packed += packs[i].Instances
	}
	return packed >= study.Instances, err
}

// cutsOff reports whether this node lacks a version, and the nodes that are up cannot supply it
// from the places that the catalog records.
func (o *Outage) cutsOff(ctx context.Context, l catalog.Located) bool {
	if l.State != catalog.VersionSealed {
		if len(l.Holders) == 0 || slices.ContainsFunc(l.Holders, o.isUp) {
			return false
		}
	} else if !o.lookUp(ctx, l.Pack) || ShardsOf(o.pack).Supplies(o.isUp, l.Entry.Offset, l.Entry.Size) || o.source.isCached(o.pack, l) {
		return false
	}
	_, here := o.source.cfg.Store.Journal().Stat(journal.Key(l.Instance.Version))
	return !here
}

// cutsOffPack reports whether too few shards of a pack are up to read all of it.
func (o *Outage) cutsOffPack(ctx context.Context, id place.PackID) bool {
	return o != nil && o.lookUp(ctx, id) && !ShardsOf(o.pack).Decodable(o.isUp)
}

// cutsOffManifest is cutsOffPack, unless the cache has the pack's manifest.
func (o *Outage) cutsOffManifest(ctx context.Context, id place.PackID) bool {
	return o.cutsOffPack(ctx, id) && !o.source.cfg.Store.Cache().Has(ShardsOf(o.pack), o.pack.ManifestOffset, o.pack.ManifestSize)
}

// lookUp sets o.pack. If it cannot, the pack counts as readable, and a read reports the error.
func (o *Outage) lookUp(ctx context.Context, id place.PackID) bool {
	if o.pack == nil || o.pack.ID != id {
		o.pack, _ = o.source.cfg.Catalog.Pack(ctx, id)
	}
	return o.pack != nil
}

// isElsewhere reports whether the off-ring copy or a live node's hot copy may supply a version.
func (o *Outage) isElsewhere(ctx context.Context, l catalog.Located) bool {
	if l.State != catalog.VersionSealed {
		return false
	}
	if o.lookUp(ctx, l.Pack) && o.isCopied(ctx, o.pack) {
		return true
	}
	if o.stalled {
		o.isGuess = true
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if hot := o.source.hotNearby(ctx, l); hot != nil {
		hot.Close()
		return true
	}
	o.stalled = ctx.Err() != nil
	o.isGuess = o.isGuess || o.stalled
	return o.stalled
}

// probe asks the down nodes that hold a version, and counts those that answer as up. Gossip needs
// some seconds to learn that a node is back. Call probe after cutsOff has reported true.
func (o *Outage) probe(ctx context.Context, l catalog.Located) {
	store, nodes := o.source.cfg.Store, l.Holders
	ask := func(ctx context.Context, i int) bool {
		key := journal.Key(l.Instance.Version)
		held, err := store.OpenStoredElsewhere(ctx, key, l.Instance.Size, nodes[i:i+1])
		return err == nil && held.Close() == nil
	}
	if l.State == catalog.VersionSealed {
		nodes = nil
		for _, slot := range o.pack.Placement {
			nodes = append(nodes, slot.Node)
		}
		ask = func(ctx context.Context, i int) bool { return store.Reaches(ctx, ShardsOf(o.pack), i) }
	}
	soon, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	back, silent := make([]place.NodeID, len(nodes)), &o.source.silent
	var asking sync.WaitGroup
	for i, id := range nodes {
		if _, known := silent.Load(id); known || o.isUp(id) {
			continue
		}
		asking.Go(func() { // ends with soon, and owns back[i]
			if ask(soon, i) {
				back[i] = id
			} else if ctx.Err() == nil {
				silent.Store(id, true)
				time.AfterFunc(silentFor, func() { silent.Delete(id) })
			}
		})
	}
	asking.Wait()
	o.down = slices.DeleteFunc(o.down, func(id place.NodeID) bool { return slices.Contains(back, id) })
}

// open returns another node's hot copy of a version that is cut off, or else ErrOutOfReach. It
// returns neither if the version can be read in the usual way.
func (o *Outage) open(ctx context.Context, l catalog.Located) (erasure.Object, error) {
	if o == nil || !o.cutsOff(ctx, l) {
		return nil, nil
	}
	if l.State == catalog.VersionSealed {
		if hot := o.source.hotNearby(ctx, l); hot != nil {
			return &journalCopy{Object: hot, source: o.source, located: l}, nil
		}
		if o.hasCopy(ctx) {
			return nil, nil
		}
	}
	if o.probe(ctx, l); o.cutsOff(ctx, l) {
		return nil, ErrOutOfReach
	}
	return nil, nil
}
