package mp4

import "bytes"

const (
	// A VisualSampleEntry has a fixed part, which holds the name of the compressor.
	visualBytes                    = 78
	compressorStart, compressorEnd = 42, 74
	// visualBoxes follow that part. They describe the codec, the shape and the colours.
	visualBoxes = "avcC mvcC hvcC lhvC dvcC dvvC esds glbl btrt pasp clap fiel colr gama mdcv clli"
)

// addMovie cleans the index, and plans the chunks of the tracks that stay.
func (p *Plan) addMovie(movie box) error {
	movie.clean()
	for track := range movie.children(0) {
		if string(track.name) == "trak" {
			if err := p.addTrack(track); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *Plan) addTrack(track box) error {
	media := track.find("mdia")
	table := media.find("minf").find("stbl")
	switch handler := from(media.find("hdlr").body, 8); {
	case bytes.HasPrefix(handler, []byte("soun")):
		return p.addChunks(table, nalFormat{})
	case bytes.HasPrefix(handler, []byte("vide")):
		// A further track in another codec holds thumbnails, which have metadata of their own.
		if format := cleanVisual(table.find("stsd")); format != (nalFormat{}) || !p.hasVideo {
			p.hasVideo = true
			return p.addChunks(table, format)
		}
	}
	track.blank()
	return nil
}

// cleanVisual cleans the sample descriptions of a video, and returns the format of its samples.
func cleanVisual(descriptions box) (format nalFormat) {
	for entry := range descriptions.children(8) {
		if len(entry.body) >= visualBytes {
			clear(entry.body[compressorStart:compressorEnd])
		}
		entry.keepOnly(visualBytes, visualBoxes)
		for config := range entry.children(visualBytes) {
			switch string(config.name) {
			case "avcC":
				format = nalFormat{lengthBytes: uint8(number(config.body, 4, 1)&3 + 1)}
			case "hvcC":
				format = nalFormat{lengthBytes: uint8(number(config.body, 21, 1)&3 + 1), hevc: true}
				cleanArrays(from(config.body, 23))
			}
		}
	}
	return format
}

// cleanArrays cleans the NAL units in the configuration of an HEVC decoder (ISO 14496-15).
func cleanArrays(rest []byte) {
	for len(rest) > 0 {
		count := number(rest, 1, 2)
		for rest = from(rest, 3); count > 0 && len(rest) > 0; count-- {
			n := min(2+number(rest, 0, 2), int64(len(rest)))
			units := nalUnits{format: nalFormat{lengthBytes: 2, hevc: true}}
			units.clean(rest[:n])
			rest = rest[n:]
		}
	}
}

// addChunks plans the chunks that a sample table lists.
func (p *Plan) addChunks(table box, format nalFormat) error {
	const runBytes = 12 // a run's first chunk, its samples in each chunk, and their description
	offsets, width := table.find("stco").body, int64(4)
	if offsets == nil {
		offsets, width = table.find("co64").body, 8
	}
	chunks, runs := number(offsets, 4, 4), table.find("stsc").body
	runsLeft, sizes := number(runs, 4, 4), sizesOf(table)
	if int64(len(offsets)) < 8+chunks*width || chunks > 0 && (runsLeft == 0 || sizes.left == 0) {
		return errDamaged
	} else if chunks > chunksMax-int64(len(p.spans)) {
		return errLarge
	}
	runs = from(runs, 8)
	for chunk, samples := int64(0), int64(0); chunk < chunks; chunk++ {
		for ; runsLeft > 0 && len(runs) >= runBytes && number(runs, 0, 4) <= chunk+1; runsLeft-- {
			samples, runs = number(runs, 4, 4), runs[runBytes:]
		}
		if start, n := number(offsets, 8+chunk*width, width), sizes.take(samples); n != 0 {
			p.spans = append(p.spans, span{start: start, end: start + n, format: format})
		}
	}
	return nil
}

// sampleSizes reads the sizes of a track's samples in their order.
type sampleSizes struct {
	left int64  // samples
	list []byte // of sizes, if packetBytes is 0
	// Otherwise each packet has the same number of bytes and of samples.
	packetBytes, packetSamples int64
}

func sizesOf(table box) sampleSizes {
	sizes := table.find("stsz").body
	s := sampleSizes{number(sizes, 8, 4), from(sizes, 12), number(sizes, 4, 4), 1}
	if s.packetBytes == 0 {
		s.left = min(s.left, int64(len(s.list)/4))
	}
	if s.packetBytes != 1 {
		return s
	}
	// QuickTime gives the samples of sound the size 1. The description has the true size.
	for sound := range table.find("stsd").children(8) {
		switch version, channels := number(sound.body, 8, 2), number(sound.body, 16, 2); {
		case among("ulaw alaw", string(sound.name)):
			s.packetBytes = channels
		case version == 0:
			s.packetBytes = channels * number(sound.body, 18, 2) / 8
		case version == 1:
			s.packetSamples, s.packetBytes = number(sound.body, 28, 4), number(sound.body, 36, 4)
		}
	}
	s.packetSamples, s.packetBytes = max(s.packetSamples, 1), max(s.packetBytes, 1)
	return s
}

// take returns the bytes of the next samples.
func (s *sampleSizes) take(samples int64) (n int64) {
	samples = min(samples, s.left)
	if s.left -= samples; s.packetBytes > 0 {
		return samples / s.packetSamples * s.packetBytes
	}
	for range samples {
		n, s.list = n+number(s.list, 0, 4), s.list[4:]
	}
	return n
}
