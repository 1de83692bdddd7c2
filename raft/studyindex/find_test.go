package studyindex

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

type memory map[string][]byte

func (m memory) replace(t testing.TB, uid string, c *Card) {
	get := func(key []byte) ([]byte, error) { return m[string(key)], nil }
	set := func(key, value []byte) {
		if m[string(key)] = value; value == nil {
			delete(m, string(key))
		}
	}
	if err := Replace(Store{get, set}, uid, c); err != nil {
		t.Fatal(err)
	}
}

func (m memory) index() *Index {
	var rows [][2][]byte
	for key, value := range m {
		rows = append(rows, [2][]byte{[]byte(key), value})
	}
	slices.SortFunc(rows, func(a, b [2][]byte) int { return bytes.Compare(a[0], b[0]) })
	return &Index{Lists: &cursor{rows: rows}, Cards: &cursor{rows: rows}, Examine: func() error { return nil }}
}

type cursor struct {
	rows [][2][]byte
	at   int
}

func (c *cursor) SeekGE(key []byte) bool {
	c.at, _ = slices.BinarySearchFunc(c.rows, key, func(row [2][]byte, key []byte) int { return bytes.Compare(row[0], key) })
	return c.at < len(c.rows)
}

func (c *cursor) SeekLT(key []byte) bool { c.SeekGE(key); return c.Prev() }
func (c *cursor) Next() bool             { c.at++; return c.at < len(c.rows) }
func (c *cursor) Prev() bool             { c.at--; return c.at >= 0 }
func (c *cursor) Key() []byte            { return c.rows[c.at][0] }
func (c *cursor) Value() []byte          { return c.rows[c.at][1] }
func (c *cursor) Error() error           { return nil }

type drawer struct{ *rand.Rand }

func (d drawer) text(alphabet string, most int) (text string) {
	for runes, n := []rune(alphabet), d.IntN(most+1); n > 0; n-- {
		text += string(runes[d.IntN(len(runes))])
	}
	return text
}

func (d drawer) date() string {
	return []string{"", "20200101", "20200102", "20210101", "20220101", "20230101"}[d.IntN(6)]
}

func (d drawer) card(uid string) *Card {
	c := &Card{UID: uid, Issuer: d.text("NS", 1), Date: d.date(), Birth: d.date(), Time: d.text("012", 7)}
	c.Set(Name, d.text("aaabbü山^ ", 30))
	c.Set(ID, d.text("001A\x00", 8))
	c.Set(Accession, d.text("012", 8))
	c.Set(Description, d.text("abA ", 6))
	c.Set(Modalities, d.text("CM", 1))
	c.Set(Day, "")
	c.SetCounts(d.IntN(50), time.Unix(d.Int64N(99), 0))
	return c
}

func (d drawer) source() Source {
	name, id, uids := d.text("aabu山", 4), d.text("01", 4), map[string]bool{}
	for range d.IntN(700) {
		uids[fmt.Sprint(d.IntN(2000))] = true
	}
	sources := []Source{
		Begins(Name, name), Contains(Name, name), Begins(ID, id), Contains(ID, id), Contains(Accession, id),
		Where(Description, func(text, _ string) bool { return strings.Contains(text, name) }),
		Between(Birth, d.date(), d.date()), Dated(d.date(), d.date()), Among(uids),
	}
	return sources[d.IntN(len(sources))]
}

func uidsOf(t *testing.T, x *Index, q Query) (uids []string) {
	for c, err := range x.Find(q) {
		if err != nil {
			t.Fatal(err)
		}
		uids = append(uids, c[UID])
	}
	return uids
}

