package fhir

import (
	"fmt"
	"iter"
	"net/url"
	"strconv"
	"testing"
)

func TestPagesNearTheEndHaveATotal(t *testing.T) {
	const matches = 20_000
	read, k := 0, *kindNamed("ImagingStudy")
	k.find = func(_ *request, c criteria) iter.Seq2[match, error] {
		return func(yield func(match, error) bool) {
			for i, _ := strconv.Atoi(c.walk.from); i < matches; i++ {
				c.walk.at, c.walk.isUsed = strconv.Itoa(i), true
				if read++; !yield(match{}, nil) {
					return
				}
			}
		}
	}
	get := func(query string) ([]match, int, bool) {
		params, _ := url.ParseQuery(query)
		s, err := parseSearch(&k, params, false)
		if err != nil {
			t.Fatal(err)
		}
		s.walk.from = s.cursor.place
		page, seen, complete, _ := new(request).pageOf(&k, s)
		return page, max(seen, s.cursor.seen), complete
	}
	query := ""
	for shown := 50; ; shown += 50 {
		page, seen, complete := get(query)
		if complete && seen == matches {
			break
		} else if matches-shown <= countAhead {
			t.Fatalf("no total after %d of %d matches", shown, matches)
		}
		next := cursor{offset: shown, place: page[50].cursor.place, seen: seen}
		query = fmt.Sprintf("_offset=%d&_cursor=%s", shown, next)
	}
	if read > 4*matches {
		t.Errorf("the pages read %d matches of %d", read, matches)
	}
	for _, asked := range []string{"_summary=count", "_count=0", "_total=accurate"} {
		for _, from := range []string{"", "&_offset=50&_cursor=" + cursor{offset: 50, place: "50", seen: 2000}.String()} {
			if _, seen, complete := get(asked + from); !complete || seen != matches {
				t.Errorf("%s: counted %d matches, want %d", asked+from, seen, matches)
			}
		}
	}
}
