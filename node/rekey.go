package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc"
	"osteon/erasure"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/ring"
	"osteon/raft/vault"
)

// What was erased is gone from every node's state at once, but not from old logs, tables, snapshots and copies of disks. So an admin has the ring
// begin a new KEK epoch after erasures, and each node does what leads to the end of the older ones:
//
//  1. it takes the KEK from another node and says that it has it;
//  2. when all have it, it rewrites its databases, so that nothing of what was erased is left in them, and uses it from then on;
//  3. the leader closes the older epochs and has the keys of all packs wrapped anew;
//  4. each node writes all that it keeps anew, looks that no file needs an older KEK, and destroys these and its root key.
//
// A node that was away does the same when it returns. Each step follows from what catalog and vault say, so an end of the process costs a repetition.

const (
	// keysLook is how often a node looks whether there is a step to do.
	keysLook = 10 * time.Second
	// looksMax is how often a node looks for old files, which databases remove a little later, before it writes everything again.
	looksMax = 12
	// completePatience is how long a start waits for the keys that its journal needs.
	completePatience = 20 * time.Second
	// rewrapAtOnce is how many packs get their new keys in one log entry.
	rewrapAtOnce = 512
)

// rekeying remembers what this process has done for an epoch already.
type rekeying struct {
	purged, rewritten uint32 // epochs
	looks             int
	steps             int // towards the epoch that the ring has now
	towards           uint32
	unheld            int // steps in which no node gave the KEK of that epoch
}

// stepsMax is how many steps a node that was away waits with serving, or one waits for another's rewriting, before it goes on without.
const stepsMax = 60

// databases are the directories with encrypted files of Pebble.
var databases = []string{"raft", "catalog", "local"}

func (n *Node) keysLoop(ctx context.Context) {
	var work rekeying
	for range ticks(ctx, keysLook) {
		if !n.caughtUp.Load() {
			continue
		}
		err := n.keysStep(ctx, &work)
		if err != nil && ctx.Err() == nil && !errors.Is(err, ring.ErrNoQuorum) && !errors.Is(err, catalog.ErrEdition) {
			n.env.Log.Warn("old keys not destroyed yet, it is tried again", "err", err)
		}
	}
}

// keysStep does the next step, if there is one.
func (n *Node) keysStep(ctx context.Context, work *rekeying) error {
	last, err := n.cat.KeyEpoch(ctx)
	if err != nil {
		return err
	}
	frozen, err := n.frozen(ctx)
	if err != nil {
		return err
	}
	if work.towards != last.Number {
		work.towards, work.steps, work.unheld = last.Number, 0, 0
	}
	if n.ring.IsLeader() && !frozen && work.unheld >= stepsMax && work.steps%stepsMax == 0 { // the KEK was lost with the node that drew it
		work.steps++
		return n.BeginKeyEpoch(ctx)
	}
	work.steps++
	if last.Number == 0 {
		return nil
	}
	if err := n.holdEpoch(ctx, last); err != nil {
		work.unheld++
		return err
	}
	switch e := n.vault.Epochs(); {
	case e.Using < last.Number:
		err = n.useEpoch(ctx, last, work)
	case e.Oldest < last.Number && !frozen:
		err = n.leaveEpochs(ctx, last, work)
	}
	n.returning.Store(n.returning.Load() && n.vault.Epochs().Oldest < last.Number && work.steps < stepsMax && !frozen)
	return errors.Join(err, n.tellKeys(ctx))
}

func (n *Node) frozen(ctx context.Context) (bool, error) {
	guard, err := n.cat.Safeguard(ctx)
	return !guard.Frozen.IsZero(), err
}

// BeginKeyEpoch has the ring begin a KEK epoch, and destroy those before as soon as every node can. It returns at once. It is an error while
// some member has not destroyed the keys before the last epoch, and while the ring is frozen.
func (n *Node) BeginKeyEpoch(ctx context.Context) error {
	n.beginning.Lock()
	defer n.beginning.Unlock()
	last, err := n.cat.KeyEpoch(ctx)
	if err != nil {
		return err
	}
	if err := n.noteEpoch(n.vault.Epochs().Using); err != nil {
		return err
	}
	number, err := n.vault.Draw(last.Number)
	if err != nil {
		return err
	}
	check, _ := n.vault.EpochCheck(number)
	if err := n.do(ctx, catalog.PutKeyEpoch{Number: number, Check: check}); err != nil {
		return fmt.Errorf("begin key epoch %d: %w", number, err)
	}
	n.env.Log.Info("key epoch begun", "epoch", number)
	return nil
}

// noteEpoch has the next start wrap new keys by an epoch.
func (n *Node) noteEpoch(number uint32) error {
	return n.changeIdentity(func(id *identity) { id.KeyEpoch = number })
}

