//go:build !amd64 || purego

package dense

var hasVector = false

func (s *scan) prepare() { s.preparePortable() }
func (s *scan) analyse() { s.analysePortable() }
func (s *scan) decode()  { s.decodePortable() }
