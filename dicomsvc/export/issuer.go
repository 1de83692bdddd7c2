package export

import (
	"context"
	"errors"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
)

// checkIssuer refuses a request for the issuer that cannot be met, before any byte is written.
func (j *job) checkIssuer(ctx context.Context, r Request) error {
	if r.Original || r.Profile != "" {
		return project.Invalid(errors.New("the issuer cannot be written into originals or de-identified files; ask for one or the other"))
	}
	doubted, _, err := j.Query.Questioned(ctx, r.Study)
	if err != nil {
		return err
	}
	for in, err := range verdict.Aside(j.Query.Instances(access.Undisclosed(ctx), j.by, query.Selection{StudyInstanceUIDs: []string{r.Study}})) {
		if err != nil {
			return err
		}
		if doubted || in.Whose().Stray {
			return project.Invalid(errors.New("an object of the study may be another patient's; answer the question in osteon qc list, or export without the issuer"))
		}
	}
	return nil
}