// holdEpoch takes the KEK of an epoch from a node that has it.
func (n *Node) holdEpoch(ctx context.Context, last catalog.KeyEpoch) error {
	if check, ok := n.vault.EpochCheck(last.Number); ok && check == last.Check {
		return nil
	}
	if err := n.noteEpoch(n.vault.Epochs().Using); err != nil {
		return err
	}
	err := n.askKeys(ctx, func(bundle []byte) error { return n.vault.Adopt(bundle, last.Number, last.Check) })
	if err != nil {
		return fmt.Errorf("no node gives the keys of epoch %d: %w", last.Number, err)
	}
	return nil
}

// askKeys asks one node after the other for its keys until take has what it wants.
func (n *Node) askKeys(ctx context.Context, take func(bundle []byte) error) error {
	request, err := json.Marshal(peerRequest{Keys: true})
	if err != nil {
		return err
	}
	causes := []error{errors.New("nobody has what is missing")}
	for _, id := range n.others() {
		bundle, err := n.link.Call(ctx, id, link.KindAdmin, request)
		if err == nil {
			err = take(bundle)
		}
		if err == nil {
			return nil
		}
		causes = append(causes, err)
	}
	return errors.Join(causes...)
}

// followKeys has this node go over to an epoch that the others have, where they have destroyed the one that it uses: an old backup of its directory was
// put back. Whatever it sealed before nobody else could read.
func (n *Node) followKeys(ctx context.Context) error {
	known, err := n.cat.NodeKeys(ctx)
	if err != nil {
		return err
	}
	oldest := uint32(0)
	for _, id := range n.others() {
		oldest = max(oldest, known[id].Oldest)
	}
	using := n.vault.Epochs().Using
	if using >= oldest {
		n.outdated.Store(false)
		return nil
	}
	if !n.outdated.Swap(true) {
		n.env.Log.Error("this node's keys are older than those that the ring still has: it seals nothing before another node has given it the present ones", "epoch", using, "want", oldest)
	}
	if _, ok := n.vault.EpochCheck(oldest); !ok {
		if err := errors.Join(n.noteEpoch(using), n.askKeys(ctx, n.vault.Complete)); err != nil {
			return err
		}
	}
	if err := n.noteEpoch(oldest); err != nil {
		return err
	}
	n.vault.Use(oldest)
	n.outdated.Store(false)
	n.env.Log.Info("this node has the ring's keys again", "epoch", oldest)
	return nil
}

// openWithOthersKeys opens the archive when keys are missing here under which the journal was written. Either an older vault was put back, and the others
// have them; or old segments were, and nobody has: what those held was erased, or renewed before the keys were destroyed.
func (n *Node) openWithOthersKeys(cause error) error {
	ctx, cancel := context.WithTimeout(context.Background(), completePatience)
	defer cancel()
	n.env.Log.Error("this node's journal was written under keys that it does not have: the others are asked for them", "err", cause)
	n.destroyed = min(n.vault.Epochs().Oldest, n.destroyedElsewhere(ctx)) // before it may get older ones
	asked := errors.Join(n.noteEpoch(n.vault.Epochs().Using), n.askKeys(ctx, n.vault.Complete))
	err := n.openArchive()
	if errors.Is(err, vault.ErrUnknownEpoch) {
		return fmt.Errorf("%w: bring back a newer backup of root.key and vault, or start the other nodes: one of them has the key, or all know that it was destroyed: %w", err, asked)
	}
	return err
}

// destroyedElsewhere returns the KEK epoch before which no other node has keys, by what this one or another knows of the ring; 0 when nobody is sure.
func (n *Node) destroyedElsewhere(ctx context.Context) uint32 {
	before := n.mem.DestroyedBut(ctx, n.id.Node)
	for _, id := range n.others() {
		if facts, err := n.mem.AskFacts(ctx, id); err == nil {
			before = max(before, facts.Destroyed)
		}
	}
	return before
}

// tellKeys tells the ring which epochs this node has, when it does not know.
func (n *Node) tellKeys(ctx context.Context) error {
	known, err := n.cat.NodeKeys(ctx)
	if err != nil {
		return err
	}
	if n.clockIsBehind() {
		return nil
	}
	last, err := n.cat.KeyEpoch(ctx)
	if err != nil {
		return err
	}
	e, k := n.vault.Epochs(), known[n.id.Node]
	e.Newest = min(e.Newest, max(last.Number, e.Using)) // a later one was drawn, and not begun
	if k.Epochs == e {
		return nil
	}
	return n.do(ctx, catalog.ReportNode{Node: n.id.Node, At: n.env.Now(), Epochs: e})
}

