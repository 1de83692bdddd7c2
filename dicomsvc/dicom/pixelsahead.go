package dicom

// PixelsAhead describes the pixel data element at which [Scanner.Header] has stopped.
type PixelsAhead struct {
	Tag Tag
	// Offset and Length locate the value. Length is -1 if the value is made of fragments.
	Offset, Length int64
	// FrameBits is the length of one native frame according to the header, or 0 if the header does
	// not say. The value need not agree with it.
	FrameBits int64
}

// PixelsAhead describes the pixel data that Rest will read. Call it between Header and Rest. It
// reads nothing from the stream, and reports false for a data set without pixel data.
func (s *Scanner) PixelsAhead() (PixelsAhead, bool) {
	if s.state != scanHeader || len(s.p.src.ahead()) == 0 {
		return PixelsAhead{}, false
	}
	h, err := s.p.header(&s.p.stack[0])
	if err != nil { // Rest reports it
		return PixelsAhead{}, false
	}
	ahead := PixelsAhead{Tag: h.tag, Offset: s.p.src.off + int64(h.size), Length: int64(h.length)}
	if h.length == undefinedLength {
		ahead.Length = -1
	}
	ahead.FrameBits, _ = frameBits(s.header, h.tag, numberOfFrames(s.header), ahead.Length)
	return ahead, true
}
