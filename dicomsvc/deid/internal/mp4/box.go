package mp4

import (
	"iter"
	"strings"
)

// A box refers to the name and the content of a box in memory. The zero value is a missing box.
type box struct{ name, body []byte }

// needed lists the boxes that stay in each container.
var needed = map[string]string{
	"moov": "mvhd trak",
	"trak": "tkhd edts mdia",
	"edts": "elst",
	"mdia": "mdhd hdlr minf",
	"minf": "vmhd smhd hdlr dinf stbl",
	"dinf": "dref",
	"stbl": "stsd stts ctts cslg stss stps sdtp stsc stsz stco co64 sgpd sbgp",
}

// clean blanks the metadata in a box and below it.
func (b box) clean() {
	switch name := string(b.name); name {
	case "mvhd", "tkhd", "mdhd": // the times of creation and modification
		times, width := from(b.body, 4), 8
		if number(b.body, 0, 1) == 1 {
			width = 16
		}
		clear(times[:min(width, len(times))])
	case "hdlr": // the manufacturer and the name
		clear(from(b.body, 12))
	case "dref": // the paths of files
		for entry := range b.children(8) {
			clear(from(entry.body, 4))
		}
	default:
		if names, isContainer := needed[name]; isContainer {
			b.keepOnly(0, names)
		}
	}
}

// keepOnly cleans the children that have one of the names, and blanks the others.
func (b box) keepOnly(skip int64, names string) {
	for child := range b.children(skip) {
		if among(names, string(child.name)) {
			child.clean()
		} else {
			child.blank()
		}
	}
}

func (b box) blank() {
	copy(b.name, "free")
	clear(b.body)
}

// children yields the boxes that follow the first skip bytes. It blanks a rest that is no box.
func (b box) children(skip int64) iter.Seq[box] {
	return func(yield func(box) bool) {
		rest := from(b.body, skip)
		for len(rest) >= 8 {
			head, length, ok := measure(rest, int64(len(rest)))
			if !ok {
				break
			}
			if !yield(box{rest[4:8], rest[head:length]}) {
				return
			}
			rest = rest[length:]
		}
		clear(rest)
	}
}

func (b box) find(name string) box {
	for child := range b.children(0) {
		if string(child.name) == name {
			return child
		}
	}
	return box{}
}

func among(names, name string) bool { return strings.Contains(" "+names+" ", " "+name+" ") }

// from is b[at:], or empty if b is shorter.
func from(b []byte, at int64) []byte { return b[min(at, int64(len(b))):] }

// number reads a big-endian integer. It returns 0 if b is too short.
func number(b []byte, at, width int64) (n int64) {
	if b = from(b, at); int64(len(b)) >= width {
		for _, digit := range b[:width] {
			n = n<<8 | int64(digit)
		}
	}
	return n
}
