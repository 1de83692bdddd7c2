package people

import (
	"cmp"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/node/role"
	"osteon/raft/local"
)

const (
	// rowPrefix begins the names of sessions in the node's database.
	rowPrefix = "people/session/"
	// saveEvery bounds how much of a session's last use a restart forgets.
	saveEvery = time.Minute
	// entriesMax bounds the open sessions in the table. Ended sessions stay until they expire.
	entriesMax = 1 << 16
	// A user who has shareFree sessions in the table, open or ended, may add one every shareEvery.
	// That bounds the table and the catalog's record of sign-outs, and locks nobody out.
	shareFree  = 5000
	shareEvery = 10 * time.Second
)

// An entry is what this node knows of a session or of a provider's access token.
type entry struct {
	claims
	// Stamp is the person's stamp when the session began.
	Stamp    []byte    `json:"stamp"`
	LastUsed time.Time `json:"last_used"`
	// Ended is set once the session was signed out or revoked. The catalog may not know it yet.
	Ended bool `json:"ended,omitempty"`
	// Bearer marks a provider's access token.
	Bearer bool `json:"bearer,omitempty"`

	saved   time.Time // LastUsed in the database
	checked time.Time // when the provider verified the access token, or peers were asked about use
	proof   [32]byte  // SHA-256 of the verified access token
	launch  *Launch   // of the verified access token, if it is a SMART token
	verdict verdict
}

// owner returns the key of the session's user. The case of a name does not matter.
func (e entry) owner() string { return strings.ToLower(e.String()) }

// A share is one user's part of the table.
type share struct {
	entries  int
	admitted time.Time // when the user last began a session on this node
}

// A verdict caches what the catalog says about a session, until the next entry of the Raft log.
type verdict struct {
	at     uint64 // applied index plus 1
	valid  bool
	grants []role.Grant // of a local user
}

// A table holds the sessions that this node has seen, until they expire. It copies them to the
// node's database, so that a restart neither ends a session nor forgets a sign-out.
type table struct {
	db  *local.DB
	log *slog.Logger
	// filled wakes the sweeper.
	filled chan struct{}

	saving sync.Mutex // orders the writes to db; taken before mu

	mu      sync.Mutex
	entries map[string]entry
	shares  map[string]share // by owner
	open    int              // entries that have not ended
}

func openTable(db *local.DB, log *slog.Logger) *table {
	t := &table{db: db, log: log, filled: make(chan struct{}, 1), entries: map[string]entry{}, shares: map[string]share{}}
	names, err := db.Names(rowPrefix)
	for _, name := range names {
		var e entry
		stored, rerr := db.Get(name)
		if rerr == nil {
			rerr = json.Unmarshal(stored, &e)
		}
		if err = cmp.Or(err, rerr); rerr == nil {
			e.saved = e.LastUsed
			t.entries[e.ID] = e
			t.tally(e, 1)
		}
	}
	if err != nil {
		log.Error("cannot read the saved sessions; some users have to sign in again", "err", err)
	}
	return t
}

func (t *table) get(id string) (entry, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, known := t.entries[id]
	return e, known
}

func (t *table) all() []entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.entries))
}

// tally adds e to the counts if n is 1, and takes it out if n is -1. The caller holds mu.
func (t *table) tally(e entry, n int) {
	if !e.Ended {
		t.open += n
	}
	owner := e.owner()
	s := t.shares[owner]
	if s.entries += n; s.entries > 0 {
		t.shares[owner] = s
	} else {
		delete(t.shares, owner)
	}
}

// admit returns a Refusal if the user of the new session e has to wait before adding it.
func (t *table) admit(e entry, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, known := t.shares[e.owner()]
	if wait := shareEvery - now.Sub(s.admitted).Abs(); s.entries >= shareFree && wait > 0 {
		return tooMany("the user has begun too many sessions; use one token for many requests", wait)
	}
	if known {
		s.admitted = now
		t.shares[e.owner()] = s
	}
	return nil
}

// use merges e into the table. The later use wins, and an ended session stays ended.
func (t *table) use(e entry) {
	t.mu.Lock()
	old, known := t.entries[e.ID]
	if old.LastUsed.After(e.LastUsed) {
		e.LastUsed = old.LastUsed
	}
	e.Ended, e.saved = e.Ended || old.Ended, old.saved
	save := e.Ended != old.Ended || !e.Bearer && e.LastUsed.Sub(e.saved) >= saveEvery
	if save {
		e.saved = e.LastUsed
	}
	t.entries[e.ID] = e
	t.tally(e, 1)
	if known {
		t.tally(old, -1)
	}
	full := t.open > entriesMax
	t.mu.Unlock()
	if save {
		t.save(e.ID)
	}
	if full {
		t.shrink()
	}
	if !known {
		t.wake()
	}
}

// wake starts the sweeper if it sleeps.
func (t *table) wake() {
	select {
	case t.filled <- struct{}{}:
	default:
	}
}

// remember caches a verdict.
func (t *table) remember(id string, v verdict) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e, known := t.entries[id]; known {
		e.verdict = v
		t.entries[id] = e
	}
}

// shrink drops a quarter of the open sessions. It takes them from the users who have the most, so
// that one user cannot evict the others. Each user keeps the sessions that were used last.
func (t *table) shrink() {
	open := slices.DeleteFunc(t.all(), func(e entry) bool { return e.Ended })
	slices.SortFunc(open, func(a, b entry) int { return a.LastUsed.Compare(b.LastUsed) })
	type candidate struct {
		id    string
		newer int // sessions of the same user that were used later
	}
	candidates, seen := make([]candidate, len(open)), map[string]int{}
	for i, e := range slices.Backward(open) {
		candidates[i] = candidate{e.ID, seen[e.owner()]}
		seen[e.owner()]++
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(b.newer, a.newer) })
	for _, c := range candidates[:len(candidates)/4] {
		t.drop(c.id)
	}
}

func (t *table) drop(id string) {
	t.mu.Lock()
	e, known := t.entries[id]
	if known {
		t.tally(e, -1)
	}
	delete(t.entries, id)
	t.mu.Unlock()
	if e.Ended || !e.Bearer {
		t.save(id)
	}
}

// save makes the database agree with the table about one session. A failure does not stop the
// request, because the table in memory is right.
func (t *table) save(id string) {
	t.saving.Lock()
	defer t.saving.Unlock()
	var err error
	if e, known := t.get(id); known {
		stored, _ := json.Marshal(e) // its claims were encoded before
		err = t.db.Put(rowPrefix+id, stored)
	} else {
		err = cmp.Or(t.db.Delete(refreshPrefix+id), t.db.Delete(rowPrefix+id))
	}
	if err != nil {
		t.log.Error("cannot save a session; a restart may forget its last use or its end", "err", err)
	}
}
