package dicomsvc_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc/curate"
)

func expiredStudies(ctx context.Context, t testing.TB, m *member, rules []curate.RetentionRule, years int) (list []string) {
	t.Helper()
	for e, err := range m.archive.ExpiredBy(ctx, rules, time.Now().AddDate(years, 0, 2)) {
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, e.Study)
	}
	slices.Sort(list)
	return list
}

// A rule that an older release stored as it was typed keeps its studies, and expires none.
func TestRetentionRulesStoredAsTyped(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a"}, nil)
	a := c.nodes[0]
	a.mustPut(dated(t, 1, "P1", "", "20200101", "MG"))
	a.mustPut(dated(t, 2, "P2", "", "20200101", "MR"))
	c.settled()
	for _, typed := range []string{"MG,CT", " MG", "MAMMO", `CT\MG`} {
		rules := []curate.RetentionRule{{Name: "all", Years: 10}, {Name: "m", Years: 30, Modality: typed}}
		if got := expiredStudies(t.Context(), t, a, rules, 10); !slices.Equal(got, []string{"1.2.2"}) {
			t.Errorf("%q: expired after 10 years are %q, want only the MR study", typed, got)
		}
		if got := expiredStudies(t.Context(), t, a, rules, 30); len(got) != 2 {
			t.Errorf("%q: expired after 30 years are %q, want both", typed, got)
		}
		if got := expiredStudies(t.Context(), t, a, rules[1:], 99); len(got) != 0 {
			t.Errorf("%q alone expires %q", typed, got)
		}
	}
}

func TestStudiesWithoutPatientIDHaveTheirOwnLastVisit(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a"}, nil)
	a, later := c.nodes[0], time.Now().AddDate(5, 0, 0).Format("20060102")
	for i, s := range [][2]string{{"", "20200101"}, {"", later}, {"P1", "20200101"}, {"P1", later}} {
		a.mustPut(dated(t, i+1, s[0], "", s[1], "CT"))
	}
	c.settled()
	rules := []curate.RetentionRule{{Name: "all", Years: 10, LastVisit: true}}
	if got := expiredStudies(t.Context(), t, a, rules, 10); !slices.Equal(got, []string{"1.2.1"}) {
		t.Errorf("expired are %q, want 1.2.1", got)
	}
}

// readCounter counts reads of the catalog, which checks its context at each read of a row and at
// intervals during a scan.
type readCounter struct {
	context.Context
	reads atomic.Int64
}

func (c *readCounter) Err() error {
	c.reads.Add(1)
	return c.Context.Err()
}

var sinceLastVisit = []curate.RetentionRule{{Name: "all", Years: 10, LastVisit: true}}

// frequentPatient returns a node that has that many studies of one patient.
func frequentPatient(t testing.TB, studies int) *member {
	c := newCluster(t, []string{"a"}, nil)
	for i := range studies {
		c.nodes[0].mustPut(dated(t, i+1, "P1", "", "20200101", "CT"))
	}
	c.settled()
	return c.nodes[0]
}

func TestLastVisitIsReadOnceForEachPatient(t *testing.T) {
	t.Parallel()
	const studies = 100
	a := frequentPatient(t, studies)
	for name, expired := range map[string]func(context.Context) int{
		"list": func(ctx context.Context) int { return len(expiredStudies(ctx, t, a, sinceLastVisit, 10)) },
		"dry run": func(ctx context.Context) int {
			n, err := a.archive.CountRetention(ctx, administrator, sinceLastVisit[0], sinceLastVisit, time.Now().Add(elevenYears))
			if err != nil {
				t.Fatal(err)
			}
			return n.Expired
		},
	} {
		ctx := &readCounter{Context: t.Context()}
		if got, reads := expired(ctx), ctx.reads.Load(); got != studies || reads < studies || reads > 10*studies {
			t.Errorf("%s: %d expired with %d reads; want %d with 1 to 10 reads each", name, got, reads, studies)
		}
	}
}

func BenchmarkRetentionLastVisit(b *testing.B) {
	for _, studies := range []int{200, 2000} {
		b.Run(fmt.Sprint(studies), func(b *testing.B) {
			a := frequentPatient(b, studies)
			for b.Loop() {
				if got := len(expiredStudies(b.Context(), b, a, sinceLastVisit, 10)); got != studies {
					b.Fatalf("%d expired, want %d", got, studies)
				}
			}
		})
	}
}
