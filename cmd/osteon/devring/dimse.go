package devring

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

const demoAET = "OSTEON_DEMO"

// dial opens an association with a node of the ring.
func dial(ctx context.Context, n *devNode, contexts []dul.ProposedContext, roles []dul.Role) (*dimse.Client, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", n.DIMSE)
	if err != nil {
		return nil, err
	}
	return dimse.Dial(ctx, conn, dimse.ClientConfig{Association: dul.RequestorConfig{
		CallingAE: demoAET, CalledAE: n.AET, Contexts: contexts, Roles: roles,
	}})
}

// ContextsOf proposes one context for each class and syntax of the samples.
func ContextsOf(samples []Sample) (contexts []dul.ProposedContext, roles []dul.Role) {
	type pair struct{ class, syntax string }
	seen, classes := map[pair]bool{}, map[string]bool{}
	for _, s := range samples {
		if p := (pair{s.Class, s.Syntax}); !seen[p] {
			seen[p] = true
			contexts = append(contexts, dul.ProposedContext{
				ID: byte(2*len(contexts) + 1), AbstractSyntax: s.Class, TransferSyntaxes: []string{s.Syntax},
			})
		}
		if !classes[s.Class] {
			classes[s.Class] = true
			roles = append(roles, dul.Role{SOPClass: s.Class, SCU: false, SCP: true})
		}
	}
	return contexts, roles
}

// storeSamples sends samples to a node over one association. It calls done for each sample, with
// the node's reason if the node refused it.
func storeSamples(ctx context.Context, n *devNode, samples []Sample, done func(s Sample, refusal string)) error {
	contexts, _ := ContextsOf(samples)
	client, err := dial(ctx, n, contexts, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	for _, s := range samples {
		refusal, err := storeSample(ctx, client, s)
		if err != nil {
			return fmt.Errorf("%s: %w", term.Quote(s.Path), err)
		}
		done(s, refusal)
	}
	return client.Release(ctx)
}

func storeSample(ctx context.Context, client *dimse.Client, s Sample) (refusal string, err error) {
	f, err := os.Open(s.Path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if _, err := f.Seek(s.Offset, io.SeekStart); err != nil {
		return "", err
	}
	response, err := client.Store(ctx, dimse.StoreArgs{SOPClass: s.Class, SOPInstance: s.Instance, Syntax: s.Syntax, Data: f})
	switch {
	case errors.Is(err, dul.ErrContext):
		return fmt.Sprintf("SOP class %s is not accepted in transfer syntax %s", s.Class, s.Syntax), nil
	case err == nil && !dimse.IsSuccess(response.Status):
		return fmt.Sprintf("status %04XH %s", response.Status, response.ErrorComment), nil
	}
	return "", err
}

func findStudy(ctx context.Context, n *devNode, uid string) error {
	client, err := dial(ctx, n, []dul.ProposedContext{{
		ID: 1, AbstractSyntax: dimse.StudyRootFind, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian},
	}}, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	id := new(dicom.Dataset)
	id.SetStrings(dicom.QueryRetrieveLevel, "STUDY")
	id.SetStrings(dicom.StudyInstanceUID, uid)
	found := 0
	for _, err := range client.Find(ctx, dimse.QueryArgs{SOPClass: dimse.StudyRootFind, Identifier: id}) {
		if err != nil {
			return err
		}
		found++
	}
	if found != 1 {
		return fmt.Errorf("found %d studies under one Study Instance UID", found)
	}
	return client.Release(ctx)
}

// getStudy retrieves a study and compares every instance with what was sent; it returns the bytes.
func getStudy(ctx context.Context, n *devNode, uid string, samples []Sample) (total int64, err error) {
	contexts, roles := ContextsOf(samples)
	contexts = append(contexts, dul.ProposedContext{
		ID: byte(2*len(contexts) + 1), AbstractSyntax: dimse.StudyRootGet, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian},
	})
	client, err := dial(ctx, n, contexts, roles)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	want := map[string]Sample{}
	for _, s := range samples {
		want[s.Instance] = s
	}
	id := new(dicom.Dataset)
	id.SetStrings(dicom.QueryRetrieveLevel, "STUDY")
	id.SetStrings(dicom.StudyInstanceUID, uid)
	var differ error
	response, err := client.Get(ctx, dimse.QueryArgs{SOPClass: dimse.StudyRootGet, Identifier: id},
		func(_ context.Context, sub *dimse.StoreRequest) dimse.StoreResponse {
			hash := sha256.New()
			size, err := io.Copy(hash, sub.Data)
			if err != nil {
				return dimse.StoreResponse{Status: dimse.StatusOutOfResources}
			}
			total += size
			s, ok := want[sub.SOPInstance]
			switch {
			case !ok:
				differ = errors.New("an instance was returned twice, or was never sent")
			case sub.Syntax != s.Syntax:
				differ = fmt.Errorf("%s came in transfer syntax %s, not %s", term.Quote(s.Path), sub.Syntax, s.Syntax)
			case [sha256.Size]byte(hash.Sum(nil)) != s.Digest:
				differ = fmt.Errorf("%s was returned with different bytes (%d)", term.Quote(s.Path), size)
			}
			delete(want, sub.SOPInstance)
			return dimse.StoreResponse{Status: dimse.StatusSuccess}
		}, nil)
	switch {
	case err != nil:
		return total, err
	case differ != nil:
		return total, differ
	case !dimse.IsSuccess(response.Status) || len(want) > 0: // a study that was open at a lost site ends as a part
		return total, fmt.Errorf("C-GET ended with %04XH %s, %d instances missing", response.Status, response.ErrorComment, len(want))
	}
	return total, client.Release(ctx)
}
