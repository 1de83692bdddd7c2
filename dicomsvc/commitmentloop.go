package dicomsvc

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
	"osteon/dicomsvc/notify"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// commitmentErrand names the errand of reporting to an AE.
func commitmentErrand(ae string) string { return "commitment " + ae }

// commitmentLoop looks after the open requests that are this node's, and reports those that are decided.
func (a *Archive) commitmentLoop(ctx context.Context) {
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
		case <-a.commitments.wake:
		}
		if a.cfg.Settled != nil && !a.cfg.Settled() {
			continue
		}
		open, err := a.openCommitments(ctx)
		if err != nil {
			a.cfg.Log.Error("read commitment requests", "err", err)
			continue
		}
		for ae, ready := range a.decided(ctx, open) {
			if !a.tasks.Enter(commitmentErrand(ae)) {
				continue
			}
			reporting.Add(1)
			go func() { // ends with its errand, which has a time limit; the loop waits for it
				defer reporting.Done()
				defer a.tasks.Leave(commitmentErrand(ae))
				select {
				case places <- struct{}{}:
					defer func() { <-places }()
				case <-ctx.Done():
					return
				}
				a.report(ctx, ae, ready, open)
			}()
		}
	}
}

// decided assesses what is due of the requests that this node looks after, has studies sealed that stand in the way, and returns
// the requests with a result, by AE, in the order in which they came.
func (a *Archive) decided(ctx context.Context, open map[[16]byte]*commitment) map[string][]*commitment {
	ready := map[string][]*commitment{}
	now, sealed := a.cfg.Now(), a.commitments.takeSealed()
	for id, c := range open {
		if !a.runsHere(c.AE, c.Node) || now.Before(a.commitments.heldOf(id).until) {
			continue
		}
		if a.tasks.IsRunning(commitmentErrand(c.AE)) { // its requests are in other hands
			continue
		}
		if c.result == nil && (!now.Before(c.look) || sealed && c.refused == 0) { // a result is looked at again when it can be told
			a.lookAt(ctx, c, open)
		}
		if c.result != nil {
			ready[c.AE] = append(ready[c.AE], c)
		}
	}
	for _, list := range ready {
		slices.SortFunc(list, func(x, y *commitment) int { return x.At.Compare(y.At) })
	}
	return ready
}

