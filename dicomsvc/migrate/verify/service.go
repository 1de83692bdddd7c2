// Package verify examines the source of a migration: before it, with an inventory, and after it,
// with a report that compares the source with the ring.
//
// Both ask the source itself and trust no counter of the job. They keep nothing, and run as long as
// their caller waits. They hold the list of studies on a catalog.Tape.
package verify

import (
	"context"
	"io"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/peer"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

// A Signer signs statements as this node, and checks those of the ring's nodes.
type Signer interface {
	State(label string, body []byte) (link.Statement, error)
	Check(label string, s link.Statement, at time.Time) (link.Peer, error)
}

// Config is what a Service needs.
type Config struct {
	// Identities lets a report compare the links between patients. It may be nil.
	Identities *identity.Service
	Guard      *access.Guard
	Catalog    *catalog.Catalog
	Backlog    *backlog.Queue
	Ring       *cluster.View
	Source     *retrieve.Source
	// Open returns another archive that acts for p.
	Open   func(ctx context.Context, p catalog.Principal, title string) (peer.Archive, error)
	Signer Signer
	// Node is this node's name. Issuer is the ring's default Issuer of Patient ID.
	Node, Issuer string
	Now          func() time.Time
	Rand         io.Reader
}

// A Service makes inventories and reports. It is safe for concurrent use.
type Service struct {
	cfg    Config
	ledger *ledger.Ledger
}

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg, ledger: ledger.New(cfg.Catalog, nil)} }

// Progress tells how far an inventory or a report is. Total is 0 while it is unknown.
type Progress struct {
	// Phase is "listing" or "comparing", which count studies, or "sampling", which counts instances.
	Phase string `json:"phase"`
	Done  int    `json:"done"`
	Total int    `json:"total"`
}

// throttled returns a function that passes on each new phase, and otherwise few messages.
func (s *Service) throttled(tell func(Progress)) func(Progress) {
	var phase string
	var told time.Time
	return func(p Progress) {
		if now := s.cfg.Now(); tell != nil && (p.Phase != phase || now.Sub(told) >= progressEvery) {
			phase, told = p.Phase, now
			tell(p)
		}
	}
}

// studyKeys returns a query for all studies.
func studyKeys() *dicom.Dataset {
	keys := new(dicom.Dataset)
	for _, tag := range []dicom.Tag{
		dicom.StudyDate, dicom.AccessionNumber, dicom.ModalitiesInStudy, dicom.PatientName, dicom.PatientID,
		dicom.IssuerOfPatientID, dicom.PatientBirthDate, dicom.StudyInstanceUID, dicom.NumberOfStudyRelatedInstances,
	} {
		keys.SetStrings(tag)
	}
	return keys
}

// A listed is a study of the source.
type listed struct {
	uid, date, accession string
	patient              catalog.PatientKey
}

// listedOf copies the values, so that the answer can be freed. issuer applies if it names none.
func listedOf(answer *dicom.Dataset, issuer string) listed {
	text := func(tag dicom.Tag) string { return strings.Clone(answer.String(tag)) }
	if own := text(dicom.IssuerOfPatientID); own != "" {
		issuer = own
	}
	return listed{
		uid: text(dicom.StudyInstanceUID), date: text(dicom.StudyDate), accession: text(dicom.AccessionNumber),
		patient: catalog.PatientKey{ID: text(dicom.PatientID), Issuer: issuer},
	}
}

// fields returns the study as a row of a tape.
func (l listed) fields() []string {
	return []string{l.uid, l.date, l.accession, l.patient.ID, l.patient.Issuer}
}

// listedIn reads the start of a row of a tape, and returns the other fields too.
func listedIn(row []string) (_ listed, rest []string) {
	return listed{row[0], row[1], row[2], catalog.PatientKey{ID: row[3], Issuer: row[4]}}, row[5:]
}
