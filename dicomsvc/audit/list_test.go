package audit

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

// list returns all matching records, fetched in pages of two from each store in turn.
func list(t *testing.T, f Filter, stores ...*Store) (records []Record) {
	t.Helper()
	for n, after := 0, ""; n == 0 || after != ""; n++ {
		page, err := stores[n%len(stores)].List(t.Context(), f, after, 2)
		must(t, err)
		if n > 0 && len(page.Records) == 0 {
			t.Error("Next led to an empty page")
		}
		records, after = append(records, page.Records...), page.Next
	}
	return records
}

func TestListFilters(t *testing.T) {
	s := fill(t, empty(t), "a", 10)
	add(t, s, Record{
		Time: day(10), User: "CT", OnBehalfOf: "user1", Emergency: "stroke",
		Subjects: []Subject{{"1.2.7", "PATIENT2", "B"}, {"9.9", "PATIENT2", "B"}, {"9.8", "PATIENT4", "A"}},
	})
	for f, want := range map[Filter]string{
		{}:                                   "[10 9 8 7 6 5 4 3 2 1 0]",
		{Study: "1.2.7"}:                     "[10 7]",
		{Study: "1.2"}:                       "[]",
		{Patient: "PATIENT2"}:                "[10 7 2]",
		{Patient: "PATIENT2", Issuer: "A"}:   "[7 2]",
		{Issuer: "B"}:                        "[10]",
		{User: "user1"}:                      "[10 7 4 1]",
		{User: "user1", Patient: "PATIENT4"}: "[10 4]",
		{Emergency: true}:                    "[10]",
		{Emergency: true, Study: "1.2.7"}:    "[10]",
		{Since: day(3), Until: day(6)}:       "[5 4 3]",
		{Since: day(6), Until: day(3)}:       "[]",
		{Since: day(8).Add(1)}:               "[10 9]",
		{Since: day(-1e6), Until: day(1)}:    "[0]",
		{Since: day(9), Until: day(1e6)}:     "[10 9]",
		{User: "user0", Since: day(3)}:       "[9 6 3]",
	} {
		var got []int64
		for _, r := range list(t, f, s) {
			got = append(got, r.Index)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%+v: %v, want %s", f, got, want)
		}
	}
	intact(t, s, 11)
	for after, limit := range map[string]int{"": 0, "!": 1, "AAAA": 1, strings.Repeat("A", 32): PageMax + 1} {
		_, err := s.List(t.Context(), Filter{}, after, limit)
		wantErr(t, err, ErrInvalid)
	}
}

func TestPagesContinueAtAnotherNode(t *testing.T) {
	a, b := fill(t, empty(t), "a", 7), fill(t, empty(t), "b", 4) // with equal times
	replicate(t, a, b, "b", time.Time{})
	replicate(t, b, a, "a", time.Time{})
	whole, err := a.List(t.Context(), Filter{}, "", PageMax)
	must(t, err)
	if got := list(t, Filter{}, a, b); len(got) != 11 || !reflect.DeepEqual(got, whole.Records) {
		t.Errorf("pages gave %v, want %v", got, whole.Records)
	}
}

func TestABurstIsOneRecord(t *testing.T) {
	s := fill(t, empty(t), "a", 1)
	want := add(t, s, read(1))
	for i := range 3 {
		more := want
		more.AddsTo, more.Last = &want.Index, day(1).Add(time.Duration(3-i)*time.Minute)
		more.Requests, more.Instances, more.Bytes = 100, 10, 1000
		_, err := s.Append(more) // List waits for the commit
		must(t, err)
	}
	want.Last, want.Requests, want.Instances, want.Bytes = day(1).Add(3*time.Minute), 301, 30, 3000
	for _, f := range []Filter{{Study: "1.2.1"}, {Since: want.Last}} {
		if got := list(t, f, s); !reflect.DeepEqual(got, []Record{want}) {
			t.Errorf("%+v: %+v, want %+v", f, got, want)
		}
	}
	intact(t, s, 5)
}

func TestLongTextIsCutAndStillFound(t *testing.T) {
	s, long := fill(t, empty(t), "a", 0), strings.Repeat("語", textBytesMax)
	add(t, s, Record{Time: epoch, User: long, Subjects: []Subject{{Patient: long}}})
	got := list(t, Filter{User: long, Patient: long}, s)
	if len(got) != 1 || len(got[0].User) != textBytesMax/3*3 || !utf8.ValidString(got[0].Subjects[0].Patient) {
		t.Errorf("got %v", got)
	}
}
