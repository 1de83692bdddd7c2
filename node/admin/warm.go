package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/typed"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

// warmUnknown is the code of a node's answer when it knows no such study.
const warmUnknown = link.CodeOwn

// WarmRequest asks for hot copies of a study, or of all studies of a patient, at a site.
type WarmRequest struct {
	Study string `json:"study,omitempty"`
	// Patient is written ID or ID^^^ISSUER.
	Patient string       `json:"patient,omitempty"`
	Site    place.SiteID `json:"site"`
}

// WarmStudy is a study at the node that keeps it.
type WarmStudy struct {
	Study string `json:"study"`
	Node  string `json:"node"`
	// Here tells that all of it is there; else it is on its way.
	Here bool `json:"here"`
}

// warm has one node of a site, for each study always the same while it is up, keep hot copies. It does not wait for them. Errors: ErrNotFound, ErrUsage,
// ErrRing when no node of the site is up, and those of the node.
func (h *studyAPI) warm(c call, req WarmRequest) ([]WarmStudy, error) {
	studies, err := h.studiesToWarm(c, req)
	if err != nil {
		return nil, err
	}
	if req.Site, err = typed.Site(h.member.Topology().Placed(), req.Site); err != nil {
		return nil, err
	}
	if req.Site == "" {
		req.Site = h.member.Self().Site
	}
	known, names := false, map[place.NodeID]string{}
	var up []place.NodeID
	for _, m := range h.member.Topology().Placed() {
		known = known || m.Site == req.Site
		if m.Site == req.Site && m.Live && m.Data {
			up, names[m.ID] = append(up, m.ID), m.Name
		}
	}
	switch {
	case !known:
		return nil, fmt.Errorf("%w: no node of the ring is at site %.80q; osteon node list names the sites", config.ErrNotFound, req.Site)
	case len(up) == 0:
		return nil, fmt.Errorf("%w: no node of site %s is up", config.ErrRing, req.Site)
	}
	all := []WarmStudy{}
	for _, study := range studies {
		at := place.Rendezvous([]byte(study), up)[0]
		s, err := h.warmAt(c.ctx, at, study)
		if err != nil {
			return all, fmt.Errorf("study %s at node %s: %w", study, names[at], err)
		}
		s.Node = names[at]
		all = append(all, s)
	}
	return all, nil
}

func (h *studyAPI) studiesToWarm(c call, req WarmRequest) (studies []string, err error) {
	switch {
	case (req.Study == "") == (req.Patient == ""):
		return nil, fmt.Errorf("%w: want a study or a patient", config.ErrUsage)
	case req.Study != "":
		uid := typedUID(req.Study)
		return []string{uid}, requireStudy(c, h.query.Reach(c.by, access.Retrieve), uid)
	}
	key, err := onePatient(c, h.query, req.Patient)
	if err != nil {
		return nil, err
	}
	q := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{key.ID}}}}
	for m, err := range verdict.Into(c.verdict, h.query.Search(c.ctx, c.by, q)) {
		if err != nil {
			return nil, err
		}
		if m.PatientKey == key && !m.Absent {
			studies = append(studies, m.StudyInstanceUID)
		}
	}
	if len(studies) == 0 {
		return nil, fmt.Errorf("%w: the patient has no study", config.ErrNotFound)
	}
	return studies, nil
}

// warmAt asks a node, this one or another.
func (h *studyAPI) warmAt(ctx context.Context, at place.NodeID, study string) (s WarmStudy, err error) {
	var answer []byte
	if at == h.member.Self().Node {
		answer, err = h.answerWarm(ctx, at, member.Request{Warm: study})
	} else {
		var request []byte
		if request, err = json.Marshal(member.Request{Warm: study}); err == nil {
			answer, err = h.member.Link().Call(ctx, at, link.KindAdmin, request)
		}
	}
	var refused *link.RemoteError
	if errors.As(err, &refused) && refused.Code == warmUnknown {
		return s, fmt.Errorf("%w: there is no such study", config.ErrNotFound)
	}
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal(answer, &s)
}

// answerWarm serves the node that an admin asked, which may be this one.
func (h *studyAPI) answerWarm(ctx context.Context, _ place.NodeID, req member.Request) ([]byte, error) {
	here, err := h.warmer.Warm(ctx, req.Warm)
	if errors.Is(err, status.ErrNotFound) {
		return nil, member.Refuse(warmUnknown, "there is no such study")
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(WarmStudy{Study: req.Warm, Here: here})
}
