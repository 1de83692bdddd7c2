package batch

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

func TestVersion1KeepsEveryField(t *testing.T) {
	text, err := os.ReadFile("testdata/records-1.golden")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		key, body, _ := strings.Cut(strings.TrimSpace(line), " ")
		w := catalog.WorkRecord{Kind: catalog.WorkBatch, Key: key, Body: []byte(body)}
		v, err := record.KindOf(w).Decode(w)
		if err != nil {
			t.Fatal(err)
		}
		if row, err := record.KindOf(w).Encode(v); row.Key != key || string(row.Body) != body {
			t.Errorf("got %s %s (%v), want %s", row.Key, row.Body, err, line)
		}
	}
}

func TestParts(t *testing.T) {
	for _, c := range []struct{ sizes, want []int }{
		{make([]int, 500), []int{500}},
		{make([]int, 1001), []int{500, 1000, 1001}},
		{[]int{200_000, 60_000, 40_000, 1}, []int{1, 3, 4}},
	} {
		if got := partsOf(c.sizes); !slices.Equal(got, c.want) {
			t.Errorf("%d studies: got %v, want %v", len(c.sizes), got, c.want)
		}
	}
}

func TestAGroupNeverHasTwoPeople(t *testing.T) {
	anna := catalog.Traits{Name: "Keller^Anna", BirthDate: "19650101", Sex: "F"}
	people := []*catalog.Holder{
		{Patient: catalog.PatientKey{ID: "1"}, Traits: anna},
		{Patient: catalog.PatientKey{ID: "1", Issuer: "SOUTH"}, Traits: anna},
		{Patient: catalog.PatientKey{ID: "1"}, Traits: catalog.Traits{Name: "Woo^Bob", BirthDate: "19990909", Sex: "M"}},
		{}, {},
	}
	for seed := range uint64(20) {
		dice, list := rand.New(rand.NewPCG(seed, 0)), make([]*item, 30)
		for i := range list {
			list[i] = &item{Holder: people[dice.IntN(len(people))]}
		}
		groups := byPatient(catalog.Rule{}, list, 4)
		for _, g := range groups {
			if len(g) > 4 || slices.ContainsFunc(g, func(it *item) bool { return it.Holder != g[0].Holder }) {
				t.Errorf("seed %d: a group of %d is mixed or too large", seed, len(g))
			}
		}
		if n := len(slices.Concat(groups...)); n != len(list) || len(groups) == n {
			t.Errorf("seed %d: %d groups have %d of %d studies", seed, len(groups), n, len(list))
		}
	}
}
