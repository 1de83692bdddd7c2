package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/internal/queue"
	"osteon/raft/catalog"
)

// AnnounceStudies sends an Instance Availability Notification (PS3.4 Annex R) to the subscribed AEs
// for every study that becomes stable, until ctx ends.
func (r *Runner) AnnounceStudies(ctx context.Context) {
	r.Serve(ctx, &Subscription{Kind: queue.IAN, Events: r.StudyEvents(catalog.ChangeStable), Send: r.notifyAvailable, Feed: Feed{
		Notices: catalog.NoticeIAN, Task: "availability",
		Contexts: []dul.ProposedContext{{
			ID: 1, AbstractSyntax: dimse.InstanceAvailability, TransferSyntaxes: []string{dimse.ExplicitLittleEndian, dimse.ImplicitLittleEndian},
		}},
	}})
}

// notifyAvailable sends the notifications of one study: one for every availabilityMax instances.
func (r *Runner) notifyAvailable(ctx context.Context, client *dimse.Client, ae string, c Event) error {
	n := notification{study: c.Study, retrieve: r.cfg.AETitle}
	part := 0
	var refused error // a part that is refused for good must not keep the later ones back
	send := func() error {
		if n.instances == 0 {
			return nil
		}
		part++
		rsp, err := client.Notify(ctx, dimse.NRequest{
			Field: dimse.NCreateRQ, SOPClass: dimse.InstanceAvailability, Dataset: n.dataset(),
			SOPInstance: dicom.DeriveUID("availability", ae, c.Study, fmt.Sprint(c.Number), fmt.Sprint(part)),
		})
		n.series, n.instances = nil, 0
		if err != nil {
			return err
		}
		if err = Judge(rsp); queue.VerdictOf(err) == queue.Final {
			refused, err = err, nil
		}
		return err
	}
	for l, err := range r.cfg.Catalog.Versions(ctx, c.Study, "") {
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
	if part == 0 && n.instances == 0 {
		return queue.Fail(queue.Gone, errors.New("the study has no instances any more"))
	}
	err := send()
	return cmp.Or(err, refused)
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
		n.series, n.last = append(n.series, dicom.ItemWith(dicom.SeriesInstanceUID, in.SeriesInstanceUID)), in.SeriesInstanceUID
	}
	item := dicom.ItemWith(dicom.ReferencedSOPClassUID, in.SOPClassUID, dicom.ReferencedSOPInstanceUID, in.SOPInstanceUID)
	item.SetStrings(dicom.InstanceAvailability, "ONLINE")
	item.SetStrings(dicom.RetrieveAETitle, n.retrieve)
	dicom.AddItem(n.series[len(n.series)-1], dicom.ReferencedSOPSequence, item)
	n.instances++
}

func (n *notification) dataset() *dicom.Dataset {
	ds := dicom.ItemWith(dicom.StudyInstanceUID, n.study)
	dicom.SetItems(ds, dicom.ReferencedPerformedProcedureStepSequence)
	dicom.SetItems(ds, dicom.ReferencedSeriesSequence, n.series...)
	return ds
}
