// Package handover lets a copied study keep what its source knows about it. Any archive lists the study's
// patient. Another ring also tells its holds, rejections, links and arrival times, in a Dossier.
//
// A ring asks for the Dossier with a private key in a C-FIND at the level STUDY, and only at a peer that runs
// Osteon. Its creator in a C-GET or C-MOVE makes the source name the character set that it has assumed.
//
//	(0009,0010) LO  OSTEON HANDOVER
//	(0009,1001) UT  empty in the request; the Dossier as JSON in the answer
package handover

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

const (
	version = 1

	dossierTag dicom.Tag = 0x00091001
)

// WholeRing stands for a Study Instance UID, and asks about the studies that the source lists to nobody.
const WholeRing = "2.25.191147412569828771770245159889088008107.2"

// A Dossier is what a ring knows about a study, apart from its objects.
type Dossier struct {
	Version int `json:"version"`
	// First and Last are the arrivals of the first and of the latest version.
	First time.Time `json:"first,omitzero"`
	Last  time.Time `json:"last,omitzero"`
	Holds []Hold    `json:"holds,omitempty"`
	// Rejected has the SOP Instance UIDs for each rejection code.
	Rejected map[string][]string `json:"rejected,omitempty"`
	// Links are the other identities of the patient.
	Links []Link `json:"links,omitempty"`
	// Former are the IDs that were merged into the patient.
	Former []Link `json:"former,omitempty"`
	// InQuestion is set if the source doubts the study's patient.
	InQuestion bool `json:"in_question,omitempty"`
	// Lacks names the services that the caller needs at the source to get everything: links or quality.
	Lacks []string `json:"lacks,omitempty"`
	// Hidden counts the wholly rejected studies that the caller cannot list. It answers WholeRing.
	Hidden int `json:"hidden,omitempty"`
	// HiddenHeld counts those of them that have a legal hold.
	HiddenHeld int `json:"hidden_held,omitempty"`
	// HiddenStudies are their UIDs. A long list takes several answers.
	HiddenStudies []string `json:"hidden_studies,omitempty"`
}

// A Hold is a legal hold. Its reason stays at the source, because any device can ask.
type Hold struct {
	ID [16]byte  `json:"id"`
	At time.Time `json:"at"`
}

// A Link is another identity. At is the time of the decision, or zero for a former ID.
type Link struct {
	ID     string    `json:"id"`
	Issuer string    `json:"issuer,omitempty"`
	At     time.Time `json:"at,omitzero"`
}

// IsAsked reports whether an identifier asks for the Dossier.
func IsAsked(keys *dicom.Dataset) bool { return remote.IsMarked(keys) && keys.Get(dossierTag) != nil }

// Into writes the Dossier into an answer. It uses only ASCII, so the answer's character set does not matter.
func (d Dossier) Into(answer *dicom.Dataset) error {
	d.Version = version
	text, err := json.Marshal(d)
	var plain []byte
	for _, r := range string(text) {
		if r < 0x7f {
			plain = append(plain, byte(r))
		} else if r <= 0xffff {
			plain = fmt.Appendf(plain, `\u%04x`, r)
		} else {
			plain = fmt.Appendf(plain, `\u%04x\u%04x`, 0xd800+(r-0x10000)>>10, 0xdc00+(r-0x10000)&0x3ff)
		}
	}
	remote.Mark(answer)
	answer.Set(dicom.Element{Tag: dossierTag, VR: dicom.UT, Value: append(plain, " "[:len(plain)%2]...)})
	return err
}

// read returns nil if an answer has no Dossier.
func read(answer *dicom.Dataset) (*Dossier, error) {
	el := answer.Get(dossierTag)
	if el == nil || el.IsEmpty() || !remote.IsMarked(answer) {
		return nil, nil
	}
	d := new(Dossier)
	if err := json.Unmarshal(el.Value, d); err != nil || d.Version != version {
		return nil, fmt.Errorf("%w: the other ring describes the study in a form that this release cannot read; upgrade this ring", status.ErrUnsupported)
	}
	for code := range d.Rejected {
		if catalog.ReasonOf(code) == 0 {
			return nil, fmt.Errorf("%w: the other ring has an unknown reason for a rejection; upgrade this ring", status.ErrUnsupported)
		}
	}
	return d, nil
}

// Ask returns the Dossier of a study, or of WholeRing. It returns nil if the peer is no ring, runs an older
// release, or does not list the study.
func Ask(ctx context.Context, conn *remote.Conn, study string) (d *Dossier, _ error) {
	client, err := conn.Client(ctx)
	if err != nil || !remote.IsRing(client) {
		return nil, err
	}
	keys := dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, study)
	keys.Set(dicom.Element{Tag: dossierTag, VR: dicom.UT}) // conn adds its creator
	for answer, err := range conn.Find(ctx, keys) {
		var part *Dossier
		if err == nil && answer != nil {
			part, err = read(answer)
		}
		switch {
		case err != nil:
			return nil, err
		case d == nil:
			d = part
		case part != nil:
			d.HiddenStudies = append(d.HiddenStudies, part.HiddenStudies...)
		}
	}
	return d, nil
}
