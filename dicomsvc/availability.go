package dicomsvc

import (
	"context"
	"fmt"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/raft/catalog"
)

// availabilityLoop tells AEs that want it of every study that has become stable: Instance Availability Notification (PS3.4 Annex R).
func (a *Archive) availabilityLoop(ctx context.Context) {
	a.tellLoop(ctx, &feed{
		notices: NoticeIAN, errand: "availability", page: a.studiesFeed(catalog.ChangeStable, a.notifyAvailable),
		contexts: []dul.ProposedContext{{
			ID: 1, AbstractSyntax: dimse.InstanceAvailability, TransferSyntaxes: []string{dimse.ExplicitLittleEndian, dimse.ImplicitLittleEndian},
		}},
	})
}

// notifyAvailable sends the notifications of one study: one for every availabilityMax instances.
func (a *Archive) notifyAvailable(ctx context.Context, client *dimse.Client, ae string, c ChangeEntry) error {
	n := notification{study: c.StudyInstanceUID, retrieve: a.cfg.AETitle}
	part := 0
	send := func() error {
		if n.instances == 0 {
			return nil
		}
		part++
		rsp, err := client.Notify(ctx, dimse.NRequest{
			Field: dimse.NCreateRQ, SOPClass: dimse.InstanceAvailability, Dataset: n.dataset(),
			SOPInstance: uidFor("availability", ae, c.StudyInstanceUID, fmt.Sprint(c.Number), fmt.Sprint(part)),
		})
		n.series, n.instances = nil, 0
		if err != nil {
			return err
		}
		return a.answered(ae, "an Instance Availability Notification", c.At, rsp)
	}
	for l, err := range a.catalog.Versions(ctx, c.StudyInstanceUID, "") {
		if err != nil {
			return err
		}
		if !l.Served {
			continue
		}
		n.add(l.Instance)
		if n.instances == availabilityMax {
			if err := send(); err != nil {
				return err
			}
		}
	}
	return send()
}

// notification collects what one N-CREATE says (PS3.4 Table R.3.2-1).
type notification struct {
	study, retrieve string
	series          []*dicom.Dataset
	last            string // the series added last
	instances       int
}

func (n *notification) add(in catalog.Instance) {
	if len(n.series) == 0 || n.last != in.SeriesInstanceUID {
		n.series, n.last = append(n.series, itemWith(dicom.SeriesInstanceUID, in.SeriesInstanceUID)), in.SeriesInstanceUID
	}
	item := reference(&in)
	item.SetStrings(dicom.InstanceAvailability, "ONLINE")
	item.SetStrings(dicom.RetrieveAETitle, n.retrieve)
	addItem(n.series[len(n.series)-1], dicom.ReferencedSOPSequence, item)
	n.instances++
}

func (n *notification) dataset() *dicom.Dataset {
	ds := itemWith(dicom.StudyInstanceUID, n.study)
	setItems(ds, dicom.ReferencedPerformedProcedureStepSequence)
	setItems(ds, dicom.ReferencedSeriesSequence, n.series...)
	return ds
}
