package dicomsvc

import (
	"crypto/sha256"
	"fmt"

	"osteon/raft/catalog"
)

// Instance is a served version of an instance, as found by Instances.
type Instance struct {
	SOPInstanceUID, SOPClassUID, StudyInstanceUID, SeriesInstanceUID string
	TransferSyntaxUID                                                string
	// Size is the length of the data set as received, PixelOffset where its pixel data begin.
	Size, PixelOffset int64
	Frames            int
	Digest            [32]byte

	located    catalog.Located
	correction *Correction // nil: it leaves as it was received
	shownIn    string      // study, also where the original is asked for
}

// newShown returns an instance as it is served, or as it was received.
func (a *Archive) newShown(s catalog.Shown, original bool) *Instance {
	in := newInstance(s.Located)
	in.shownIn = s.StudyInstanceUID
	if s.Amendment != nil && !original {
		in.SOPInstanceUID, in.StudyInstanceUID = s.SOPInstanceUID, s.StudyInstanceUID
		in.correction = &Correction{Change: s.Amendment, Study: s.StudyInstanceUID, Instance: s.SOPInstanceUID, ReceivedIn: s.Instance.StudyInstanceUID, Charset: a.charsetOf(&s.Located.Instance)}
	}
	return in
}

func newInstance(l catalog.Located) *Instance {
	in := l.Instance
	return &Instance{
		SOPInstanceUID: in.SOPInstanceUID, SOPClassUID: in.SOPClassUID,
		StudyInstanceUID: in.StudyInstanceUID, SeriesInstanceUID: in.SeriesInstanceUID,
		TransferSyntaxUID: in.TransferSyntaxUID,
		Size:              in.Size, PixelOffset: in.PixelOffset, Frames: int(in.Frames), Digest: in.Digest,
		located: l,
	}
}

// Revision names what an instance leaves as: its digest, or with corrections another value. The same at every node.
func (in *Instance) Revision() [sha256.Size]byte {
	if in.correction == nil {
		return in.Digest
	}
	c := in.correction.Change
	h := sha256.New()
	h.Write(in.Digest[:])
	fmt.Fprintf(h, "%q %q %t %t %q %q %q %q %q %q %d", in.correction.Study, in.correction.Instance, c.NewPatient, c.NewStudy, c.PatientKey.Issuer,
		c.PatientKey.ID, c.PatientAttributes, c.StudyAttributes, c.SeriesAttributes, c.Moved, c.At.UnixNano())
	return [sha256.Size]byte(h.Sum(nil))
}

// AsReceived returns the instance without its corrections. Object.Section reads the same bytes of
// both, but opening this one does not encode a corrected header first.
func AsReceived(in *Instance) *Instance {
	if in.correction == nil {
		return in
	}
	received := *in
	received.correction = nil
	return &received
}

// charsetOf returns the character set that the sender of an instance is registered with; "" when there is none.
func (a *Archive) charsetOf(in *catalog.Instance) string {
	if in.CallingAE == "" {
		return ""
	}
	ae, _ := a.AE(in.CallingAE)
	return ae.CharacterSet
}
