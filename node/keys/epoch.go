package keys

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

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// What was erased is gone from every node's state at once, but not from old logs, tables, snapshots and copies of disks. So an admin has the ring
// begin a new KEK epoch after erasures, and each node does what leads to the end of the older ones:
//
//  1. it takes the KEK from another node and says that it has it;
//  2. when all have it, it rewrites its databases, so that nothing of what was erased is left in them, and uses it from then on;
//  3. the leader closes the older epochs and has the keys of all packs wrapped anew;
//  4. each node writes all that it keeps anew, looks that no file needs an older KEK, and destroys these and its root key.
//     It first waits for the backup in the off-ring copy (leavecopy.go).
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
	saved, purged, rewritten uint32 // epochs
	looks                    int
	drawnFor, rotated        int // numbers of rotations
	steps                    int // towards the epoch that the ring has now
	towards                  uint32
	unheld                   int // steps in which no node gave the KEK of that epoch
	oldKeys                  catalog.OldKeySearch
}

// stepsMax is how many steps a node that was away waits with serving, or one waits for another's rewriting, before it goes on without.
const stepsMax = 60

// databases are the directories with encrypted files of Pebble.
var databases = []string{"raft", "catalog", "local", member.AuditDir}

func (k *Keeper) keysLoop(ctx context.Context) {
	var work rekeying
	for range cluster.Ticks(ctx, keysLook) {
		if !k.m.CaughtUp() {
			continue
		}
		for again := true; again; {
			err := k.report(ctx, destroying, k.keysStep(ctx, &work))
			err = errors.Join(err, k.report(ctx, "rotate keys", k.rotationStep(ctx, &work)))
			again = err == nil && k.hurries(ctx)
		}
	}
}

// report records the outcome of a step, and returns its error unless another node only came first.
func (k *Keeper) report(ctx context.Context, job string, err error) error {
	if errors.Is(err, catalog.ErrEdition) || errors.Is(err, catalog.ErrRaced) {
		err = nil
	}
	k.m.Jobs().Report(ctx, job, err) // no backoff, because rekeying counts steps as time
	return err
}

// keysStep does the next step, if there is one.
func (k *Keeper) keysStep(ctx context.Context, work *rekeying) error {
	last, err := k.cat.KeyEpoch(ctx)
	if err != nil {
		return err
	}
	frozen, err := k.frozen(ctx)
	if err != nil {
		return err
	}
	if work.towards != last.Number {
		work.towards, work.steps, work.unheld = last.Number, 0, 0
	}
	if k.ring.IsLeader() && !frozen && work.unheld >= stepsMax && work.steps%stepsMax == 0 { // the KEK was lost with the node that drew it
		work.steps++
		return k.BeginEpoch(ctx, k.m.System())
	}
	work.steps++
	if last.Number == 0 {
		return nil
	}
	if err := k.holdEpoch(ctx, last); err != nil {
		work.unheld++
		return err
	}
	if work.saved != last.Number && k.cfg.Backups != nil { // others seal with the key once this node reports it
		soon, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		if err := k.cfg.Backups().Extend(soon); err != nil {
			k.env.Log.Warn("the backup does not have the new key yet", "err", err)
		}
		work.saved = last.Number
	}
	switch e := k.vault.Epochs(); {
	case e.Using < last.Number:
		err = k.useEpoch(ctx, last, work)
	case e.Oldest < last.Number && !frozen:
		err = k.leaveEpochs(ctx, last, work)
	}
	k.returning.Store(k.returning.Load() && k.vault.Epochs().Oldest < last.Number && work.steps < stepsMax && !frozen)
	return errors.Join(err, k.tellKeys(ctx))
}

// frozen reports whether old keys must stay for now.
func (k *Keeper) frozen(ctx context.Context) (bool, error) {
	guard, err := k.cat.Safeguard(ctx)
	r, unread := k.rotation()
	if err = errors.Join(err, unread); err != nil || !guard.Frozen.IsZero() || k.cat.Restoring() || r.Running() {
		return true, err
	}
	return k.guardsGenerations(ctx, r.Rotation)
}

