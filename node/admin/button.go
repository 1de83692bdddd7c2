package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/node/config"
	"osteon/node/internal/button"
	"osteon/node/member"
	"osteon/node/people"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// buttonAPI serves the buttons that open a study in another program.
type buttonAPI struct {
	member     *member.Member
	guard      *access.Guard
	query      *query.Service
	people     *people.Service
	publicRoot string
}

type buttonList struct {
	Buttons []button.Button `json:"buttons"`
	// Presets are ready templates. Only answers to admins have them.
	Presets []button.Button `json:"presets,omitempty"`
}

type buttonPress struct {
	Label string `json:"label"`
}

type buttonTarget struct {
	URL string `json:"url"`
}

func (h *buttonAPI) stored() ([]button.Button, error) {
	data, err := setting.StudyButtons.Get(h.member.Catalog())
	if errors.Is(err, catalog.ErrNotFound) {
		return []button.Button{button.Weasis}, nil
	}
	if err != nil {
		return nil, err
	}
	return button.Decode(data)
}

func (h *buttonAPI) list(c call) (list buttonList, err error) {
	if h.guard.Permits(c.by, access.Admin) {
		list.Presets = []button.Button{button.Weasis}
	}
	list.Buttons, err = h.stored()
	return list, err
}

func (h *buttonAPI) replace(c call, req buttonList) (none, error) {
	if req.Buttons == nil {
		return none{}, fmt.Errorf("%w: give the field buttons; an empty list removes all", config.ErrUsage)
	}
	data, err := button.Encode(req.Buttons)
	if err != nil {
		return none{}, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	if !h.member.Catalog().Reached(catalog.EditionRecords) {
		return none{}, fmt.Errorf("%w: %w", status.ErrConflict, catalog.ErrEdition)
	}
	for _, b := range req.Buttons {
		c.visit.addObject(fmt.Sprintf("%q", b.Label))
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return none{}, err
	}
	return none{}, h.member.Do(c.ctx, c.by, setting.StudyButtons.Put(data))
}

func (h *buttonAPI) press(c call, req buttonPress) (to buttonTarget, err error) {
	buttons, err := h.stored()
	if err != nil {
		return to, err
	}
	i := slices.IndexFunc(buttons, func(b button.Button) bool { return b.Label == req.Label })
	if i < 0 {
		return to, fmt.Errorf("%w: no button has this label; list the buttons again", config.ErrNotFound)
	}
	c.visit.addObject(req.Label)
	values, err := h.values(c)
	if err == nil && buttons[i].NeedsToken() {
		values["token"], err = people.NewViewerTokens(h.people).Issue(c.by, c.uid())
	}
	if err != nil {
		return to, err
	}
	if to.URL, err = buttons[i].Expand(values); err != nil {
		return to, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return to, nil
}

// values returns the values of all placeholders but the token, if the caller may see the study.
func (h *buttonAPI) values(c call) (map[string]string, error) {
	root := ""
	if underAPI(c.request) || h.publicRoot != "" { // a call on the socket names no host
		root = dicomweb.Root(c.request, h.publicRoot, "/dicom-web")
	}
	key := catalog.Key{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{c.uid()}}
	q := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{key}}
	for m, err := range verdict.Aside(h.query.Search(access.Undisclosed(c.ctx), c.by, q)) {
		if err != nil {
			return nil, err
		}
		if m.StudyInstanceUID != c.uid() {
			break
		}
		return map[string]string{
			"study": c.uid(), "accession": m.Attributes.String(dicom.AccessionNumber),
			"patient_id": m.PatientKey.ID, "issuer": m.PatientKey.Issuer,
			"user": cmp.Or(c.by.Name, "anonymous"), "dicomweb": root,
		}, nil
	}
	return nil, fmt.Errorf("%w: no study that you may see has this UID", config.ErrNotFound)
}
