package catalog

import (
	"fmt"
	"time"
)

const (
	numberBackdate  commandNumber = 73
	backdateVersion byte          = 1
)

// Backdate gives a copied study the times at which another ring received its first and its latest
// version, so that its retention does not start again. It does nothing unless the study still has that
// many versions, and it moves no time forward. It needs edition 7.
type Backdate struct {
	Study       string
	Versions    int
	First, Last time.Time
}

func (Backdate) number() commandNumber { return numberBackdate }
func (Backdate) edition() int          { return EditionVerdicts }

func (c Backdate) check() error {
	if c.First.Unix() <= 0 || c.Last.Before(c.First) || c.Versions < 1 {
		return invalid("Backdate", "want versions, and two times in order")
	}
	return checkUID("Backdate.Study", c.Study)
}

// append writes: version u8 | study | versions | first | last
func (c Backdate) append(b []byte, _ *blobWriter) []byte {
	return appendTime(appendTime(appendUint(appendString(append(b, backdateVersion), c.Study), uint64(c.Versions)), c.First), c.Last)
}

func decodeBackdate(d *decoder) (Command, error) {
	if v := d.byte(); v != backdateVersion && !d.bad {
		return nil, fmt.Errorf("%w: backdating of version %d", ErrUnknownCommand, v)
	}
	return Backdate{Study: d.string(maxUIDBytes), Versions: int(d.size(1<<31 - 1)), First: d.time(), Last: d.time()}, nil
}

func (c Backdate) applyTo(s *state) (Result, error) {
	study, err := s.study(c.Study)
	if study != nil && study.versions == c.Versions {
		if c.First.Before(study.first) {
			study.first = c.First
		}
		if c.Last.Before(study.last) {
			study.last = c.Last
		}
	}
	return Result{}, err
}
