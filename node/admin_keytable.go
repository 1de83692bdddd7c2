package node

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
)

func (n *Node) keyRoutes(mux *http.ServeMux) {
	n.escrowRoutes(mux)
	mux.HandleFunc("GET /v1/keys", func(w http.ResponseWriter, r *http.Request) {
		sent := &started{ResponseWriter: w}
		err := n.WriteKeyTable(r.Context(), sent)
		switch {
		case err == nil:
			n.env.Log.Info("key table exported")
			n.noteExport(r.Context())
		case !sent.yes:
			writeAdminError(w, err)
		default:
			n.env.Log.Error("export of the key table broke off", "err", err)
			panic(http.ErrAbortHandler) // a part must not pass for the whole
		}
	})
	mux.HandleFunc("POST /v1/keys/root", answer(func(r *http.Request) (any, error) { return n.checkRootKey(r.Body) }))
	mux.HandleFunc("POST /v1/keys/verify", answer(func(r *http.Request) (any, error) { return n.CheckKeyTable(r.Context(), r.Body) }))
}

// KeyTable returns the key table in plaintext: encrypt it before it rests anywhere. The caller closes it.
func (a *Admin) KeyTable(ctx context.Context) (io.ReadCloser, error) {
	response, err := a.open(ctx, "GET", "/v1/keys", nil)
	if err != nil {
		return nil, err
	}
	return response.Body, nil
}

// CheckKeyTable compares a key table, in plaintext, with the packs that there are. Errors: ErrUsage for what is no table of this ring.
func (a *Admin) CheckKeyTable(ctx context.Context, table io.Reader) (c KeyTableCheck, err error) {
	response, err := a.send(ctx, "POST", "/v1/keys/verify", table)
	if err != nil {
		return c, err
	}
	defer response.Body.Close()
	return c, json.NewDecoder(response.Body).Decode(&c)
}
