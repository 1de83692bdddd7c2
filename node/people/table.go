package people

import (
	"cmp"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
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
	// entriesMax bounds the table. A full table drops the sessions that were unused longest.
	entriesMax = 1 << 16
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
	verdict verdict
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
}

func openTable(db *local.DB, log *slog.Logger) *table {
	t := &table{db: db, log: log, filled: make(chan struct{}, 1), entries: map[string]entry{}}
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
	full := len(t.entries) > entriesMax
	t.mu.Unlock()
	if save {
		t.save(e.ID)
	}
	if full {
		t.shrink()
	}
	if !known {
		select {
		case t.filled <- struct{}{}:
		default:
		}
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

// shrink drops the quarter of the open sessions that was unused longest.
func (t *table) shrink() {
	open := slices.DeleteFunc(t.all(), func(e entry) bool { return e.Ended })
	slices.SortFunc(open, func(a, b entry) int { return a.LastUsed.Compare(b.LastUsed) })
	for _, e := range open[:len(open)/4] {
		t.drop(e.ID)
	}
}

func (t *table) drop(id string) {
	t.mu.Lock()
	e := t.entries[id]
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
		err = t.db.Delete(rowPrefix + id)
	}
	if err != nil {
		t.log.Error("cannot save a session; a restart may forget its last use or its end", "err", err)
	}
}