// BeginEpoch has the ring begin a key epoch, and returns at once. Each node destroys its older keys
// as soon as it can. The ring refuses while it is frozen, and while a member still has keys from
// before the last epoch.
func (k *Keeper) BeginEpoch(ctx context.Context, by catalog.Principal) error {
	k.beginning.Lock()
	defer k.beginning.Unlock()
	last, err := k.cat.KeyEpoch(ctx)
	if err != nil {
		return err
	}
	if err := k.noteEpoch(k.vault.Epochs().Using); err != nil {
		return err
	}
	number, err := k.vault.Draw(last.Number)
	if err != nil {
		return err
	}
	check, _ := k.vault.EpochCheck(number)
	if err := k.m.Do(ctx, by, catalog.PutKeyEpoch{Number: number, Check: check}); err != nil {
		return fmt.Errorf("begin key epoch %d: %w", number, err)
	}
	k.env.Log.Info("key epoch begun", "epoch", number)
	return nil
}

// noteEpoch has the next start wrap new keys by an epoch.
func (k *Keeper) noteEpoch(number uint32) error {
	return k.m.ChangeIdentity(func(id *member.Identity) { id.KeyEpoch = number })
}

// holdEpoch takes the KEK of an epoch from a node that has it.
func (k *Keeper) holdEpoch(ctx context.Context, last catalog.KeyEpoch) error {
	if err := k.m.FollowTrust(ctx); err != nil { // a rotation may have begun the epoch
		return err
	}
	if check, ok := k.vault.EpochCheck(last.Number); ok && check == last.Check {
		return nil
	}
	if err := k.noteEpoch(k.vault.Epochs().Using); err != nil {
		return err
	}
	err := k.askKeys(ctx, func(bundle []byte) error { return k.vault.Adopt(bundle, last.Number, last.Check) })
	if err != nil {
		return fmt.Errorf("no node gives the keys of epoch %d: %w", last.Number, err)
	}
	return nil
}

