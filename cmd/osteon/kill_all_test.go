package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// Every node is killed at one moment, while stores and seals run, and the ring is started again in the
// same directory.
func TestAllNodesKilledAtOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	r := startRingIn(t, dir, 3, 2, "--seal-quiet", "1s")
	var acked []instance
	for round := range 2 {
		l := r.startPowerLoad(round)
		l.await(40)
		r.kill(r.nodes...)
		acked = append(acked, l.stop()...)
		r.stop()
		r = startRingIn(t, dir, 3, 2, "--seal-quiet", "1s")
		r.checkAcked(fmt.Sprintf("round %d", round), acked, r.nodes...)
	}
	t.Logf("%d acknowledged instances read back", len(acked))
}

// powerLoad is stores that run at every node of a ring until it is stopped.
type powerLoad struct {
	r    *testRing
	quit context.CancelFunc
	done sync.WaitGroup

	mu    sync.Mutex
	acked []instance
	news  chan struct{} // a token after every acknowledgement
}

const loadStudyInstances = 6

// startPowerLoad begins to store at every node, one instance after the other, each node into studies of its
// own of a few instances each. Loads of different rounds store different studies.
func (r *testRing) startPowerLoad(round int) *powerLoad {
	ctx, quit := context.WithCancel(context.Background())
	l := &powerLoad{r: r, quit: quit, news: make(chan struct{}, 1)}
	for i, n := range r.nodes {
		l.done.Go(func() { l.run(ctx, n, 10_000*(round+1)+1_000*i) })
	}
	r.t.Cleanup(func() { l.stop() })
	return l
}

func (l *powerLoad) run(ctx context.Context, n *testNode, study int) {
	for number := 0; ctx.Err() == nil; number++ {
		in := noiseInstance(study+number/loadStudyInstances, 1, number%loadStudyInstances+1, 50_000+number%7*60_000, uint64(study))
		response, err := store(ctx, n, in)
		if err == nil && response.Status == dimse.StatusSuccess {
			l.mu.Lock()
			l.acked = append(l.acked, in)
			l.mu.Unlock()
			select {
			case l.news <- struct{}{}:
			default:
			}
			continue
		}
		select { // the node is gone or has no partner: ask again, but not as fast as the machine can
		case <-ctx.Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// await waits until so many more instances were acknowledged.
func (l *powerLoad) await(more int) {
	l.r.t.Helper()
	l.mu.Lock()
	want := len(l.acked) + more
	l.mu.Unlock()
	deadline := time.After(ringPatience)
	for {
		l.mu.Lock()
		enough := len(l.acked) >= want
		l.mu.Unlock()
		if enough {
			return
		}
		select {
		case <-l.news:
		case <-deadline:
			l.r.t.Fatalf("no %d stores acknowledged after %s\n%s", more, ringPatience, l.r.logs())
		}
	}
}

// stop ends the load and returns what was acknowledged.
func (l *powerLoad) stop() []instance {
	l.quit()
	l.done.Wait()
	return l.acked
}

// checkAcked retrieves every study that has one of the instances, each at another node in turn, and
// compares the instances bit for bit. A study may also list what was never acknowledged and may be lost.
func (r *testRing) checkAcked(when string, want []instance, nodes ...*testNode) {
	r.t.Helper()
	studies := map[string][]instance{}
	for _, in := range want {
		studies[in.study] = append(studies[in.study], in)
	}
	turn := 0
	for study, instances := range studies {
		n := nodes[turn%len(nodes)]
		turn++
		for _, fault := range studyFaults(n, instances) {
			report, err := n.admin().Study(context.Background(), study)
			packs, _ := json.Marshal(report.Packs)
			r.t.Errorf("%s: at %s: %v; study is %s, %v, packs %s", when, n.ID, fault, report.State, err, packs)
		}
	}
	if r.t.Failed() {
		r.t.FailNow()
	}
}

// studyFaults reads a study's acknowledged instances at a node, all in one retrieval; what that did not
// give is asked for alone.
func studyFaults(n *testNode, instances []instance) (faults []error) {
	ctx, cancel := context.WithTimeout(context.Background(), ringPatience)
	defer cancel()
	got, studyErr := retrieveStudy(ctx, n, instances[0])
	for _, in := range instances {
		data, ok := got[in.uid]
		if !ok {
			var err error
			if data, err = get(ctx, n, in); err != nil {
				faults = append(faults, fmt.Errorf("instance %s: %w (of its study: %w)", in.uid, err, studyErr))
				continue
			}
		}
		if !bytes.Equal(data, in.data) {
			faults = append(faults, fmt.Errorf("instance %s: %d bytes differ from the %d acknowledged", in.uid, len(data), len(in.data)))
		}
	}
	return faults
}

// retrieveStudy retrieves the study of one instance by C-GET; all of it must be of that class and syntax.
func retrieveStudy(ctx context.Context, n *testNode, in instance) (map[string][]byte, error) {
	contexts := append(contextFor(in), dul.ProposedContext{
		ID: 3, AbstractSyntax: dimse.StudyRootGet, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian},
	})
	client, err := connect(ctx, n, contexts, dul.Role{SOPClass: in.class, SCP: true})
	if err != nil {
		return nil, err
	}
	defer client.Close()
	id := new(dicom.Dataset)
	id.SetStrings(dicom.QueryRetrieveLevel, "STUDY")
	id.SetStrings(dicom.StudyInstanceUID, in.study)
	got := map[string][]byte{}
	var readErr error
	response, err := client.Get(ctx, dimse.QueryArgs{SOPClass: dimse.StudyRootGet, Identifier: id},
		func(_ context.Context, sub *dimse.StoreRequest) dimse.StoreResponse {
			data, err := io.ReadAll(sub.Data)
			if err != nil {
				readErr = err
			} else {
				got[sub.SOPInstance] = data
			}
			return dimse.StoreResponse{Status: dimse.StatusSuccess}
		}, nil)
	if err == nil && response.Status != dimse.StatusSuccess {
		err = fmt.Errorf("C-GET ended with %04XH %q", response.Status, response.ErrorComment)
	}
	return got, errors.Join(err, readErr)
}
