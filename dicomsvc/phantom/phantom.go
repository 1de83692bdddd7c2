// Package phantom generates the DICOM studies of `osteon demo`. Every image is computed from a
// geometric model, and every patient is fictional. The images look like anatomy, but they are not
// fit for diagnosis, teaching or measurement.
//
// The package reads no clock, file or global random source. An object has the same UIDs and the
// same bytes each time that it is written.
package phantom

import (
	"fmt"
	"io"
)

// An Object is one DICOM instance. Its pixels are computed only when it is written.
type Object struct {
	// Name is a relative, slash-separated file name that is unique among all objects.
	Name  string
	build func() attributes
}

// Write writes the object as a DICOM Part 10 file in Explicit VR Little Endian.
func (o Object) Write(w io.Writer) error {
	if err := o.build().write(w); err != nil {
		return fmt.Errorf("write phantom %s: %w", o.Name, err)
	}
	return nil
}

// Objects lists the instances of five studies:
//
//   - a head CT of 112 slices that shows a haemorrhage, with a structured report;
//   - an earlier, normal head CT of the same patient;
//   - a brain MR with an axial T2 and a sagittal T1 series;
//   - a chest radiograph;
//   - a cardiac ultrasound loop.
//
// The last two come from different hospitals. Their patients are different people with the same
// Patient ID, and only Issuer of Patient ID tells them apart.
func Objects() []Object {
	north := hospital{"North Test Hospital", "NORTH"}
	south := hospital{"South Test Hospital", "SOUTH"}
	alice := patient{north, "100001", "TEST^ALICE", "19580412", "F"}
	bruno := patient{north, "100002", "TEST^BRUNO", "19810923", "M"}
	carla := patient{north, "100003", "TEST^CARLA", "19720130", "F"}
	david := patient{south, "100003", "SAMPLE^DAVID", "19661105", "M"}

	ct := study{alice, "head-ct", "N250314", "20250314", "091500", "CT head without contrast"}
	prior := study{alice, "head-ct-earlier", "N230602", "20230602", "143000", "CT head without contrast"}
	mr := study{bruno, "brain-mr", "N250311", "20250311", "110500", "MR brain"}
	chest := study{carla, "chest-radiograph", "N250312", "20250312", "082000", "Chest radiograph PA"}
	echo := study{david, "heart-ultrasound", "S250313", "20250313", "154500", "Echocardiogram"}

	objects := ctSeries(ct, newHead(1, true), 112, 1.5)
	objects = append(objects, report(ct, 63)) // that slice passes through the haemorrhage
	objects = append(objects, ctSeries(prior, newHead(1, false), 33, 5)...)
	objects = append(objects, mrSeries(mr, newHead(2, false))...)
	return append(objects, radiograph(chest), ultrasound(echo))
}

type hospital struct{ name, issuer string }

type patient struct {
	hospital             hospital
	id, name, birth, sex string
}

type study struct {
	patient                            patient
	folder                             string // also the seed of the study's UIDs and noise
	accession, date, time, description string
}

type series struct {
	study                        study
	number                       int
	class, modality, description string
}

// object names the instance with the given number. The build function adds the attributes that
// are particular to its SOP class.
func (s series) object(number int, build func(a attributes)) Object {
	return Object{
		Name: fmt.Sprintf("%s/%d-%03d.dcm", s.study.folder, s.number, number),
		build: func() attributes {
			a := s.common(number)
			build(a)
			return a
		},
	}
}
