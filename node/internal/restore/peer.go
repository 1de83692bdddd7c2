package restore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pace "osteon/dicomsvc/load"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/node/disks"
	"osteon/node/internal/backup"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/setting"
)

// This file holds the questions that the nodes ask each other.

const (
	// page bounds the shards in one question or answer.
	page     = 1000
	rollWait = 2 * time.Second
)

// A question sets at most one field. An empty one asks whether the node is there.
type question struct {
	Report bool `json:"report,omitempty"`
	// Strays asks for the strays among a page of files.
	Strays *position `json:"strays,omitempty"`
	// Has asks which of these shards the node has.
	Has []shard.Name `json:"has,omitempty"`
	// Backup asks for the node's newest backup from before this ring epoch.
	Backup uint64 `json:"backup,omitempty"`
	// Prove asks for a trial of the off-ring copy with so many studies, if the node tends it.
	Prove int `json:"prove,omitempty"`
}

// A position names the files whose encode begins with the byte First, from the encode From on.
type position struct {
	First byte           `json:"first"`
	From  place.EncodeID `json:"from"`
}

// A stray is a shard that the catalog does not have where it lies.
type stray struct {
	shard.Header
	Slot place.Slot
}

type answer struct {
	Started time.Time       `json:"started"`
	Report  Report          `json:"report,omitzero"`
	Strays  []stray         `json:"strays,omitempty"`
	Next    *position       `json:"next,omitempty"`
	Has     []bool          `json:"has,omitempty"`
	Backup  backup.Point    `json:"backup,omitzero"`
	Trials  []setting.Trial `json:"trials,omitempty"`
}

func (s *Service) ask(ctx context.Context, node place.NodeID, q question) (a answer, err error) {
	if node == s.m.Self().Node {
		return s.answer(ctx, q)
	}
	body, err1 := json.Marshal(q)
	request, err2 := json.Marshal(member.Request{Restore: body})
	response, err3 := s.m.Link().Call(ctx, node, link.KindAdmin, request)
	if err := errors.Join(err1, err2, err3); err != nil {
		return a, fmt.Errorf("node %s: %w", s.m.Topology().Label(node), err)
	}
	err = json.Unmarshal(response, &a)
	if err == nil && len(a.Has) != len(q.Has) {
		err = errors.New("the answer does not fit the question")
	}
	return a, err
}

func (s *Service) handle(ctx context.Context, _ place.NodeID, req member.Request) ([]byte, error) {
	var q question
	if err := json.Unmarshal(req.Restore, &q); err != nil {
		return nil, member.Refuse(member.CodeRefused, "this release does not understand the request")
	}
	a, err := s.answer(ctx, q)
	if err != nil {
		return nil, member.Refuse(member.CodeUnavailable, "%v", err)
	}
	return json.Marshal(a)
}

func (s *Service) answer(ctx context.Context, q question) (a answer, err error) {
	switch a.Started = s.m.Started(); {
	case q.Report:
		a.Report, err = s.report(ctx)
	case q.Strays != nil:
		a.Strays, a.Next, err = s.strays(ctx, *q.Strays)
	case q.Backup > 0:
		a.Backup, err = backup.NewestBefore(ctx, backup.Folder(s.env.FS, s.m.Dir()), s.m.Vault(), q.Backup)
	case q.Prove > 0:
		a.Trials, err = s.try(ctx, true, q.Prove)
	}
	ids := []place.DiskID{s.m.Self().Disk}
	for _, e := range s.m.Disks() {
		ids = append(ids, e.Disk)
		if e.Failed != "" && e.Failed != disks.CalledLost && !e.Retired && (q.Strays != nil || len(q.Has) > 0) { // it may hold packs that the backup lacks
			return a, fmt.Errorf("the disk %s of %s is missing or has failed; mount it and run osteon disk add there, or give it up with osteon disk retire --lost",
				e.Path, s.m.Self().Name)
		}
	}
	for _, name := range q.Has {
		a.Has = append(a.Has, slices.ContainsFunc(ids, func(disk place.DiskID) bool {
			_, err := s.cfg.Store.ShardHeader(erasure.ShardFile{Name: name, Disk: disk}) // ransomware may have overwritten it
			return err == nil
		}))
	}
	return a, err
}

// strays compares a part of this node's files with the catalog. It opens only the strays.
func (s *Service) strays(ctx context.Context, at position) (list []stray, next *position, err error) {
	for !s.m.CaughtUp() {
		if err := pace.Pause(ctx, surveyEvery/10); err != nil {
			return nil, nil, err
		}
	}
	files, err := s.cfg.Store.Shards(at.First)
	slices.SortFunc(files, func(a, b erasure.ShardFile) int { return bytes.Compare(a.Encode[:], b.Encode[:]) })
	for _, f := range files {
		if bytes.Compare(f.Encode[:], at.From[:]) < 0 {
			continue
		}
		if len(list) >= page && f.Encode != list[len(list)-1].Encode {
			return list, &position{at.First, f.Encode}, nil
		}
		here := place.Slot{Node: s.m.Self().Node, Disk: f.Disk, Site: s.m.Self().Site}
		switch e, err := s.cat.Encode(ctx, f.Encode); {
		case status.IsNotFound(err):
		case err != nil:
			return nil, nil, err
		case e.State == catalog.EncodeAborted, e.State == catalog.EncodeSuperseded, e.State == catalog.EncodeSealed && f.Index < len(e.Placement) && e.Placement[f.Index] == here:
			continue
		}
		// A damaged file counts as a shard of a pack that has too few.
		h, err := s.cfg.Store.ShardHeader(f)
		if err != nil || h.Ring == s.m.Self().Ring {
			if err != nil {
				h = shard.Header{Encode: f.Encode, Index: f.Index}
			}
			list = append(list, stray{h, here})
		}
	}
	if at.First < 255 {
		next = &position{First: at.First + 1}
	}
	return list, next, err
}

// A roll lists the nodes that store images. Those that are back have a time of their start.
type roll []presence

type presence struct {
	place.Node
	started time.Time
}

func (p presence) back() bool { return !p.started.IsZero() }

func (s *Service) roll(ctx context.Context) (r roll) {
	ctx, cancel := context.WithTimeout(ctx, rollWait)
	defer cancel()
	for _, n := range s.m.Topology().Placed() {
		if n.Data && s.m.Topology().Duty(n.ID).Duty != catalog.DutyRevoked {
			r = append(r, presence{Node: n})
		}
	}
	var asking sync.WaitGroup
	for i, n := range r {
		if n.Live {
			asking.Go(func() {
				a, _ := s.ask(ctx, n.ID, question{}) // a node that does not answer is absent
				r[i].started = a.Started
			})
		}
	}
	asking.Wait()
	return r
}

func (r roll) back(id place.NodeID) bool {
	return slices.ContainsFunc(r, func(p presence) bool { return p.ID == id && p.back() })
}

func (r roll) backOrRemoved(id place.NodeID) bool {
	return !slices.ContainsFunc(r, func(p presence) bool { return p.ID == id && !p.back() })
}

func (r roll) names(back bool) []string {
	names := []string{}
	for _, p := range r {
		if p.back() == back {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return names
}

// String changes when a node comes, goes, restarts or gets a disk.
func (r roll) String() (text string) {
	for _, p := range r {
		if p.back() {
			text += p.String()
		}
	}
	return text
}

func (p presence) String() string { return fmt.Sprintln(p.ID, p.started.UnixNano(), len(p.Disks)) }
