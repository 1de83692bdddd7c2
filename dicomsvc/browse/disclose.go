package browse

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/refusal"
	"osteon/raft/catalog"
)

// disclose completes the studies that the caller is about to get, and names them in the call. In a
// large archive each study waits for the disk, so several readers share the page.
func (s *search) disclose(ctx context.Context, c *access.Call, studies []Study) error {
	var readers errgroup.Group
	for _, share := range dealByPatient(studies) {
		readers.Go(func() (err error) {
			defer func() { // the server recovers only on the goroutine of the request
				if recover() != nil {
					err = fmt.Errorf("a bug in Osteon stopped this page; report it with this trace: %s", refusal.Stack())
				}
			}()
			return s.complete(ctx, s.query.Cautions(c.Who, access.Query), share)
		})
	}
	if err := readers.Wait(); err != nil {
		return err
	}
	for i := range studies {
		c.Show(ctx, studies[i].UID, catalog.PatientKey{Issuer: studies[i].Issuer, ID: studies[i].PatientID})
	}
	c.Instances = len(studies)
	return nil
}

// dealByPatient splits studies into up to readersMax shares. A patient's studies stay together,
// because a reader compares them only once.
func dealByPatient(studies []Study) (shares [][]*Study) {
	shareOf := map[string]int{}
	for i := range studies {
		n, known := shareOf[studies[i].PatientID]
		if !known {
			n = len(shareOf) % readersMax
			shareOf[studies[i].PatientID] = n
		}
		if n == len(shares) {
			shares = append(shares, nil)
		}
		shares[n] = append(shares[n], &studies[i])
	}
	return shares
}

func (s *search) complete(ctx context.Context, cautions *query.Cautions, studies []*Study) error {
	for _, study := range studies {
		if err := mark(ctx, cautions, study); err != nil {
			return err
		}
		if err := s.source.addDetails(ctx, study); err != nil {
			return err
		}
	}
	return nil
}

// Mark sets the cautions and Unavailable in studies.
func Mark(ctx context.Context, cautions *query.Cautions, studies []Study) error {
	for i := range studies {
		if err := mark(ctx, cautions, &studies[i]); err != nil {
			return err
		}
	}
	return nil
}

func mark(ctx context.Context, cautions *query.Cautions, study *Study) error {
	c, err := cautions.Of(ctx, study.UID, "")
	if err != nil {
		return err
	}
	study.Doubted, study.Mixed, study.Resent, study.Missing = c.Doubted, c.Mixed, c.Resent, c.Missing
	study.Placeholder = catalog.PlaceholderID(study.PatientID)
	study.Unavailable, err = cautions.Unavailable(ctx, study.UID)
	return err
}
