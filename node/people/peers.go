package people

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"osteon/erasure/place"
	"osteon/node/member"
)

const (
	// peerPatience bounds the wait for the other nodes' answers.
	peerPatience = 2 * time.Second
	// answerBytesMax bounds the sessions in one answer. More are fetched by another question.
	answerBytesMax = 256 << 10
)

// A question goes to every live node. It sets one of its groups of fields.
type question struct {
	// Applied asks the node to answer once it has applied this index of the Raft log.
	Applied uint64 `json:"applied,omitempty"`
	// Session asks what the node knows of one session.
	Session string `json:"session,omitempty"`
	// List asks for the sessions whose IDs follow After, of one User or of all.
	List  bool   `json:"list,omitempty"`
	User  string `json:"user,omitempty"`
	After string `json:"after,omitempty"`
	// End tells the node that a session has ended.
	End *entry `json:"end,omitempty"`
	// Code tells the node that a one-time code is being used.
	Code *codeUse `json:"code,omitempty"`
}

type answer struct {
	Sessions []entry `json:"sessions,omitempty"`
	// More is set if Sessions is not the end of the list.
	More     bool `json:"more,omitempty"`
	CodeUsed bool `json:"code_used,omitempty"`
}

// askPeers hands take one answer after the other. It leaves out nodes that do not answer in time.
func (s *Service) askPeers(ctx context.Context, q question, take func(answer)) {
	ctx, cancel := context.WithTimeout(ctx, peerPatience)
	defer cancel()
	raw, _ := json.Marshal(q) // its claims were encoded before
	s.member.Gatherer().AskLive(ctx, member.Request{Sessions: raw}, func(raw []byte) {
		var a answer
		if json.Unmarshal(raw, &a) == nil {
			take(a)
		}
	})
}

// Spread waits until the live nodes have applied what this node has, for two seconds at most. After
// it, a change to a user or a provider counts at whichever node the next request reaches.
func (s *Service) Spread(ctx context.Context) {
	s.askPeers(ctx, question{Applied: s.cat.Applied()}, func(answer) {})
}

func (s *Service) answerPeer(ctx context.Context, _ place.NodeID, req member.Request) ([]byte, error) {
	var q question
	var a answer
	err := json.Unmarshal(req.Sessions, &q)
	switch {
	case err != nil:
	case q.Applied > 0:
		ctx, cancel := context.WithTimeout(ctx, peerPatience)
		defer cancel()
		err = s.cat.WaitApplied(ctx, q.Applied)
	case q.Session != "":
		if e, known := s.sessions.get(q.Session); known {
			a.Sessions = []entry{e}
		}
	case q.List:
		a = s.page(q.User, q.After)
	case q.End != nil:
		q.End.Ended = true
		s.sessions.use(*q.End)
	case q.Code != nil:
		var fresh bool
		fresh, err = s.codes.claim(*q.Code)
		a.CodeUsed = !fresh
	}
	if err != nil {
		return nil, member.Refuse(member.CodeUnavailable, "sessions: %v", err)
	}
	return json.Marshal(a)
}

// page lists this node's sessions in the order of their IDs.
func (s *Service) page(user, after string) (a answer) {
	all := slices.DeleteFunc(s.sessions.all(), func(e entry) bool {
		return e.ID <= after || user != "" && !strings.EqualFold(e.String(), user)
	})
	slices.SortFunc(all, func(a, b entry) int { return strings.Compare(a.ID, b.ID) })
	size := 0
	for i, e := range all {
		encoded, _ := json.Marshal(e)
		if size += len(encoded); size > answerBytesMax && i > 0 {
			return answer{Sessions: all[:i], More: true}
		}
	}
	return answer{Sessions: all}
}
