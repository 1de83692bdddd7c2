package remote

import (
	"bytes"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// This file lets two rings recognize each other in a query or a retrieval.
//
//	(0009,0010) LO  OSTEON HANDOVER  the caller is a ring, and wants patients as they are stored
//	(0009,1002) CS  NONE             in an answer: this ring has no limit on matches

const (
	creatorTag dicom.Tag = 0x00090010
	limitTag   dicom.Tag = 0x00091002
)

const creator = "OSTEON HANDOVER"

// IsRing reports whether the peer of an association runs Osteon.
func IsRing(c *dimse.Client) bool {
	return c.Association().Peer().ImplClassUID == dul.ImplementationClassUID
}

// Mark gives a data set the private creator of rings.
func Mark(d *dicom.Dataset) {
	d.Set(dicom.Element{Tag: creatorTag, VR: dicom.LO, Value: []byte(creator + " ")})
}

// Marked returns an identifier with that creator, if the peer runs Osteon.
func Marked(c *dimse.Client, keys *dicom.Dataset) *dicom.Dataset {
	if IsRing(c) {
		keys = keys.Clone()
		Mark(keys)
	}
	return keys
}

// IsMarked reports whether a data set has that creator.
func IsMarked(d *dicom.Dataset) bool {
	el := d.Get(creatorTag)
	return el != nil && string(bytes.TrimRight(el.Value, " \x00")) == creator
}

// MarkUnlimited says in an answer that only a status can end the matches early.
func MarkUnlimited(answer *dicom.Dataset) {
	Mark(answer)
	answer.Set(dicom.Element{Tag: limitTag, VR: dicom.CS, Value: []byte("NONE")})
}

func isUnlimited(answer *dicom.Dataset) bool { return IsMarked(answer) && answer.Get(limitTag) != nil }
