package hl7

import (
	"fmt"
	"strconv"
	"strings"
)

// A path names a field, a component or a subcomponent. Numbers that it omits are 0.
type path struct {
	segment               string
	field, component, sub int
}

// CheckPath returns an error unless Get understands the path.
func CheckPath(text string) error {
	if _, ok := parsePath(text); !ok {
		return fmt.Errorf("%s does not name an HL7 field; write it like OBR-18, ORC-2.1 or PID-3.4.1", quote(text))
	}
	return nil
}

func parsePath(text string) (path, bool) {
	segment, rest, _ := strings.Cut(text, "-")
	var numbers [3]int
	count := 0
	for part := range strings.SplitSeq(rest, ".") {
		n, err := strconv.ParseUint(part, 10, 10)
		if err != nil || n == 0 || count == len(numbers) {
			return path{}, false
		}
		numbers[count] = int(n)
		count++
	}
	return path{segment, numbers[0], numbers[1], numbers[2]}, isSegmentName(segment)
}

func (p path) in(s Segment) Value {
	v := s.Field(p.field)
	if p.component > 0 {
		v = v.Component(p.component)
	}
	if p.sub > 0 {
		v = v.Sub(p.sub)
	}
	return v
}