// all reports whether more than half of the members, and all that are up, have told of their keys what ok wants.
func (n *Node) all(ctx context.Context, ok func(catalog.NodeKeys) bool) (bool, error) {
	known, err := n.cat.NodeKeys(ctx)
	if err != nil {
		return false, err
	}
	members, count := n.topo.placed(), 0
	for _, m := range members {
		if ok(known[m.ID]) {
			count++
		} else if m.Live {
			return false, nil
		}
	}
	return 2*count > len(members), nil
}

// useEpoch goes over to an epoch once all have it.
func (n *Node) useEpoch(ctx context.Context, last catalog.KeyEpoch, work *rekeying) error {
	if ok, err := n.all(ctx, func(k catalog.NodeKeys) bool { return k.Newest >= last.Number }); !ok || err != nil {
		return err
	}
	if ok, err := n.turn(ctx, func(k catalog.NodeKeys) bool { return k.Using >= last.Number }); !ok || err != nil {
		return err
	}
	if work.purged != last.Number {
		if err := n.rewrite(ctx); err != nil {
			return err
		}
		work.purged = last.Number
	}
	if now, err := n.cat.KeyEpoch(ctx); now.Number != last.Number || err != nil {
		return err
	}
	if err := n.noteEpoch(last.Number); err != nil {
		return err
	}
	n.vault.Use(last.Number)
	return nil
}

// turn reports whether all live members before this one have done their part: writing databases anew slows a node down, so they take turns.
func (n *Node) turn(ctx context.Context, done func(catalog.NodeKeys) bool) (bool, error) {
	known, err := n.cat.NodeKeys(ctx)
	if err != nil {
		return false, err
	}
	for _, m := range n.topo.placed() {
		if m.Live && slices.Compare(m.ID[:], n.id.Node[:]) < 0 && !done(known[m.ID]) {
			return false, nil
		}
	}
	return true, nil
}

// roomToRewrite returns nil when the disk has room for a second copy of the databases, above what is kept free for images.
func (n *Node) roomToRewrite() error {
	var size int64
	for _, part := range databases {
		bytes, err := sizeOf(n.env.FS, n.path(part))
		if err != nil {
			return err
		}
		size += bytes
	}
	u, err := n.env.FS.GetDiskUsage(n.cfg.Dir)
	if errors.Is(err, vfs.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return err
	}
	if free := int64(u.AvailBytes) - size; free < 0 || erasure.BelowReserve(free, int64(u.TotalBytes)) {
		return fmt.Errorf("the disk has no room to write databases of %d bytes anew", size)
	}
	return nil
}

// sizeOf adds up the files in a directory and those below.
func sizeOf(fs vfs.FS, dir string) (size int64, err error) {
	names, err := fs.List(dir)
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		info, err := fs.Stat(path)
		bytes := int64(0)
		switch {
		case err != nil:
		case info.IsDir():
			bytes, err = sizeOf(fs, path)
		default:
			bytes = info.Size()
		}
		if err != nil && !oserror.IsNotExist(err) { // removed meanwhile
			return 0, err
		}
		size += bytes
	}
	return size, err
}

// rewrite writes all databases anew.
func (n *Node) rewrite(ctx context.Context) error {
	if err := n.roomToRewrite(); err != nil {
		return err
	}
	if err := n.cat.Rewrite(ctx); err != nil {
		return err
	}
	return errors.Join(n.ring.Purge(ctx), n.local.Rewrite(ctx)) // the snapshot shares the tables of the catalog
}

// leaveEpochs destroys the epochs before the last one as soon as nothing needs them.
func (n *Node) leaveEpochs(ctx context.Context, last catalog.KeyEpoch, work *rekeying) error {
	if n.ring.IsLeader() {
		if err := n.closeEpochs(ctx, last); err != nil {
			return err
		}
	}
	if needed, err := n.ringNeeds(ctx); needed || err != nil {
		return err
	}
	if left, err := n.archive.RenewJournal(ctx, last.Number); left > 0 || err != nil {
		return err
	}
	if work.rewritten != last.Number {
		if ok, err := n.turn(ctx, func(k catalog.NodeKeys) bool { return k.Oldest >= last.Number }); err != nil || !ok && work.steps%stepsMax != 0 {
			return err
		}
		if err := n.rewrite(ctx); err != nil {
			return err
		}
		work.rewritten, work.looks = last.Number, 0
	}
	old, err := n.oldFiles(last.Number)
	if err != nil {
		return err
	}
	if len(old) > 0 {
		if work.looks++; work.looks == looksMax {
			work.rewritten = 0
			return fmt.Errorf("%d files still need an older key, such as %s", len(old), old[0])
		}
		return nil
	}
	if frozen, err := n.frozen(ctx); frozen || err != nil {
		return err
	}
	if fileExists(n.env.FS, n.path(EscrowFile)) { // the one there may still have the keys of what was erased
		recipients, err := n.cat.Setting(settingEscrow)
		if err == nil {
			err = n.writeEscrow(ctx, strings.Fields(string(recipients)))
		}
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return err
		}
	}
	if err := n.vault.Forget(last.Number); err != nil {
		return err
	}
	n.env.Log.Info("old keys destroyed: copies of this node's directory from before cannot be read any more, and a copy of its root.key is to be made anew", "before_epoch", last.Number)
	return nil
}

