package backlog

import (
	"testing"
	"time"

	"osteon/erasure/journal"
)

func TestNoHL7MessageOvertakesAHeldReport(t *testing.T) {
	s := messageSet{waiting: map[journal.Key]*Message{}, reportsHeld: true}
	for i, subject := range []string{"ORM", "ORU", "ADT"} {
		s.waiting[journal.Key{byte(i)}] = &Message{kind: MessageHL7, subject: subject, since: time.Unix(int64(i), 0)}
	}
	if list, _ := s.due(time.Unix(9, 0), 9); len(list) != 1 || list[0].subject != "ORM" {
		t.Errorf("%d messages are due, want only the order", len(list))
	}
}
