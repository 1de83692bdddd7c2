package commitment

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/notify"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// These jobs have a part for each AE.
const (
	assessJob = "assess commitments"
	reportJob = "report commitments"
)

// commitmentErrand names the errand of reporting to an AE.
func commitmentErrand(ae string) string { return "commitment " + ae }

// Run assesses the open requests that this node owns and reports their results, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	tick := time.NewTicker(commitmentTick)
	defer tick.Stop()
	var reporting sync.WaitGroup
	defer reporting.Wait()
	places := make(chan struct{}, reportersMax)
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-s.commitments.wake:
		}
		if !s.cfg.Ring.Settled() || s.cfg.Ring.Restoring() {
			continue
		}
		open, err := s.openCommitments(ctx)
		if s.cfg.Ring.Jobs().Report(ctx, assessJob, err); err != nil {
			continue
		}
		for ae, ready := range s.decided(ctx, open) {
			if !s.cfg.Tasks.Enter(commitmentErrand(ae)) {
				continue
			}
			reporting.Add(1)
			go func() { // ends with its errand, which has a time limit; the loop waits for it
				defer reporting.Done()
				defer s.cfg.Tasks.Leave(commitmentErrand(ae))
				select {
				case places <- struct{}{}:
					defer func() { <-places }()
				case <-ctx.Done():
					return
				}
				s.report(ctx, ae, ready, open)
			}()
		}
	}
}

// decided assesses what is due of the requests that this node looks after, has studies sealed that stand in the way, and returns
// the requests with a result, by AE, in the order in which they came.
func (s *Service) decided(ctx context.Context, open map[[16]byte]*commitment) map[string][]*commitment {
	ready := map[string][]*commitment{}
	now, sealed := s.cfg.Now(), s.commitments.takeSealed()
	floor := s.Floor()
	var owned []string
	failures := map[string]error{} // by AE
	for id, c := range open {
		if !s.cfg.Ring.Owns(c.AE, c.Node) {
			continue
		}
		owned = append(owned, c.AE)
		if now.Before(s.commitments.heldOf(id).until) {
			continue
		}
		if s.cfg.Tasks.IsRunning(commitmentErrand(c.AE)) { // its requests are in other hands
			continue
		}
		changed := sealed || c.floor != floor
		if c.result == nil && (!now.Before(c.look) || changed && c.refused == 0) { // a result is looked at again when it can be told
			s.lookAt(ctx, c, open)
		}
		failures[c.AE] = cmp.Or(failures[c.AE], c.err)
		if c.result != nil {
			ready[c.AE] = append(ready[c.AE], c)
		}
	}
	jobs := s.cfg.Ring.Jobs()
	for ae, err := range failures {
		jobs.Report(ctx, job.Part(assessJob, ae), err)
	}
	jobs.KeepParts(assessJob, owned)
	jobs.KeepParts(reportJob, owned)
	for _, list := range ready {
		slices.SortFunc(list, func(x, y *commitment) int { return x.At.Compare(y.At) })
	}
	return ready
}

// lookAt assesses a request.
func (s *Service) lookAt(ctx context.Context, c *commitment, open map[[16]byte]*commitment) {
	now := s.cfg.Now()
	c.pause = min(max(2*c.pause, commitmentLookMin), commitmentLookMax)
	c.look, c.err, c.floor = now.Add(c.pause), nil, s.Floor()
	if c.result = duplicate(c, open); c.result != nil {
		return
	}
	found, err := s.assess(ctx, c)
	if err == nil && s.inquire(ctx, c, found) {
		if found, err = s.assess(ctx, c); len(found.doubtful) > 0 {
			c.look = s.cfg.Now().Add(commitmentLookMin) // the inquiry goes on
		}
	}
	if err != nil {
		c.err = err
		return
	}
	if c.result = found.result; found.lacks {
		var uids []string
		for _, ref := range c.Instances {
			if storable(ref.SOPClass) {
				uids = append(uids, ref.SOPInstance)
			}
		}
		s.cfg.Missing.Listed(c.AE, uids)
	}
	for _, study := range found.wait {
		s.commitments.want(study, now.Add(2*commitmentLookMax))
	}
}

// duplicate returns the result of a request whose transaction UID is in use for another, earlier one of the same AE (0131H);
// nil for any other request. The same request sent again is answered again.
func duplicate(c *commitment, open map[[16]byte]*commitment) *dimse.CommitmentResult {
	for _, other := range open {
		if other.AE != c.AE || other.TransactionUID != c.TransactionUID || !other.At.Before(c.At) || slices.Equal(other.Instances, c.Instances) {
			continue
		}
		r := &dimse.CommitmentResult{TransactionUID: c.TransactionUID}
		for _, ref := range c.Instances {
			r.Failed = append(r.Failed, dimse.FailedReference{Reference: ref, Reason: dimse.ReasonDuplicateTransaction})
		}
		return r
	}
	return nil
}

// report runs the errand of telling an AE about its requests, which are among the open ones.
func (s *Service) report(ctx context.Context, ae string, ready []*commitment, open map[[16]byte]*commitment) {
	news := ready[0].seen
	for _, c := range ready {
		if c.seen.After(news) {
			news = c.seen
		}
	}
	err := s.cfg.Tasks.Do(ctx, commitmentErrand(ae), news, func(ctx context.Context, done uint64) (uint64, []catalog.Command, error) {
		told, err := s.reportAll(ctx, ae, ready, open)
		var answered []catalog.Command
		for _, c := range told {
			answered = append(answered, catalog.CommitmentRequest{ID: c.id})
		}
		s.cfg.Meter.Stats().CommitmentsReported.Add(int64(len(told)))
		return done + uint64(len(told)), answered, err
	})
	s.cfg.Ring.Jobs().Report(ctx, job.Part(reportJob, ae), cmp.Or(err, s.cfg.Tasks.Failure(ctx, commitmentErrand(ae))))
}

