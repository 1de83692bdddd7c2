package admin

import (
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/share"
	"osteon/dicomsvc/status"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// optionalSteps are the steps of the console's checklist that an admin may put aside.
var optionalSteps = []string{"copy", "ris", "sign-in", "links"}

// checklistAPI serves the ring settings that the console's checklist changes.
type checklistAPI struct {
	member *member.Member
	shares *shareAPI
	// configuredURL is the setting share.url.
	configuredURL string
}

// linkAddress describes the address with which this node's new links begin.
type linkAddress struct {
	// URL is empty if the node serves no links.
	URL string `json:"url"`
	// SetIn is "file" for the node's share.url, "ring" for the ring's setting, or empty.
	SetIn    string         `json:"set_in,omitempty"`
	Obstacle share.Obstacle `json:"obstacle,omitempty"`
}

type linkAddressRequest struct {
	// URL is empty to remove the ring's setting.
	URL string `json:"url"`
}

type markRequest struct {
	// On is false to take the mark away.
	On bool `json:"on"`
}

func (h *checklistAPI) stepsAside(c call) ([]string, error) {
	h.member.TryCatchUp(c.ctx)
	entries, err := setting.PutAside.All(c.ctx, h.member.Catalog())
	steps := []string{}
	for _, e := range entries {
		steps = append(steps, e.ID)
	}
	return steps, err
}

func (h *checklistAPI) putAside(c call, req markRequest) (none, error) {
	if !slices.Contains(optionalSteps, c.path("step")) {
		return none{}, fmt.Errorf("%w: the optional steps are %s", config.ErrNotFound, strings.Join(optionalSteps, ", "))
	}
	return h.store(c, setting.PutAside.Key(c.path("step")).Put(req.On), fmt.Sprintf("on=%t", req.On))
}

func (h *checklistAPI) linkAddress(c call) (a linkAddress, _ error) {
	h.member.TryCatchUp(c.ctx)
	if h.configuredURL != "" {
		a.SetIn = "file"
	} else if _, err := setting.LinkAddress.Get(h.member.Catalog()); err == nil {
		a.SetIn = "ring"
	}
	if base, err := h.shares.baseOf(c); err == nil {
		a.URL, a.Obstacle = base, h.shares.obstacle(base)
	}
	return a, nil
}

func (h *checklistAPI) setLinkAddress(c call, req linkAddressRequest) (none, error) {
	address := strings.TrimRight(strings.TrimSpace(req.URL), "/")
	if err := config.CheckShareURL(address); err != nil && req.URL != "" {
		return none{}, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return h.store(c, setting.LinkAddress.Put(address), fmt.Sprintf("url=%q", address))
}

// store changes a setting. object describes the new value in the audit log.
func (h *checklistAPI) store(c call, change catalog.PutSetting, object string) (none, error) {
	if c.visit != nil {
		c.visit.addObject(object)
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return none{}, err
	}
	if !h.member.Catalog().Reached(setting.EditionChecklist) {
		return none{}, fmt.Errorf("%w: %w", status.ErrConflict, catalog.ErrEdition)
	}
	return none{}, h.member.Do(c.ctx, c.by, change)
}
