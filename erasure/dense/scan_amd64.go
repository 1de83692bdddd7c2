//go:build !purego

package dense

import "golang.org/x/sys/cpu"

var hasVector = cpu.X86.HasAVX2 && cpu.X86.HasBMI2

// These do what their portable twins do, for any row but the first. They check no bounds: the
// margins of a picture and the padding of a stream cover all that they touch.

//go:noescape
func prepareVector(s *scan)

//go:noescape
func analyseVector(s *scan)

//go:noescape
func decodeVector(s *scan)

func (s *scan) prepare() { s.run(prepareVector, (*scan).preparePortable) }
func (s *scan) analyse() { s.run(analyseVector, (*scan).analysePortable) }
func (s *scan) decode()  { s.run(decodeVector, (*scan).decodePortable) }

func (s *scan) run(vector, portable func(*scan)) {
	if hasVector && s.up != 0 {
		vector(s)
	} else {
		portable(s)
	}
}