// reportAll tells an AE the results, each on the association that its request came by if that is still there, the others
// together on one of ours. A result that has waited for the AE is made anew first. It returns the requests that are answered.
func (s *Service) reportAll(ctx context.Context, ae string, ready []*commitment, open map[[16]byte]*commitment) (told []*commitment, err error) {
	var client *dimse.Client
	calling := ""
	defer func() {
		if client != nil {
			client.Close()
		}
	}()
	for _, c := range ready {
		if !s.cfg.Now().Before(c.look) || c.floor != s.Floor() {
			if s.lookAt(ctx, c, open); c.result == nil {
				continue
			}
		}
		if s.reportDirectly(ctx, c) {
			told = append(told, c)
			continue
		}
		if client == nil || calling != c.CalledAE {
			if client != nil {
				client.Release(ctx)
			}
			if client, err = s.callForCommitment(ctx, ae, c.CalledAE); err != nil {
				return told, err
			}
			calling = c.CalledAE
		}
		err := client.ReportCommitment(ctx, c.result)
		var refused *dimse.StatusError
		switch {
		case errors.As(err, &refused):
			if c.refused++; c.refused < commitmentRefusedMax {
				c.result, c.look = nil, s.cfg.Now().Add(notify.Backoff(c.refused))
				continue
			}
			s.cfg.Log.Warn("Storage Commitment report dropped: the AE refused it repeatedly", "ae", ae, "status", refused.Status)
		case err != nil:
			return told, err
		}
		told = append(told, c)
	}
	if client != nil {
		client.Release(ctx) // what was answered is answered, however this ends
	}
	return told, nil
}

// reportDirectly reports on the association that a request came by, once; false when that is gone or was not fit for it.
func (s *Service) reportDirectly(ctx context.Context, c *commitment) bool {
	h := s.commitments.heldOf(c.id)
	if h.report == nil {
		return false
	}
	s.commitments.release(c.id)
	ctx, cancel := context.WithTimeout(ctx, directReportMax)
	defer cancel()
	return h.report(ctx, c.result) == nil
}

// callForCommitment opens an association on which this side is the SCP.
func (s *Service) callForCommitment(ctx context.Context, ae, calling string) (*dimse.Client, error) {
	if s.cfg.Call == nil {
		return nil, errors.New("this node cannot open outgoing associations")
	}
	client, err := s.cfg.Call(ctx, notify.Call{
		Title: ae, Calling: calling, Commitment: true,
		Contexts: []dul.ProposedContext{dimse.CommitmentContext(1)}, Roles: []dul.Role{dimse.CommitmentSCPRole()},
	})
	if err != nil {
		return nil, err
	}
	if !client.Accepts(dimse.StorageCommitmentClass, "") {
		client.Close()
		return nil, errors.New("the AE does not accept Storage Commitment reports: it refused the presentation context")
	}
	return client, nil
}

// An OpenRequest describes an unanswered request to an administrator.
type OpenRequest struct {
	AE          string       `json:"ae"`
	Transaction string       `json:"transaction"`
	At          time.Time    `json:"at"`
	Node        place.NodeID `json:"-"` // that took it
	Instances   int          `json:"instances"`
	// State is sealing, reporting or failing; Why says more.
	State    string `json:"state"`
	Why      string `json:"why,omitempty"`
	Failures int    `json:"failures,omitempty"` // calls to the AE in a row that failed
}

// List returns the open requests, oldest first.
func (s *Service) List(ctx context.Context) ([]OpenRequest, error) {
	open, err := s.openCommitments(ctx)
	if err != nil {
		return nil, err
	}
	list := []OpenRequest{}
	for _, c := range open {
		one := OpenRequest{AE: c.AE, Transaction: c.TransactionUID, At: c.At, Node: c.Node, Instances: len(c.Instances)}
		found, err := s.assess(ctx, c)
		if err != nil {
			return nil, err
		}
		e, err := s.cfg.Catalog.Errand(ctx, commitmentErrand(c.AE))
		if err != nil {
			return nil, err
		}
		switch {
		case found.result == nil:
			one.State, one.Why = "sealing", found.why
		case e.Failures > 0:
			one.State, one.Why, one.Failures = "failing", e.Why, e.Failures
		default:
			one.State = "reporting"
		}
		list = append(list, one)
	}
	waiting, err := s.journalled(ctx)
	if err != nil {
		return nil, err
	}
	list = append(list, waiting...)
	slices.SortFunc(list, func(x, y OpenRequest) int {
		return cmp.Or(x.At.Compare(y.At), strings.Compare(x.Transaction, y.Transaction))
	})
	return list, nil
}

// Oldest returns the number of open requests and the time of the oldest, which is zero if none is open.
func (s *Service) Oldest(ctx context.Context) (open int, oldest time.Time, err error) {
	all, err := s.openCommitments(ctx)
	for _, c := range all {
		if oldest.IsZero() || c.At.Before(oldest) {
			oldest = c.At
		}
	}
	return len(all), oldest, err
}
