package node

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
)

// CheckRootKey tells whether a copy of the node's root.key still opens its keys. Errors: ErrUsage for what is no such copy.
func (a *Admin) CheckRootKey(ctx context.Context, copied io.Reader) (c RootKeyCheck, err error) {
	response, err := a.send(ctx, http.MethodPost, "/v1/keys/root", copied)
	if err != nil {
		return c, err
	}
	defer response.Body.Close()
	return c, json.NewDecoder(response.Body).Decode(&c)
}