// askKeys asks one node after the other for its keys until take has what it wants.
func (k *Keeper) askKeys(ctx context.Context, take func(bundle []byte) error) error {
	request, err := json.Marshal(member.Request{Keys: true})
	if err != nil {
		return err
	}
	causes := []error{errors.New("no reachable node has the missing keys")}
	for _, id := range slices.DeleteFunc(k.m.Others(), k.m.Excluded) {
		bundle, err := k.link.Call(ctx, id, link.KindAdmin, request)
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
func (k *Keeper) followKeys(ctx context.Context) error {
	known, err := k.cat.NodeKeys(ctx)
	if err != nil {
		return err
	}
	oldest := uint32(0)
	for _, id := range k.m.Others() {
		oldest = max(oldest, known[id].Oldest)
	}
	using := k.vault.Epochs().Using
	if using >= oldest {
		k.outdated.Store(false)
		return nil
	}
	if !k.outdated.Swap(true) {
		k.env.Log.Error("this node's keys are out of date; it cannot seal studies until another node sends it the current keys", "epoch", using, "want", oldest)
	}
	if _, ok := k.vault.EpochCheck(oldest); !ok {
		if err := errors.Join(k.noteEpoch(using), k.askKeys(ctx, k.vault.Complete)); err != nil {
			return err
		}
	}
	if err := k.noteEpoch(oldest); err != nil {
		return err
	}
	k.vault.Use(oldest)
	k.outdated.Store(false)
	k.env.Log.Info("this node has the ring's keys again", "epoch", oldest)
	return nil
}

// OpenJournal calls open, which opens the node's journal. If that fails with vault.ErrUnknownEpoch,
// OpenJournal asks the other nodes for the missing keys and calls open once more. destroyed is the
// key epoch before which no node has keys any more, or 0 if that is not known.
func (k *Keeper) OpenJournal(open func(destroyed uint32) error) error {
	err := open(0)
	if errors.Is(err, vault.ErrUnknownEpoch) {
		return k.openWithOthersKeys(open, err)
	}
	return err
}

// openWithOthersKeys opens the archive when keys are missing here under which the journal was written. Either an older vault was put back, and the others
// have them; or old segments were, and nobody has: what those held was erased, or renewed before the keys were destroyed.
func (k *Keeper) openWithOthersKeys(open func(destroyed uint32) error, cause error) error {
	ctx, cancel := context.WithTimeout(context.Background(), completePatience)
	defer cancel()
	k.env.Log.Error("this node lacks the keys of its journal; requesting them from the other nodes", "err", cause)
	destroyed := min(k.vault.Epochs().Oldest, k.destroyedElsewhere(ctx)) // before it may get older ones
	asked := errors.Join(k.noteEpoch(k.vault.Epochs().Using), k.askKeys(ctx, k.vault.Complete))
	err := open(destroyed)
	if errors.Is(err, vault.ErrUnknownEpoch) {
		return fmt.Errorf("%w: restore a newer backup of root.key and vault, or start the other nodes so that they can supply the key or confirm its destruction: %w", err, asked)
	}
	return err
}

// destroyedElsewhere returns the KEK epoch before which no other node has keys, by what this one or another knows of the ring; 0 when nobody is sure.
func (k *Keeper) destroyedElsewhere(ctx context.Context) uint32 {
	before := k.m.DestroyedBut(ctx, k.self.Node)
	for _, id := range k.m.Others() {
		if facts, err := k.m.AskFacts(ctx, id); err == nil {
			before = max(before, facts.Destroyed)
		}
	}
	return before
}

// tellKeys tells the ring which epochs this node has, when it does not know.
func (k *Keeper) tellKeys(ctx context.Context) error {
	known, err := k.cat.NodeKeys(ctx)
	if err != nil {
		return err
	}
	now := k.env.Now()
	if !k.m.Clocks().State().IsSettled { // the report must neither begin nor end a delay
		if wanted, err := k.cat.ClockWanted(ctx, k.self.Node, now); wanted || err != nil {
			now = time.Time{}
		}
	}
	last, err := k.cat.KeyEpoch(ctx)
	if err != nil {
		return err
	}
	e, told := k.vault.Epochs(), known[k.self.Node]
	e.Newest = min(e.Newest, max(last.Number, e.Using)) // a later one was drawn, and not begun
	if told.Epochs == e {
		return nil
	}
	return k.m.Do(ctx, k.m.System(), catalog.ReportNode{Node: k.self.Node, At: now, Epochs: e})
}

// all reports whether more than half of the members, and all that are up, have told of their keys what ok wants.
func (k *Keeper) all(ctx context.Context, ok func(catalog.NodeKeys) bool) (bool, error) {
	known, err := k.cat.NodeKeys(ctx)
	if err != nil {
		return false, err
	}
	members, count := k.keyHolders(), 0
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
func (k *Keeper) useEpoch(ctx context.Context, last catalog.KeyEpoch, work *rekeying) error {
	if ok, err := k.all(ctx, func(told catalog.NodeKeys) bool { return told.Newest >= last.Number }); !ok || err != nil {
		return err
	}
	if ok, err := k.turn(ctx, func(told catalog.NodeKeys) bool { return told.Using >= last.Number }); !ok || err != nil {
		return err
	}
	if work.purged != last.Number {
		if k.cfg.Backups != nil {
			if err := k.cfg.Backups().Purge(ctx, last.At); err != nil {
				return err
			}
		}
		if err := k.rewrite(ctx); err != nil {
			return err
		}
		work.purged = last.Number
	}
	if now, err := k.cat.KeyEpoch(ctx); now.Number != last.Number || err != nil {
		return err
	}
	if err := k.noteEpoch(last.Number); err != nil {
		return err
	}
	k.vault.Use(last.Number)
	return nil
}

// turn reports whether all live members before this one have done their part: writing databases anew slows a node down, so they take turns.
func (k *Keeper) turn(ctx context.Context, done func(catalog.NodeKeys) bool) (bool, error) {
	known, err := k.cat.NodeKeys(ctx)
	if err != nil {
		return false, err
	}
	for _, m := range k.m.Topology().Placed() {
		if m.Live && slices.Compare(m.ID[:], k.self.Node[:]) < 0 && !done(known[m.ID]) {
			return false, nil
		}
	}
	return true, nil
}

// roomToCopy returns nil when the disk has room for a second copy of some directories, above what is
// kept free for images. The error calls that copy what.
func (k *Keeper) roomToCopy(what string, parts ...string) error {
	var size int64
	for _, part := range parts {
		bytes, err := sizeOf(k.env.FS, k.m.Path(part))
		if err != nil {
			return err
		}
		size += bytes
	}
	free, total, err := erasure.Space(k.env.FS, k.m.Dir())
	if errors.Is(err, vfs.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return err
	}
	if free -= size; free < 0 || erasure.BelowReserve(free, total) {
		return fmt.Errorf("the disk has no room above its reserve for %s (%d bytes)", what, size)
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
func (k *Keeper) rewrite(ctx context.Context) error {
	if err := k.roomToCopy("a second copy of the databases", databases...); err != nil {
		return err
	}
	// The audit store comes first, so that its failure does not repeat the other rewrites.
	if err := k.noteEpochFault(k.cfg.RewriteAudit(ctx), "the audit store", member.AuditDir); err != nil {
		return err
	}
	if err := k.cat.Rewrite(ctx); err != nil {
		return err
	}
	return errors.Join(k.ring.Purge(ctx), k.local.Rewrite(ctx)) // the snapshot shares the tables of the catalog
}

// leaveEpochs destroys the epochs before the last one as soon as nothing needs them.
func (k *Keeper) leaveEpochs(ctx context.Context, last catalog.KeyEpoch, work *rekeying) error {
	if k.ring.IsLeader() {
		if err := k.closeEpochs(ctx, last, &work.oldKeys); err != nil {
			return err
		}
	}
	if needed, err := k.ringNeeds(ctx, &work.oldKeys); needed || err != nil {
		return err
	}
	if k.m.Following() {
		return errFormerCatalog
	}
	if left, err := k.cfg.RenewJournal(ctx, last.Number); left > 0 || err != nil {
		return err
	}
	if work.rewritten != last.Number {
		if ok, err := k.turn(ctx, func(told catalog.NodeKeys) bool { return told.Oldest >= last.Number }); err != nil || !ok && work.steps%stepsMax != 0 {
			return err
		}
		if err := k.rewrite(ctx); err != nil {
			return err
		}
		work.rewritten, work.looks = last.Number, 0
	}
	old, err := k.oldFiles(last.Number)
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
	if left, err := k.leaveCopy(ctx, last.Number); !left {
		return err
	}
	if frozen, err := k.frozen(ctx); frozen || err != nil {
		return err
	}
	work.oldKeys = catalog.OldKeySearch{} // what follows cannot be undone, so every pack is read again
	if needed, err := k.ringNeeds(ctx, &work.oldKeys); needed || err != nil {
		return err
	}
	if statefile.Exists(k.env.FS, k.m.Path(EscrowFile)) { // the one there may still have the keys of what was erased
		recipients, err := setting.Escrow.Get(k.cat)
		if err == nil {
			err = k.writeEscrow(ctx, recipients)
		}
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return err
		}
	}
	if k.cfg.Backups != nil {
		if err := k.cfg.Backups().Leave(ctx, last.Number); err != nil {
			return err
		}
	}
	if err := k.vault.Forget(last.Number); err != nil {
		return err
	}
	k.env.Log.Info("old keys destroyed: copies of this node's directory from before cannot be read any more, and a copy of its root.key is to be made anew", "before_epoch", last.Number)
	return nil
}

// closeEpochs ends the use of older epochs in the catalog, once all nodes have gone over to the last.
func (k *Keeper) closeEpochs(ctx context.Context, last catalog.KeyEpoch, old *catalog.OldKeySearch) error {
	if !last.Closed {
		ok, err := k.all(ctx, func(told catalog.NodeKeys) bool { return told.Using >= last.Number })
		if !ok || err != nil {
			return err
		}
		if err := k.m.Do(ctx, k.m.System(), catalog.PutKeyEpoch{Number: last.Number, Check: last.Check, Closed: true}); err != nil {
			return err
		}
	}
	var keys []catalog.PackKey
	var unread error
	for p, err := range old.Packs(ctx, k.cat.Reader, last.Number) {
		if err != nil {
			return err
		}
		wrapped, err := retrieve.RewrapPackKey(k.vault, k.self.Ring, &p.Pack)
		if err != nil { // the others first; nothing is destroyed while one is left
			unread = fmt.Errorf("wrap the key of pack %s anew: %w", p.ID, err)
			continue
		}
		if keys = append(keys, catalog.PackKey{Pack: p.ID, Encode: p.Encode, Wrapped: wrapped}); len(keys) == rewrapAtOnce {
			if err := k.m.Do(ctx, k.m.System(), catalog.Rewrap{Keys: keys}); err != nil {
				return err
			}
			keys = nil
		}
	}
	if len(keys) > 0 {
		if err := k.m.Do(ctx, k.m.System(), catalog.Rewrap{Keys: keys}); err != nil {
			return err
		}
	}
	return errors.Join(unread, k.m.ResealCA(ctx, last.Number))
}

// ringNeeds reports whether anything in the catalog is still wrapped by an older epoch, or may yet be.
func (k *Keeper) ringNeeds(ctx context.Context, old *catalog.OldKeySearch) (bool, error) {
	last, err := k.cat.KeyEpoch(ctx) // the leader may just have closed the others
	if err != nil || !last.Closed {
		return true, err
	}
	epoch, err := k.m.CAKeyEpoch()
	if err != nil || epoch < last.Number {
		return true, err
	}
	for _, err := range old.Packs(ctx, k.cat.Reader, last.Number) {
		return true, err
	}
	return false, nil
}

// oldFiles returns the encrypted files that need an older KEK than that of an epoch. Those that nobody writes are written anew.
func (k *Keeper) oldFiles(before uint32) (old []string, err error) {
	look := func(path string) error {
		epoch, body, err := k.vault.FileEpoch(path)
		switch name := k.env.FS.PathBase(path); {
		case oserror.IsNotExist(err), errors.Is(err, vault.ErrTampered): // removed meanwhile; readable with no key
			return nil
		case err != nil || !body || epoch >= before:
			return err
		case strings.HasSuffix(name, ".sst"), strings.HasSuffix(name, ".log"), strings.HasPrefix(name, "MANIFEST-"):
			old = append(old, path)
			return nil
		}
		return k.vault.Renew(path, before)
	}
	var walk func(dir string) error
	walk = func(dir string) error {
		names, err := k.env.FS.List(dir)
		if oserror.IsNotExist(err) {
			return nil
		}
		if err != nil {
			return err
		}
		slices.Sort(names)
		for _, name := range names {
			path := k.env.FS.PathJoin(dir, name)
			info, err := k.env.FS.Stat(path)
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
		return statefile.SyncDir(k.env.FS, dir) // or a power cut brings back files whose keys are gone
	}
	for _, part := range databases {
		for _, dir := range []string{part, part + member.AsideSuffix} {
			if err := walk(k.m.Path(dir)); err != nil {
				return nil, err
			}
		}
	}
	if err := k.renewDamagedAudit(before); err != nil {
		return nil, err
	}
	err = look(k.m.Path("link.key"))
	return old, err
}

// CatchUp reports whether this node has the keys that the ring uses, and fetches them if not.
func (k *Keeper) CatchUp(ctx context.Context) bool {
	if k.m.Following() && !k.sharesKeys(ctx) {
		return false
	}
	last, err := k.cat.KeyEpoch(ctx)
	if err != nil || last.Number == 0 {
		return err == nil
	}
	k.returning.Store(last.Closed && k.vault.Epochs().Using < last.Number)
	if err := k.holdEpoch(ctx, last); last.Closed { // or what was sealed while it was away could not be read
		return err == nil
	}
	return k.followKeys(ctx) == nil
}
