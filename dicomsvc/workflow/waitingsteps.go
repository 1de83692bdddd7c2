package workflow

import (
	"context"
	"sync"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/raft/catalog"
)

// countedAfter is how long the ring may take to count the images of a step that it has applied.
const countedAfter = 30 * time.Second

// waitingSteps is what the performed steps that wait for the catalog say. It is made again when
// others wait.
type waitingSteps struct {
	mu sync.Mutex

	generation uint64
	states     map[catalog.StepID]catalog.PerformedState
	// completed has the UIDs of the completed steps by study, each with the time at which it
	// stopped waiting. That time is zero for a step that waits.
	completed map[string]map[string]time.Time
}

// get returns the states of the scheduled steps. The map is not changed any more.
func (w *waitingSteps) get(ctx context.Context, svc *Service) (map[catalog.StepID]catalog.PerformedState, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.refreshLocked(ctx, svc)
	return w.states, err
}

func (w *waitingSteps) refreshLocked(ctx context.Context, svc *Service) error {
	generation, subjects := svc.cfg.Backlog.MessageSubjects(backlog.MessagePerformed)
	if w.generation == generation {
		return nil
	}
	states, completed := map[catalog.StepID]catalog.PerformedState{}, map[string]map[string]time.Time{}
	note := func(study, uid string, left time.Time) {
		if completed[study] == nil {
			completed[study] = map[string]time.Time{}
		}
		completed[study][uid] = left
	}
	now := svc.cfg.Now()
	for study, steps := range w.completed {
		for uid, left := range steps {
			if left.IsZero() {
				left = now
			}
			if now.Sub(left).Abs() < countedAfter {
				note(study, uid, left)
			}
		}
	}
	for _, uid := range subjects {
		list, err := svc.performedMessages(ctx, uid)
		if err != nil {
			return err
		}
		state := catalog.PerformedUnchanged
		for _, m := range list {
			state = max(state, m.State)
		}
		for _, m := range list {
			for _, step := range m.Steps {
				if states[step] = max(states[step], state); state == catalog.PerformedCompleted {
					note(step.StudyInstanceUID, uid, time.Time{})
				}
			}
		}
	}
	w.generation, w.states, w.completed = generation, states, completed
	return nil
}

// Uncounted returns the messages of each completed step of a study that waits here for the catalog,
// or has only just reached it. It checks no permission.
func (svc *Service) Uncounted(ctx context.Context, study string) (steps [][]catalog.AddPerformed, _ error) {
	w := &svc.steps
	w.mu.Lock()
	_ = w.refreshLocked(ctx, svc)   // a message that cannot be read must not stop the reads of all studies
	completed := w.completed[study] // it is not changed any more
	w.mu.Unlock()
	for uid, left := range completed {
		if !left.IsZero() && svc.cfg.Now().Sub(left).Abs() >= countedAfter {
			continue
		}
		list, err := svc.performedMessages(ctx, uid)
		if err != nil {
			return nil, err
		} else if len(list) > 0 {
			steps = append(steps, list)
		}
	}
	return steps, nil
}
