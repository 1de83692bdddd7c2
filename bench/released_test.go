package bench

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"testing"
)

// releasedDigests begin the SHA-256 of instance 3 of seed 7, with at most 100 rows and 2 frames.
// The code of each release computed them. Archives hold these bytes, so never change a value.
var releasedDigests = map[string]struct{ of33c290f, of5f0cbb5 string }{
	"tiny": {"a85a68c6da708550", "956b72d3341400e2"},
	"ct":   {"c4f41cb3b21874c9", "d9f5ddb48db044c4"},
	"mr":   {"a6a715ebe30df65d", "54f4a2a3121c3157"},
	"cr":   {"6e008208569d65db", "750c100a0fd5ff5d"},
	"dx":   {"3cecac7fcf175294", "f7e58c9d7c7b4b42"},
	"us":   {"a5cbc9ec2e51a391", "411421772203991a"},
}

func TestVerifyKnowsTheDataOfEveryRelease(t *testing.T) {
	for name, digests := range releasedDigests {
		p := Profiles[name]
		p.Rows, p.Frames = min(p.Rows, 100), min(p.Frames, 2)
		source := NewSource(p, 7)
		t.Run(name+"/33c290f", func(t *testing.T) {
			checkVerify(t, source, source.legacy(), digests.of33c290f)
		})
		t.Run(name+"/5f0cbb5", func(t *testing.T) { checkVerify(t, source, source, digests.of5f0cbb5) })
	}
}

// checkVerify wants the reader to accept the writer's instance 3, and to refuse damaged copies.
func checkVerify(t *testing.T, reader, writer *Source, digest string) {
	var stored, other bytes.Buffer
	writer.Instance(3).WriteTo(&stored)
	writer.Instance(4).WriteTo(&other)
	if sum := sha256.Sum256(stored.Bytes()); fmt.Sprintf("%x", sum[:8]) != digest {
		t.Fatalf("the generator gives %x, but the release gave %s", sum[:8], digest)
	}
	in, p := reader.Instance(3), reader.Profile
	take := func(copies ...[]byte) error {
		r := &received{source: reader, verify: true, unit: unit{first: 3, count: 2}}
		for _, data := range copies {
			r.take(in.SOPInstanceUID, bytes.NewReader(data))
		}
		return r.err
	}
	view := func(frame []byte) error {
		_, err := checkFrame(in, &http.Response{
			Header: http.Header{"Content-Type": {"multipart/related; boundary=end"}},
			Body:   io.NopCloser(bytes.NewReader(fmt.Appendf(nil, "--end\r\n\r\n%s\r\n--end--\r\n", frame))),
		})
		return err
	}
	frame := func(data []byte) []byte { return data[len(in.head):][:int(p.PixelBytes())/p.Frames] }
	flip := func(data []byte, at int) []byte {
		data = bytes.Clone(data)
		data[at] ^= 1
		return data
	}
	good := stored.Bytes()
	if err := take(good); err != nil {
		t.Errorf("intact instance: %v", err)
	}
	if err := view(frame(good)); err != nil {
		t.Errorf("intact frame: %v", err)
	}
	for damage, err := range map[string]error{
		"a changed header":    take(flip(good, 10)),
		"a changed pixel":     take(flip(good, len(good)-1)),
		"a short instance":    take(good[:len(good)-2]),
		"another instance":    take(other.Bytes()),
		"a repeated instance": take(good, good),
		"a changed frame":     view(flip(frame(good), 5)),
		"an empty frame":      view(nil),
		"another frame":       view(frame(other.Bytes())),
	} {
		if err == nil {
			t.Errorf("%s passed", damage)
		}
	}
}