func TestFindEqualsAScan(t *testing.T) {
	const studies = 1300 // more than one round reads
	d, rows, scan := drawer{rand.New(rand.NewPCG(1, 2))}, memory{}, &Index{Changed: map[string]*Card{}}
	for n := range studies + 100 {
		c := d.card(fmt.Sprint(n % studies))
		rows.replace(t, c[UID], c)
		scan.Changed[c[UID]] = c
	}
	x := rows.index()
	x.Changed = map[string]*Card{"1": nil, "2": d.card("2"), "3": d.card("3"), "new": d.card("new")}
	for uid, c := range x.Changed {
		scan.Changed[uid] = c
	}
	for n := range 200 {
		q := Query{Reverse: d.IntN(2) == 0, IgnoreTime: d.IntN(5) == 0}
		q.Order = []Field{Date, Date, Name, ID, Accession, Description, Received}[d.IntN(7)]
		if d.IntN(4) == 0 {
			q.From, q.To = d.date(), d.date()
		}
		for range d.IntN(4) {
			q.Need = append(q.Need, Clause{d.source(), d.source()}[:1+d.IntN(2)])
		}
		if got, want := uidsOf(t, x, q), uidsOf(t, scan, q); !slices.Equal(got, want) {
			t.Fatalf("query %d, %+v:\n got %v\nwant %v", n, q, got, want)
		}
	}
	all := uidsOf(t, scan, Query{})
	if n, err := x.Count(); n != len(all) || err != nil {
		t.Errorf("counted %d of %d studies, error %v", n, len(all), err)
	}
	for most := 300; most < 2*studies; most += 300 {
		day, skipped, err := x.SkipDays("", "", most, func(string) bool { return true })
		if err != nil || skipped == 0 || skipped > most || !slices.Equal(uidsOf(t, x, Query{To: day}), all[skipped:]) {
			t.Errorf("skipped %d of %d studies to %s, error %v", skipped, most, day, err)
		}
	}
	for uid := range scan.Changed {
		rows.replace(t, uid, nil)
	}
	if len(rows) > 0 {
		t.Errorf("%d rows outlive their studies", len(rows))
	}
}

func TestAScannerEqualsASortInMemory(t *testing.T) {
	d, whole := drawer{rand.New(rand.NewPCG(3, 4))}, &Index{Changed: map[string]*Card{}}
	byDay := map[string][]*Card{}
	for n := range 60 {
		c := d.card(fmt.Sprint(n))
		whole.Changed[c[UID]], byDay[c[Date]] = c, append(byDay[c[Date]], c)
		if c[Date] == "" && n%2 == 0 {
			c[Date] = "2021" // not valid, but sorted among the valid dates
		}
	}
	read := func(q Query, visit func(*Card, string) bool) error {
		days := slices.Sorted(maps.Keys(byDay))
		if !q.Reverse {
			slices.Reverse(days[1:])
		}
		for _, day := range days {
			for _, c := range byDay[day] {
				if (day == "" || day >= q.From && (q.To == "" || day <= q.To)) && !visit(c, day) {
					return nil
				}
			}
		}
		return nil
	}
	for range 200 {
		q := Query{Order: Field(d.IntN(2)), Reverse: d.IntN(2) == 0, Extra: []*Card{d.card("extra")}}
		if q.Need = []Clause{{d.source()}}[:d.IntN(2)]; d.IntN(3) == 0 {
			q.From, q.To = d.date(), d.date()
		}
		x, want := &Index{Scanner: &Scanner{Read: read, First: 1, Most: d.IntN(30)}}, uidsOf(t, whole, q)
		var got []string
		for c := range x.Find(q) {
			got = append(got, c[UID])
			if left, known := x.Left(); known && len(got)+left != len(want) {
				t.Fatalf("%+v: %d are left after %d of %d", q, left, len(got), len(want))
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%+v:\n got %v\nwant %v", q, got, want)
		}
	}
}

func FuzzCard(f *testing.F) {
	f.Add("ﾔﾏﾀﾞ^한글 \xff" + strings.Repeat("ü山", 400))
	f.Add(string((&Card{UID: "1"}).encode()))
	f.Fuzz(func(t *testing.T, text string) {
		var c, back Card
		_ = back.decode([]byte(text)) // must not panic
		for field := range fieldCount {
			c.Set(field, text)
		}
		if err := back.decode(c.rows()[string(c.keyIn(Date, c.ref()))]); err != nil || back != c {
			t.Errorf("got %q and %v, want %q", back, err, c)
		}
	})
}
