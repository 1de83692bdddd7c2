package workflow

import (
	"cmp"
	"context"
	"time"

	"osteon/dicomsvc/dicom"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// lateOrdersEvery is how often the open entries are searched for new ones.
const lateOrdersEvery = time.Minute

// lateOrders finishes the orders that came after their images, as after an emergency.
type lateOrders struct {
	Arrivals
	looked time.Time
	seen   uint64 // the number of the catalog's work at the last look
}

// follow compares the open entries that have changed since the last look with the studies that they name.
func (l *lateOrders) follow(ctx context.Context) error {
	cfg := &l.Service.cfg
	now := cfg.Now()
	number, err := cfg.Catalog.WorkNumber()
	if err != nil || number == l.seen || now.Sub(l.looked).Abs() < lateOrdersEvery || !cfg.Ring.Records().Indexed(catalog.WorkScheduled) {
		return err
	}
	l.looked = now
	var entries []*dicom.Dataset
	open := rec.Selection{Prefixes: []string{byClass + classOpen}, Low: now.Add(-orderedLateMax).Format("20060102"), High: l.Service.today()}
	for row, err := range worklistTable.Select(ctx, cfg.Ring.Records(), open) {
		if err != nil {
			return err
		} else if row.Base > l.seen {
			entries = withEntry(entries, row.Body)
		}
	}
	for _, entry := range entries {
		studies, err := l.studiesOf(ctx, entry)
		for i := 0; i < len(studies) && err == nil; i++ {
			err = l.finishOrders(ctx, studies[i])
		}
		if err != nil {
			return err
		}
	}
	l.seen = number
	return nil
}

// studiesOf returns the studies that have an entry's UID or accession number. An order for a later day than
// the study's, or for a study that has finished an order before, asks for a repetition.
func (l *lateOrders) studiesOf(ctx context.Context, entry *dicom.Dataset) (studies []string, _ error) {
	cfg := &l.Service.cfg
	for _, tag := range []dicom.Tag{dicom.StudyInstanceUID, dicom.AccessionNumber} {
		if entry.String(tag) == "" {
			continue
		}
		q := &catalog.Query{Level: catalog.LevelStudy, Limit: numberedMax, Keys: []catalog.Key{{Tag: tag, VR: dicom.VROf(tag), Values: []string{entry.String(tag)}}}}
		for m, err := range cfg.Catalog.Search(ctx, cfg.Ring.AsSystem(), q) {
			if err != nil {
				return nil, err
			}
			marks, err1 := imagedTable.NamingStudy(ctx, cfg.Ring.Records(), m.StudyInstanceUID)
			study, err2 := cfg.Catalog.Study(ctx, m.StudyInstanceUID)
			if err := cmp.Or(err1, err2); err != nil {
				return nil, err
			}
			day := cmp.Or(plainDate(string(catalog.TextIn(study.StudyAttributes, dicom.StudyDate))), study.First.Format("20060102"))
			if len(marks) == 0 && startOf(entry) <= day {
				studies = append(studies, m.StudyInstanceUID)
			}
		}
	}
	return studies, nil
}
