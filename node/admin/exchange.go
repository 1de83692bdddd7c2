package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/commitment"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/peer/webclient"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/typed"
)

// FindRequest asks what another archive has.
type FindRequest struct {
	// Keys have to match: KEYWORD=VALUE as in a C-FIND, several values joined by a backslash.
	Keys []string `json:"keys"`
	// Patients asks whose the studies are, too.
	Patients bool `json:"patients"`
}

// RemoteStudy is a study as another archive lists it; what that does not tell is empty.
type RemoteStudy struct {
	Study       string   `json:"study"`
	Date        string   `json:"date"`
	Modalities  []string `json:"modalities"`
	Accession   string   `json:"accession"`
	Series      int      `json:"series"`
	Instances   int      `json:"instances"`
	PatientID   string   `json:"patient_id,omitempty"`
	PatientName string   `json:"patient_name,omitempty"`
	// Here is how many instances this ring has of it.
	Here int `json:"here"`
}

// FetchRequest asks for a study of another archive.
type FetchRequest struct {
	Study string `json:"study"`
	// By is get or move; empty: whatever the other archive takes.
	By string `json:"by,omitempty"`
}

// exchangeAPI finds and fetches studies at other archives, and lists what waits to be sent to them.
type exchangeAPI struct {
	web        *webclient.Pool
	member     *member.Member
	registry   *auth.Registry
	query      *query.Service
	backlog    *backlog.Queue
	fetcher    *exchange.Fetcher
	deliverer  *exchange.Deliverer
	commitment *commitment.Service
	identities *identity.Service
	importer   *importer.Service
	moves      *importer.Moves
	issuer     string
	now        func() time.Time
	log        *slog.Logger
}

func (h *exchangeAPI) find(c call, req FindRequest) ([]RemoteStudy, error) {
	list := []RemoteStudy{}
	err := h.findAt(c, req, func(s RemoteStudy) { list = append(list, s) })
	return list, err
}

func (h *exchangeAPI) findAt(c call, req FindRequest, each func(RemoteStudy)) error {
	keys := new(dicom.Dataset)
	for _, tag := range []dicom.Tag{dicom.StudyInstanceUID, dicom.StudyDate, dicom.ModalitiesInStudy, dicom.AccessionNumber, dicom.NumberOfStudyRelatedSeries, dicom.NumberOfStudyRelatedInstances} {
		keys.SetStrings(tag)
	}
	if req.Patients {
		keys.SetStrings(dicom.PatientID)
		keys.SetStrings(dicom.PatientName)
	}
	for _, text := range req.Keys {
		tag, values, err := typed.Key(text)
		if err != nil {
			return fmt.Errorf("%w: %w", config.ErrUsage, err)
		}
		keys.SetStrings(tag, values...)
	}
	source, err := h.session(c)
	if err != nil {
		return err
	}
	defer source.Close(c.ctx)
	ae, _ := h.registry.AE(c.path("title"))
	for found, err := range findWithIssuer(c.ctx, source, keys, ae.Issuer) {
		if err != nil {
			return err
		}
		study, err := h.remoteStudy(c.ctx, found)
		if err != nil {
			return err
		}
		if !req.Patients {
			study.PatientID, study.PatientName = "", ""
		}
		each(study)
	}
	return nil
}

// studiesLine is one line of the answer that lists the studies of another archive. The last line has
// End or Error, so a client can tell a complete answer from one that was broken off.
type studiesLine struct {
	Study    *RemoteStudy `json:"study,omitempty"`
	End      bool         `json:"end,omitempty"`
	Unproven []remote.Gap `json:"unproven,omitempty"`
	Error    string       `json:"error,omitempty"`
}

// streamStudies answers with a line of JSON for each study.
func (h *exchangeAPI) streamStudies(out lines[studiesLine], c call, req FindRequest) error {
	out.Header().Set("Content-Type", "application/x-ndjson")
	err := h.findAt(c, req, func(s RemoteStudy) { out.send(studiesLine{Study: &s}) })
	var unproven *exchange.UnprovenError
	switch {
	case err == nil:
		out.send(studiesLine{End: true})
	case errors.As(err, &unproven):
		out.send(studiesLine{End: true, Unproven: unproven.Gaps})
	case out.started:
		out.send(studiesLine{Error: errorText(err)})
	default:
		return err
	}
	return nil
}

func (h *exchangeAPI) remoteStudy(ctx context.Context, found *dicom.Dataset) (RemoteStudy, error) {
	s := RemoteStudy{
		Study: found.String(dicom.StudyInstanceUID), Date: found.String(dicom.StudyDate), Modalities: found.Strings(dicom.ModalitiesInStudy),
		Accession: found.String(dicom.AccessionNumber), PatientID: found.String(dicom.PatientID), PatientName: found.String(dicom.PatientName),
	}
	s.Series, _ = found.Int(dicom.NumberOfStudyRelatedSeries)
	s.Instances, _ = found.Int(dicom.NumberOfStudyRelatedInstances)
	known, err := h.backlog.Study(ctx, backlog.AboutStudy(s.Study))
	if errors.Is(err, status.ErrNotFound) {
		return s, nil
	}
	if err == nil {
		s.Here = known.Instances
	}
	return s, err
}

// fetchLine is one line of the answer to a fetch: how far it is; the last is its end, or why there is none.
type fetchLine struct {
	exchange.Fetched
	Error string `json:"error,omitempty"`
}

// fetch answers with a line of JSON now and then, so that whoever waits sees that it goes on.
func (h *exchangeAPI) fetch(out lines[fetchLine], c call, req FetchRequest) error {
	by, known := map[string]string{"": "", "get": exchange.FetchByGet, "move": exchange.FetchByMove}[req.By]
	if !known {
		return fmt.Errorf("%w: by %.20q: want get or move", config.ErrUsage, req.By)
	}
	if uid, err := parse.UID(req.Study); err == nil { // Fetch refuses any other
		req.Study = uid
	}
	told := h.now()
	title := c.path("title")
	source, err := h.session(c)
	if err != nil {
		return err
	}
	defer source.Close(c.ctx)
	result, err := source.Fetch(c.ctx, exchange.FetchRequest{StudyInstanceUID: req.Study, By: by, Issuer: h.issuer}, nil, func(f exchange.Fetched) {
		if now := h.now(); now.Sub(told) >= fetchTold {
			told = now
			out.send(fetchLine{Fetched: f})
			out.flush()
		}
	})
	switch {
	case err == nil:
		h.log.Info("study fetched", "ae", title, "by", result.By, "listed", result.Listed, "received", result.Received, "failed", len(result.Failed), "unproven", result.Unproven != "")
		out.send(fetchLine{Fetched: result})
	case out.started:
		out.send(fetchLine{result, errorText(err)})
	default:
		return err
	}
	return nil
}
