package mp4

// A nalFormat describes samples that consist of NAL units, each after its length.
type nalFormat struct {
	lengthBytes uint8
	hevc        bool // otherwise H.264
}

// nalUnits overwrites the user data in SEI messages. Camcorders put the date and the position there.
type nalUnits struct {
	format nalFormat

	at    uint8 // bytes read of a unit's length and header
	left  int64 // bytes of the unit
	isSEI bool
	sei   seiMessages
}

func (u *nalUnits) clean(p []byte) {
	for len(p) > 0 {
		n := int64(1)
		switch length := u.format.lengthBytes; {
		case u.at < length:
			u.at, u.left = u.at+1, u.left<<8|int64(p[0])
		case u.at == length:
			u.at, u.left, u.isSEI = u.at+1, u.left-1, u.format.beginsSEI(p[0])
		case !u.isSEI:
			n = min(u.left, int64(len(p)))
			u.left -= n
		case u.at == length+1 && u.format.hevc: // the header's second byte
			u.at, u.left = u.at+1, u.left-1
		default:
			p[0], u.left = u.sei.next(p[0]), u.left-1
		}
		if p = p[n:]; u.left == 0 && u.at >= u.format.lengthBytes {
			*u = nalUnits{format: u.format}
		}
	}
}

func (f nalFormat) beginsSEI(header byte) bool {
	const avcSEI, hevcPrefixSEI, hevcSuffixSEI = 6, 39, 40
	if f.hevc {
		return header>>1 == hevcPrefixSEI || header>>1 == hevcSuffixSEI
	}
	return header&0x1F == avcSEI
}

// seiMessages follows the messages of one unit. Each has a type, a size and a payload.
type seiMessages struct {
	zeros            int // bytes in a row
	kind, size       int
	hasKind, hasSize bool
}

// next returns the replacement of the next byte. The zeros of a payload stay, because the escape
// bytes that follow them count towards the unit's length.
func (s *seiMessages) next(b byte) byte {
	const escape, registeredUserData, unregisteredUserData = 3, 4, 5
	isEscape, filler := s.zeros >= 2 && b == escape, byte(1)
	if s.zeros >= 2 {
		filler = 0xFF // a 1 would complete a start code
	}
	if s.zeros++; b != 0 {
		s.zeros = 0
	}
	switch {
	case isEscape:
	case !s.hasKind:
		s.kind, s.hasKind = s.kind+int(b), b != 0xFF
	case !s.hasSize:
		s.size, s.hasSize = s.size+int(b), b != 0xFF
	default:
		if s.size--; b != 0 && (s.kind == registeredUserData || s.kind == unregisteredUserData) {
			b = filler
		}
	}
	if s.hasSize && s.size == 0 {
		*s = seiMessages{zeros: s.zeros}
	}
	return b
}
