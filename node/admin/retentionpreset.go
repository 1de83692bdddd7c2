package admin

import (
	"context"

	"osteon/dicomsvc/curate"
)

func (h *removalAPI) presets(call) ([]curate.RetentionPreset, error) {
	return curate.RetentionPresets(), nil
}

// RetentionPresets lists the presets of retention rules that the node's release has.
func (c *Client) RetentionPresets(ctx context.Context) (list []curate.RetentionPreset, err error) {
	err = c.ringClient.call(ctx, "GET", "/v1/retention-presets", nil, &list)
	return list, err
}