// closeEpochs ends the use of older epochs in the catalog, once all nodes have gone over to the last.
func (n *Node) closeEpochs(ctx context.Context, last catalog.KeyEpoch) error {
	if !last.Closed {
		ok, err := n.all(ctx, func(k catalog.NodeKeys) bool { return k.Using >= last.Number })
		if !ok || err != nil {
			return err
		}
		if err := n.do(ctx, catalog.PutKeyEpoch{Number: last.Number, Check: last.Check, Closed: true}); err != nil {
			return err
		}
	}
	var keys []catalog.PackKey
	var unread error
	for p, err := range n.cat.PacksBefore(ctx, last.Number) {
		if err != nil {
			return err
		}
		wrapped, err := dicomsvc.RewrapPackKey(n.vault, n.id.Ring, &p.Pack)
		if err != nil { // the others first; nothing is destroyed while one is left
			unread = fmt.Errorf("wrap the key of pack %s anew: %w", p.ID, err)
			continue
		}
		if keys = append(keys, catalog.PackKey{Pack: p.ID, Encode: p.Encode, Wrapped: wrapped}); len(keys) == rewrapAtOnce {
			if err := n.do(ctx, catalog.Rewrap{Keys: keys}); err != nil {
				return err
			}
			keys = nil
		}
	}
	if len(keys) > 0 {
		if err := n.do(ctx, catalog.Rewrap{Keys: keys}); err != nil {
			return err
		}
	}
	return errors.Join(unread, n.mem.ResealCA(ctx, last.Number))
}

// ringNeeds reports whether anything in the catalog is still wrapped by an older epoch, or may yet be.
func (n *Node) ringNeeds(ctx context.Context) (bool, error) {
	last, err := n.cat.KeyEpoch(ctx) // the leader may just have closed the others
	if err != nil || !last.Closed {
		return true, err
	}
	epoch, err := n.mem.CAKeyEpoch()
	if err != nil || epoch < last.Number {
		return true, err
	}
	for _, err := range n.cat.PacksBefore(ctx, last.Number) {
		return true, err
	}
	return false, nil
}

// oldFiles returns the encrypted files that need an older KEK than that of an epoch. Those that nobody writes are written anew.
func (c *core) oldFiles(before uint32) (old []string, err error) {
	look := func(path string) error {
		epoch, body, err := c.vault.FileEpoch(path)
		switch name := c.env.FS.PathBase(path); {
		case oserror.IsNotExist(err), errors.Is(err, vault.ErrTampered): // removed meanwhile; readable with no key
			return nil
		case err != nil || !body || epoch >= before:
			return err
		case strings.HasSuffix(name, ".sst"), strings.HasSuffix(name, ".log"), strings.HasPrefix(name, "MANIFEST-"):
			old = append(old, path)
			return nil
		}
		return c.vault.Renew(path, before)
	}
	var walk func(dir string) error
	walk = func(dir string) error {
		names, err := c.env.FS.List(dir)
		if oserror.IsNotExist(err) {
			return nil
		}
		if err != nil {
			return err
		}
		slices.Sort(names)
		for _, name := range names {
			path := c.env.FS.PathJoin(dir, name)
			info, err := c.env.FS.Stat(path)
			switch {
			case oserror.IsNotExist(err):
			case err != nil:
				return err
			case info.IsDir():
				err = walk(path)
			default:
				err = look(path)
			}
			if err != nil && !oserror.IsNotExist(err) {
				return err
			}
		}
		return syncDir(c.env.FS, dir) // or a power cut brings back files whose keys are gone
	}
	for _, part := range databases {
		for _, dir := range []string{part, part + asideSuffix} {
			if err := walk(c.path(dir)); err != nil {
				return nil, err
			}
		}
	}
	err = look(c.path("link.key"))
	return old, err
}

// catchUpKeys reports whether this node has the keys that the ring uses, and fetches them if not.
func (n *Node) catchUpKeys(ctx context.Context) bool {
	last, err := n.cat.KeyEpoch(ctx)
	if err != nil || last.Number == 0 {
		return err == nil
	}
	n.returning.Store(last.Closed && n.vault.Epochs().Using < last.Number)
	if err := n.holdEpoch(ctx, last); last.Closed { // or what was sealed while it was away could not be read
		return err == nil
	}
	return n.followKeys(ctx) == nil
}
