package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"time"

	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/workflow"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// aeClient holds the calls about AEs, other archives and worklists.
type aeClient struct{ conn }

// AEs lists the AEs that the node knows.
func (a aeClient) AEs(ctx context.Context) (list []ListedAE, err error) {
	return list, a.call(ctx, "GET", "/v1/ae", nil, &list)
}

// AE returns the record of a title. Errors: ErrNotFound.
func (a aeClient) AE(ctx context.Context, title string) (ae ListedAE, err error) {
	return ae, a.call(ctx, "GET", "/v1/ae/"+url.PathEscape(title), nil, &ae)
}

// AddAE registers an AE with the ring and returns it as recorded. Errors: ErrUsage with every fault, ErrRing.
func (a aeClient) AddAE(ctx context.Context, add AEAdd) (ae ListedAE, err error) {
	return ae, a.call(ctx, "POST", "/v1/ae", add, &ae)
}

// ChangeAE changes some settings of an AE, and returns it as recorded. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a aeClient) ChangeAE(ctx context.Context, title string, change AEChange) (ae ListedAE, err error) {
	return ae, a.call(ctx, "POST", "/v1/ae/"+url.PathEscape(title), change, &ae)
}

// RemoveAE takes an AE out of the registry. Errors: ErrNotFound, ErrUsage for one of the configuration, ErrRing.
func (a aeClient) RemoveAE(ctx context.Context, title string) error {
	var none struct{}
	return a.call(ctx, "DELETE", "/v1/ae/"+url.PathEscape(title), nil, &none)
}

// AELog returns what the nodes of the ring refused within since, of one title if given; zero values mean everything.
func (a aeClient) AELog(ctx context.Context, since time.Duration, title string) (l AELog, err error) {
	q := url.Values{}
	if since > 0 {
		q.Set("since", since.String())
	}
	if title != "" {
		q.Set("ae", title)
	}
	return l, a.call(ctx, "GET", "/v1/ae-log?"+q.Encode(), nil, &l)
}

// TestAE makes the node call a registered AE with C-ECHO.
func (a aeClient) TestAE(ctx context.Context, title string) (t AETest, err error) {
	return t, a.call(ctx, "POST", "/v1/ae/"+url.PathEscape(title)+"/test", nil, &t)
}

// CAs lists the CAs of the ring.
func (a aeClient) CAs(ctx context.Context) (list []CA, err error) {
	return list, a.call(ctx, "GET", "/v1/cas", nil, &list)
}

// AddCA records a CA. Errors: ErrUsage, ErrRing.
func (a aeClient) AddCA(ctx context.Context, add CAAdd) (ca CA, err error) {
	return ca, a.call(ctx, "POST", "/v1/cas", add, &ca)
}

// RemoveCA takes a CA out of the registry. Errors: ErrNotFound, ErrUsage while an AE names it, ErrRing.
func (a aeClient) RemoveCA(ctx context.Context, name string) error {
	var none struct{}
	return a.call(ctx, "DELETE", "/v1/cas/"+url.PathEscape(name), nil, &none)
}

// FindAt lists the studies that match at another archive. Errors: ErrUsage, ErrNotFound for an AE without an address.
// A list that may be incomplete is an error too: StudiesAt returns such a list.
func (a aeClient) FindAt(ctx context.Context, title string, req FindRequest) (list []RemoteStudy, err error) {
	return list, a.call(ctx, "POST", "/v1/ae/"+url.PathEscape(title)+"/find", req, &list)
}

// StudiesAt lists the studies that match at another archive. The list is complete if there is neither
// an error nor a gap. Errors: as FindAt.
func (a aeClient) StudiesAt(ctx context.Context, title string, req FindRequest) (list []RemoteStudy, gaps []remote.Gap, err error) {
	response, err := a.open(ctx, "POST", "/v1/ae/"+url.PathEscape(title)+"/studies", req)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	for lines := json.NewDecoder(response.Body); ; {
		var line studiesLine
		switch err := lines.Decode(&line); {
		case err != nil:
			return list, nil, fmt.Errorf("read the node's answer: %w", err)
		case line.Error != "":
			return list, nil, errors.New(line.Error)
		case line.End:
			return list, line.Unproven, nil
		case line.Study != nil:
			list = append(list, *line.Study)
		}
	}
}

