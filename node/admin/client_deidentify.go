package admin

import (
	"context"
	"io"
	"net/url"
	"strconv"
	"strings"

	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/route"
)

const profilesPath = "/v1/deidentify/profiles"

// Download returns a study as an archive, which the caller closes. It breaks off with an error if it
// cannot be read. A part has export.MissingText, and shows in Verdict. Errors: ErrNotFound, ErrUsage.
func (a studyClient) Download(ctx context.Context, r export.Request) (io.ReadCloser, error) {
	route, query := "/files?", url.Values{"format": {string(r.Format)}}
	if r.WithIssuer {
		query.Set("with_issuer", "")
	}
	if r.Content != "" {
		query.Set("content", string(r.Content))
	}
	plainTar := r.Format == export.Files && !r.WithIssuer && r.Content == ""
	switch {
	case r.Profile != "":
		route, query["profile"] = "/deidentified?", []string{r.Profile}
	case plainTar && r.Original: // older nodes have this route too
		return a.ExportOriginal(ctx, r.Study)
	case plainTar:
		return a.Export(ctx, r.Study)
	case r.Original:
		query.Set("original", "")
	}
	response, err := a.open(ctx, "GET", "/v1/studies/"+url.PathEscape(r.Study)+route+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	return response.Body, nil
}

// Disc returns the disc of a patient, or of some studies, as a tar, like Download. Errors: ErrNotFound, ErrUsage, ErrOlderNode.
func (a studyClient) Disc(ctx context.Context, patient string, r export.DiscRequest) (io.ReadCloser, error) {
	query := url.Values{"id": {patient}, "studies": {strings.Join(r.Studies, ",")}, "content": {string(r.Content)}, "language": {r.Language}}
	response, err := a.open(ctx, "GET", "/v1/disc?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	return response.Body, nil
}

// Revision says what Download would hold now. Errors: ErrUsage, ErrOlderNode.
func (a studyClient) Revision(ctx context.Context, r export.Request) (rev export.Revision, err error) {
	query := url.Values{"profile": {r.Profile}, "content": {string(r.Content)}}
	if r.Original {
		query.Set("original", "")
	}
	return rev, a.call(ctx, "GET", "/v1/studies/"+url.PathEscape(r.Study)+"/revision?"+query.Encode(), nil, &rev)
}

// ExportPosition returns where the node's change feed is. Errors: ErrOlderNode.
func (a studyClient) ExportPosition(ctx context.Context) (at export.Position, err error) {
	return at, a.call(ctx, "GET", "/v1/export/position", nil, &at)
}

// ExportList returns a page of the studies whose UIDs follow after, or none at the end. It says which
// have changed since a number of the change feed. The profile may be empty. Errors: ErrNotFound.
func (a studyClient) ExportList(ctx context.Context, profile, after string, since uint64) (list []export.Listed, err error) {
	query := url.Values{"profile": {profile}, pageTokenParameter: {after}, "since": {strconv.FormatUint(since, 10)}}
	return list, a.call(ctx, "GET", "/v1/export/studies?"+query.Encode(), nil, &list)
}

// PreviewBatch says what a send, a share or a download would let leave. Errors: ErrNotFound, ErrUsage, ErrOlderNode.
func (a studyClient) PreviewBatch(ctx context.Context, q route.BatchRequest) (p route.BatchPreview, err error) {
	return p, a.call(ctx, "POST", "/v1/dry-run/batches", q, &p)
}

// Pseudonym returns what a study and its patient are called under a profile. Errors: ErrNotFound.
func (a studyClient) Pseudonym(ctx context.Context, uid, profile string) (p export.Pseudonym, err error) {
	return p, a.call(ctx, "GET", "/v1/studies/"+url.PathEscape(uid)+"/pseudonym?profile="+url.QueryEscape(profile), nil, &p)
}

// Profiles lists the de-identification profiles.
func (a studyClient) Profiles(ctx context.Context) (list []deid.Profile, err error) {
	return list, a.call(ctx, "GET", profilesPath, nil, &list)
}

// Profile returns a de-identification profile. Errors: ErrNotFound.
func (a studyClient) Profile(ctx context.Context, name string) (p deid.Profile, err error) {
	return p, a.call(ctx, "GET", profilesPath+"/"+url.PathEscape(name), nil, &p)
}

// AddProfile adds a de-identification profile and returns it as stored. Errors: ErrUsage, ErrRing.
func (a studyClient) AddProfile(ctx context.Context, add deid.Profile) (p deid.Profile, err error) {
	return p, a.call(ctx, "POST", profilesPath, add, &p)
}

// ReplaceProfile replaces the profile with the same name. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a studyClient) ReplaceProfile(ctx context.Context, with deid.Profile) (p deid.Profile, err error) {
	return p, a.call(ctx, "PUT", profilesPath+"/"+url.PathEscape(with.Name), with, &p)
}

// RemoveProfile removes a de-identification profile. Errors: ErrNotFound, ErrRing.
func (a studyClient) RemoveProfile(ctx context.Context, name string) error {
	return a.call(ctx, "DELETE", profilesPath+"/"+url.PathEscape(name), nil, &none{})
}
