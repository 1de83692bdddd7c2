package admin

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"

	"osteon/node/auth"
	"osteon/node/keys"
)

// keyClient holds the calls about keys and HTTP tokens.
type keyClient struct{ conn }

// KeyTable returns the key table in plaintext: encrypt it before it rests anywhere. The caller closes it.
func (a keyClient) KeyTable(ctx context.Context) (io.ReadCloser, error) {
	response, err := a.open(ctx, "GET", "/v1/keys", nil)
	if err != nil {
		return nil, err
	}
	return response.Body, nil
}

// CheckKeyTable compares a key table, in plaintext, with the packs that there are. Errors: ErrUsage for what is no table of this ring.
func (a keyClient) CheckKeyTable(ctx context.Context, table io.Reader) (c keys.KeyTableCheck, err error) {
	response, err := a.send(ctx, "POST", "/v1/keys/verify", table)
	if err != nil {
		return c, err
	}
	defer response.Body.Close()
	return c, json.NewDecoder(response.Body).Decode(&c)
}

// CheckRootKey tells whether a copy of the node's root.key still opens its keys. Errors: ErrUsage for what is no such copy.
func (a keyClient) CheckRootKey(ctx context.Context, copied io.Reader) (c keys.RootKeyCheck, err error) {
	response, err := a.send(ctx, http.MethodPost, "/v1/keys/root", copied)
	if err != nil {
		return c, err
	}
	defer response.Body.Close()
	return c, json.NewDecoder(response.Body).Decode(&c)
}

// Escrow returns who can open the key tables that the nodes keep.
func (a keyClient) Escrow(ctx context.Context) (e keys.Escrow, err error) {
	return e, a.call(ctx, "GET", "/v1/keys/escrow", nil, &e)
}

// SetEscrow has every node keep a key table for recipients; none ends it. Errors: ErrUsage, ErrRing.
func (a keyClient) SetEscrow(ctx context.Context, recipients []string) (e keys.Escrow, err error) {
	return e, a.call(ctx, "PUT", "/v1/keys/escrow", keys.Escrow{Recipients: recipients}, &e)
}

// BeginKeyEpoch has the ring begin to destroy the keys by which old copies could be read. Errors: ErrRing, and one while that goes on already.
func (a keyClient) BeginKeyEpoch(ctx context.Context) error {
	var none struct{}
	return a.call(ctx, "POST", "/v1/keys/epoch", nil, &none)
}

// Certificate returns the certificate of an erasure as things are now; uid may name a study to look for. Errors: ErrNotFound.
func (a keyClient) Certificate(ctx context.Context, id, uid string) (s keys.SignedCertificate, err error) {
	return s, a.call(ctx, "GET", "/v1/requests/"+url.PathEscape(id)+"/certificate?uid="+url.QueryEscape(uid), nil, &s)
}

// VerifyCertificate returns what a node of the ring has certified. Errors: ErrUsage for anything else.
func (a keyClient) VerifyCertificate(ctx context.Context, s keys.SignedCertificate) (c keys.ErasureCertificate, err error) {
	return c, a.call(ctx, "POST", "/v1/certificate/verify", s, &c)
}

// HTTPTokens lists the HTTP tokens of the ring.
func (a keyClient) HTTPTokens(ctx context.Context) (list []HTTPToken, err error) {
	return list, a.call(ctx, "GET", "/v1/http-tokens", nil, &list)
}

// CreateHTTPToken issues an HTTP token. Errors: ErrUsage, ErrRing.
func (a keyClient) CreateHTTPToken(ctx context.Context, req HTTPTokenRequest) (t NewHTTPToken, err error) {
	return t, a.call(ctx, "POST", "/v1/http-tokens", req, &t)
}

// BeginEmergency lets the caller, a clinician, see beyond the limits of the role for an hour.
func (a keyClient) BeginEmergency(ctx context.Context, reason string) (e auth.Emergency, err error) {
	return e, a.call(ctx, "POST", "/v1/emergency", EmergencyRequest{Reason: reason}, &e)
}

// RevokeHTTPToken ends the use of an HTTP token at once. Errors: ErrNotFound, ErrRing.
func (a keyClient) RevokeHTTPToken(ctx context.Context, name string) error {
	var none struct{}
	return a.call(ctx, "DELETE", "/v1/http-tokens/"+url.PathEscape(name), nil, &none)
}