// Fetch has the node bring what is missing of a study from another archive; progress is told how far it is. What could not be had of a study is in the result.
func (a aeClient) Fetch(ctx context.Context, title string, req FetchRequest, progress func(exchange.Fetched)) (result exchange.Fetched, err error) {
	response, err := a.open(ctx, "POST", "/v1/ae/"+url.PathEscape(title)+"/fetch", req)
	if err != nil {
		return result, err
	}
	defer response.Body.Close()
	for lines := json.NewDecoder(response.Body); ; {
		var line fetchLine
		switch err := lines.Decode(&line); {
		case errors.Is(err, io.EOF):
			return result, nil
		case err != nil:
			return result, fmt.Errorf("read the node's answer: %w", err)
		case line.Error != "":
			return line.Fetched, errors.New(line.Error)
		}
		result = line.Fetched
		progress(result)
	}
}

// Owed lists the studies that AEs are still to be sent, or to take charge of.
func (a aeClient) Owed(ctx context.Context) (list []OwedStudy, err error) {
	return list, a.call(ctx, "GET", "/v1/owed", nil, &list)
}

// Commitments lists the Storage Commitment requests that have not been answered, the oldest first.
func (a aeClient) Commitments(ctx context.Context) (list []CommitmentLine, err error) {
	return list, a.call(ctx, "GET", "/v1/commitments", nil, &list)
}

// Worklist lists up to limit entries of the Modality Worklist that are to be done; of one date or range of dates, if given
// (YYYYMMDD, YYYYMMDD-YYYYMMDD); with all, those that are done besides.
func (a aeClient) Worklist(ctx context.Context, limit int, date string, all bool) (list []WorklistLine, err error) {
	q := url.Values{"limit": {strconv.Itoa(limit)}}
	if date != "" {
		q.Set("date", date)
	}
	if all {
		q.Set("all", "1")
	}
	return list, a.call(ctx, "GET", "/v1/worklist?"+q.Encode(), nil, &list)
}

// AddWork adds an entry to the Modality Worklist, or takes the place of the one for the same step: a DICOM file, DICOM JSON or
// Native DICOM XML. Errors: ErrUsage, ErrRing.
func (a aeClient) AddWork(ctx context.Context, file []byte) (line WorklistLine, err error) {
	if len(file) > workFileBytesMax {
		return line, fmt.Errorf("%w: the entry has %d bytes; the limit is 6 MiB as a file, and %d bytes as a data set", config.ErrUsage, len(file), catalog.MaxWorkBytes)
	}
	return line, a.call(ctx, "POST", "/v1/worklist", file, &line)
}

// RemoveWork takes an entry off the Modality Worklist. Errors: ErrNotFound, ErrRing.
func (a aeClient) RemoveWork(ctx context.Context, study, step string) error {
	var none struct{}
	return a.call(ctx, "DELETE", "/v1/worklist/"+url.PathEscape(study)+"/"+url.PathEscape(step), nil, &none)
}

// PerformedSteps lists the up to limit Modality Performed Procedure Steps that began last.
func (a aeClient) PerformedSteps(ctx context.Context, limit int) (list []PerformedLine, err error) {
	return list, a.call(ctx, "GET", "/v1/mpps?limit="+strconv.Itoa(limit), nil, &list)
}

// PerformedStep returns a Modality Performed Procedure Step as DICOM JSON. Errors: ErrNotFound.
func (a aeClient) PerformedStep(ctx context.Context, uid string) (set json.RawMessage, err error) {
	return set, a.call(ctx, "GET", "/v1/mpps/"+url.PathEscape(uid), nil, &set)
}

// WorklistSources lists the systems whose worklists are fetched regularly.
func (a aeClient) WorklistSources(ctx context.Context) (list []WorklistSource, err error) {
	return list, a.call(ctx, "GET", "/v1/worklist-sources", nil, &list)
}

// FetchWorklist has the node take over the worklist of a registered AE.
func (a aeClient) FetchWorklist(ctx context.Context, title string, req WorklistFetch) (r workflow.FetchedWorklist, err error) {
	return r, a.call(ctx, "POST", "/v1/ae/"+url.PathEscape(title)+"/worklist", req, &r)
}