// lookAt assesses a request.
func (a *Archive) lookAt(ctx context.Context, c *commitment, open map[[16]byte]*commitment) {
	now := a.cfg.Now()
	c.pause = min(max(2*c.pause, commitmentLookMin), commitmentLookMax)
	c.look = now.Add(c.pause)
	if c.result = duplicate(c, open); c.result != nil {
		return
	}
	found, err := a.assess(ctx, c.commitmentRecord, c.seen)
	if err != nil {
		if ctx.Err() == nil {
			a.cfg.Log.Warn("commitment request not assessed, will be tried again", "err", err)
		}
		return
	}
	c.result = found.result
	for _, study := range found.wait {
		a.commitments.want(study, now.Add(2*commitmentLookMax))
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
func (a *Archive) report(ctx context.Context, ae string, ready []*commitment, open map[[16]byte]*commitment) {
	news := ready[0].seen
	for _, c := range ready {
		if c.seen.After(news) {
			news = c.seen
		}
	}
	err := a.tasks.Do(ctx, commitmentErrand(ae), news, func(ctx context.Context, done uint64) (uint64, []catalog.Command, error) {
		told, err := a.reportAll(ctx, ae, ready, open)
		var answered []catalog.Command
		for _, c := range told {
			answered = append(answered, catalog.CommitmentRequest{ID: c.id})
		}
		a.meter.Stats().CommitmentsReported.Add(int64(len(told)))
		return done + uint64(len(told)), answered, err
	})
	if err != nil && ctx.Err() == nil {
		a.cfg.Log.Warn("commitments not reported, will be tried again", "ae", ae, "requests", len(ready), "err", err)
	}
}

// reportAll tells an AE the results, each on the association that its request came by if that is still there, the others
// together on one of ours. A result that has waited for the AE is made anew first. It returns the requests that are answered.
func (a *Archive) reportAll(ctx context.Context, ae string, ready []*commitment, open map[[16]byte]*commitment) (told []*commitment, err error) {
	var client *dimse.Client
	calling := ""
	defer func() {
		if client != nil {
			client.Close()
		}
	}()
	for _, c := range ready {
		if !a.cfg.Now().Before(c.look) {
			if a.lookAt(ctx, c, open); c.result == nil {
				continue
			}
		}
		if a.reportDirectly(ctx, c) {
			told = append(told, c)
			continue
		}
		if client == nil || calling != c.CalledAE {
			if client != nil {
				client.Release(ctx)
			}
			if client, err = a.callForCommitment(ctx, ae, c.CalledAE); err != nil {
				return told, err
			}
			calling = c.CalledAE
		}
		err := client.ReportCommitment(ctx, c.result)
		var refused *dimse.StatusError
		switch {
		case errors.As(err, &refused):
			if c.refused++; c.refused < commitmentRefusedMax {
				c.result, c.look = nil, a.cfg.Now().Add(notify.Backoff(c.refused))
				continue
			}
			a.cfg.Log.Warn("the AE does not want the report of a commitment it asked for; given up", "ae", ae, "status", refused.Status)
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
func (a *Archive) reportDirectly(ctx context.Context, c *commitment) bool {
	h := a.commitments.heldOf(c.id)
	if h.report == nil {
		return false
	}
	a.commitments.release(c.id)
	ctx, cancel := context.WithTimeout(ctx, directReportMax)
	defer cancel()
	return h.report(ctx, c.result) == nil
}

// callForCommitment opens an association on which this side is the SCP.
func (a *Archive) callForCommitment(ctx context.Context, ae, calling string) (*dimse.Client, error) {
	if a.cfg.Call == nil {
		return nil, errors.New("this node calls nobody")
	}
	client, err := a.cfg.Call(ctx, Call{
		Title: ae, Calling: calling, Commitment: true,
		Contexts: []dul.ProposedContext{dimse.CommitmentContext(1)}, Roles: []dul.Role{dimse.CommitmentSCPRole()},
	})
	if err != nil {
		return nil, err
	}
	if !client.Accepts(dimse.StorageCommitmentClass, "") {
		client.Close()
		return nil, errors.New("the AE takes no Storage Commitment reports: it refused the presentation context")
	}
	return client, nil
}

// OpenCommitment is an open request, for an admin.
type OpenCommitment struct {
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

// Commitments lists the open requests, the oldest first.
func (a *Archive) Commitments(ctx context.Context) ([]OpenCommitment, error) {
	open, err := a.openCommitments(ctx)
	if err != nil {
		return nil, err
	}
	list := []OpenCommitment{}
	for _, c := range open {
		one := OpenCommitment{AE: c.AE, Transaction: c.TransactionUID, At: c.At, Node: c.Node, Instances: len(c.Instances)}
		found, err := a.assess(ctx, c.commitmentRecord, c.seen)
		if err != nil {
			return nil, err
		}
		e, err := a.catalog.Errand(ctx, commitmentErrand(c.AE))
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
	slices.SortFunc(list, func(x, y OpenCommitment) int {
		return cmp.Or(x.At.Compare(y.At), strings.Compare(x.Transaction, y.Transaction))
	})
	return list, nil
}

// OldestCommitment returns how many requests are open and since when the oldest is; zero when none is.
func (a *Archive) OldestCommitment(ctx context.Context) (open int, oldest time.Time, err error) {
	all, err := a.openCommitments(ctx)
	for _, c := range all {
		if oldest.IsZero() || c.At.Before(oldest) {
			oldest = c.At
		}
	}
	return len(all), oldest, err
}
