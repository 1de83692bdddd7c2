//go:build full && long && linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"mime"
	"mime/multipart"
	"net/http"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/verdict"
)

// viewer looks up a patient, and opens one of her studies. Some are still in the old archive.
func (s *soak) viewer(rng *rand.Rand) {
	old, isListed := s.patients.oldStudies(), map[*testNode]bool{}
	for s.pause(time.Second) {
		study, kind := s.patients.pick(&s.patients.readable), "view"
		n := s.nodes[rng.IntN(len(s.nodes))]
		if rng.IntN(20) == 0 {
			if isListed[n] = isListed[n] || s.hasListedOldArchive(n); isListed[n] {
				study, kind = old[rng.IntN(len(old))], "view of an old study"
			}
		}
		isNew := rng.IntN(3) == 0
		if isNew {
			study, kind = s.patients.underWay(), "view of a new study"
		}
		if study == nil {
			continue
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(s.ctx, 2*soakPatience)
		var err error
		if !isNew { // lists need not have it yet
			err = s.listStudies(ctx, n, study, false)
		}
		excused := s.history.isDown(n, began) // an island answers queries (P7)
		if err == nil {
			err = s.readStudy(ctx, n, study, false)
			excused = s.history.isolates(n, began) || study.old && s.history.troubles(n, began) // the node may have to store it
		}
		cancel()
		s.judge(kind, n, began, excused || s.history.explains(n, study, began, err) || study.old && s.history.lacksOldArchive(began), err)
	}
}

// hasListedOldArchive reports whether the migration's status at a node shows "last listed". The guide
// tells the admin to wait for that before viewers use the ring. An island cannot have a later list.
func (s *soak) hasListedOldArchive(n *testNode) bool {
	ctx, cancel := context.WithTimeout(s.ctx, soakPatience)
	defer cancel()
	list, err := n.admin().Migrations(ctx)
	return err == nil && len(list) == 1 && !list[0].Listed.IsZero()
}

func (s *soak) readStudy(ctx context.Context, n *testNode, study *soakStudy, final bool) error {
	reading := study.reading(final)
	response, err := s.ask(ctx, n, "/studies/"+study.uid(), `multipart/related; type="application/dicom"; transfer-syntax=*`)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, parameters, err := mime.ParseMediaType(response.Header.Get("Content-Type"))
	isPart := response.StatusCode == http.StatusPartialContent
	if err != nil || response.StatusCode != http.StatusOK && !isPart {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 300))
		err = fmt.Errorf("WADO-RS of study %d: %s %q %q", study.number, response.Status, response.Header.Get("Warning"), text)
		if verdict.OfHeader(response.Header).InDoubt {
			return errors.Join(errPart, err)
		} else if response.StatusCode == http.StatusNotFound && !study.old {
			return errors.Join(errHarm, err)
		}
		return err
	}
	for parts := multipart.NewReader(response.Body, parameters["boundary"]); ; {
		part, err := parts.NextPart()
		if err == io.EOF && isPart {
			return fmt.Errorf("%w: WADO-RS of study %d: %q", errPart, study.number, response.Header.Values("Warning"))
		} else if err == io.EOF { // a transfer that breaks off gives a wrapped one
			return reading.complete()
		}
		if err != nil {
			return fmt.Errorf("WADO-RS of study %d: %w", study.number, err)
		}
		_, _, rest, err := dicom.ReadPart10(part)
		var data bytes.Buffer
		if err == nil {
			_, err = data.ReadFrom(rest)
		}
		if err == nil {
			err = reading.take(data.Bytes())
		}
		if err != nil {
			return err
		}
	}
}

func (s *soak) ask(ctx context.Context, n *testNode, path, accept string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTP+"/dicom-web"+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header = http.Header{"Accept": {accept}, "Authorization": {"Bearer " + s.token}}
	return n.web.Do(request)
}

// A soakMatch is a study in an answer of QIDO-RS.
type soakMatch map[string]struct{ Value []any }

func (m soakMatch) text(tag string) string {
	if len(m[tag].Value) == 0 {
		return ""
	}
	if name, ok := m[tag].Value[0].(map[string]any); ok {
		return fmt.Sprint(name["Alphabetic"])
	}
	return fmt.Sprint(m[tag].Value[0])
}

func (s *soak) search(ctx context.Context, n *testNode, query string) (matches []soakMatch, isStale bool, err error) {
	response, err := s.ask(ctx, n, "/studies?"+query, "application/dicom+json")
	if err != nil {
		return nil, false, err
	}
	defer response.Body.Close()
	isStale = verdict.OfHeader(response.Header).Behind > 0
	switch response.StatusCode {
	case http.StatusNoContent:
		return nil, isStale, nil
	case http.StatusOK:
		err = json.NewDecoder(response.Body).Decode(&matches)
		return matches, isStale, err
	}
	return nil, isStale, fmt.Errorf("QIDO-RS: %s", response.Status)
}

var errUnlisted, errStaleList = errors.New("not listed"), errors.New("not listed by a node that says that it is stale")

// listStudies searches by the ID of a study's patient. It wants the study, and no stranger's.
func (s *soak) listStudies(ctx context.Context, n *testNode, wanted *soakStudy, final bool) error {
	id, issuer := wanted.sentID, wanted.person.issuer
	if wanted.emergency {
		id = wanted.person.id
	}
	matches, isStale, err := s.search(ctx, n, "PatientID="+id+"&IssuerOfPatientID="+issuer)
	if err != nil {
		return err
	}
	isMerged := final && wanted.merged.Load() && !wanted.person.mixedUp.Load()
	found := wanted.emergency && !isMerged // its merge may still wait
	for _, m := range matches {
		study := s.patients.study(m.text("0020000D"))
		if study == nil || study.person.issuer != issuer || study.person.id != id && study.sentID != id {
			return fmt.Errorf("%w: wrong patient: a search for %s of %s finds %s", errHarm, id, issuer, m.text("0020000D"))
		}
		if err := study.checkPatient(m.text("00100020"), m.text("00100010"), m.text("00100030"), final); err != nil {
			return err
		}
		found = found || study == wanted
	}
	if !found && isStale {
		return fmt.Errorf("%w: study %d", errStaleList, wanted.number)
	} else if !found {
		return fmt.Errorf("%w: a search for %s of %s lacks study %d", errUnlisted, id, issuer, wanted.number)
	}
	return nil
}
