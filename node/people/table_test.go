package people

import (
	"fmt"
	"testing"
	"time"
)

func TestOneUserCannotEvictTheSessionsOfOthers(t *testing.T) {
	for _, ended := range []bool{false, true} {
		sessions := &table{entries: map[string]entry{}, shares: map[string]share{}}
		of := func(user string, i int) entry {
			return entry{claims: claims{ID: fmt.Sprint(user, i), Identity: Identity{Name: user}}, Bearer: true, LastUsed: time.Unix(int64(i), 0)}
		}
		const few = 8
		for i := range few {
			sessions.use(of("alice", i))
		}
		for i := range entriesMax {
			if e := of("script", few+i); ended {
				e.Ended = true
				sessions.entries[e.ID] = e // use would need a database
			} else {
				sessions.use(e)
			}
		}
		sessions.use(of("bob", 0))
		for i := range few {
			if _, known := sessions.get(fmt.Sprint("alice", i)); !known {
				t.Errorf("the script's sessions (ended: %t) evicted session %d of alice", ended, i)
			}
		}
		if n := len(sessions.all()); !ended && n > entriesMax {
			t.Errorf("the table holds %d open sessions, want at most %d", n, entriesMax)
		}
	}
}
