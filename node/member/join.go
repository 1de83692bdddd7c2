package member

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/rootkey"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/vault"
)

const (
	joinTimeout = 60 * time.Second
)

// joinRequest and joinResponse are the one exchange of osteon-join/1, as JSON.
type joinRequest struct {
	Version int          `json:"version"`
	Ring    place.RingID `json:"ring"`
	Secret  []byte       `json:"secret"`
	CSR     []byte       `json:"csr"`
	Node    place.NodeID `json:"node"`
	Disk    place.DiskID `json:"disk"`
	Name    string       `json:"name"`
	Site    place.SiteID `json:"site"`
	Address string       `json:"address"`
	Witness bool         `json:"witness,omitempty"`
	Edition int          `json:"edition,omitempty"` // catalog.Edition of its program; 0 is 1
	Adopt   *adoption    `json:"adopt,omitempty"`
}

type joinResponse struct {
	Certificate []byte        `json:"certificate"`
	CA          []byte        `json:"ca"`
	Trust       *trustState   `json:"trust,omitempty"`
	Bundle      []byte        `json:"bundle"`
	Peers       []peerAddress `json:"peers"`
	Epoch       uint64        `json:"epoch,omitempty"`
	Adopted     *adopted      `json:"adopted,omitempty"`
}

// JoinRequest names a new node; its site must be the token's where that names one.
type JoinRequest struct {
	Token    config.Token
	NodeName string
	Site     place.SiteID
	Witness  bool
	// Adopt gives the node its former place in the ring, with the shards and the journal in its directory.
	Adopt bool
}

// A JoinResult describes the node that Join enrolled.
type JoinResult struct {
	Ring    place.RingID `json:"ring"`
	Node    place.NodeID `json:"node"`
	Name    string       `json:"name"`
	Site    place.SiteID `json:"site"`
	RootKey string       `json:"root_key"`
	// RootKeyNote says what the root key file does not protect against.
	RootKeyNote string `json:"root_key_note"`
	// Restoring is set if the node has joined a restore in place.
	Restoring bool `json:"restoring,omitempty"`
	// Warning names the ports of other nodes that are blocked for one protocol, one on each line.
	Warning string `json:"warning,omitempty"`
}

// Join enrols a new node in cfg.Dir with a join token. It leaves nothing running. If it fails after
// the ring may have listed the node, the directory keeps the node's ID, and another Join there
// resumes. Errors: config.ErrUsage for a bad name, ErrNodeExists, config.ErrToken with the ring's
// reason, and config.ErrRing if no address in the token answers or the ring has no quorum.
func Join(ctx context.Context, cfg config.Config, env config.Env, req JoinRequest) (JoinResult, error) {
	env = env.Filled()
	if req.Site = place.SiteID(parse.Trim(string(req.Site))); req.Site == "" || strings.EqualFold(string(req.Site), string(req.Token.Site)) {
		req.Site = req.Token.Site
	}
	if req.Site == "" {
		return JoinResult{}, fmt.Errorf("%w: the token is for any site: give this node's site with --site", config.ErrUsage)
	}
	if err := CheckName(req.NodeName, string(req.Site)); err != nil {
		return JoinResult{}, err
	}
	if err := rootkey.New(cfg.RootKey, env).Check(ctx); err != nil { // before the token is spent
		return JoinResult{}, fmt.Errorf("root key: %w", err)
	}
	id, err := newIdentity(env, req.Token.Ring, req.NodeName, req.Site)
	if err != nil {
		return JoinResult{}, err
	}
	if req.Adopt {
		return adopt(ctx, cfg, env, id, req)
	}
	before, again := interruptedJoin(cfg, env)
	if again { // the ring may know this node already
		id.Node, id.Disk = before.node, before.disk
	}
	if err := beginDir(cfg, env, joinMark{id.Node, id.Disk}.String()); err != nil { // before the token is spent
		return JoinResult{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	result, err := join(ctx, cfg, env, id, req, nil)
	if err == nil {
		err = finishDir(cfg, env)
	}
	switch {
	case err == nil:
		result.Warning = portWarnings(ctx, cfg, env, req)
		return result, nil
	case errors.Is(err, config.ErrToken) && !again:
		return JoinResult{}, errors.Join(err, vacate(cfg, env))
	default:
		return JoinResult{}, errors.Join(err, clearParts(cfg, env))
	}
}

func join(ctx context.Context, cfg config.Config, env config.Env, id Identity, req JoinRequest, adopt *adoption) (JoinResult, error) {
	id.Witness, id.Address = req.Witness, cfg.Link.Advertise
	key, err := link.NewNodeKey(env.Rand)
	if err != nil {
		return JoinResult{}, err
	}
	csr, err := link.NewCSR(env.Rand, key)
	if err != nil {
		return JoinResult{}, err
	}
	request, err := json.Marshal(joinRequest{
		Version: 1, Ring: id.Ring, Secret: req.Token.Secret, CSR: csr, Node: id.Node, Disk: id.Disk,
		Name: id.Name, Site: id.Site, Address: cfg.Link.Advertise, Witness: id.Witness, Edition: catalog.Edition, Adopt: adopt,
	})
	if err != nil {
		return JoinResult{}, err
	}
	answer, err := askToJoin(ctx, cfg, env, req.Token, request)
	if err != nil {
		return JoinResult{}, err
	}
	if as := answer.Adopted; adopt != nil {
		if as == nil {
			return JoinResult{}, fmt.Errorf("%w: the ring runs a release without --adopt; upgrade it first", config.ErrUsage)
		}
		id.Node, id.Disk, id.Incarnation = as.Node, as.Disk, as.Incarnation
		if as.Restoring {
			id.Adopted = id.Boot + 1
		}
		if err := beginReclaim(ctx, cfg, env); err != nil {
			return JoinResult{}, err
		}
	}
	id.CA, id.Certificate, id.Peers, id.Epoch = answer.CA, answer.Certificate, answer.Peers, answer.Epoch
	id.Trust = answer.Trust
	v, err := createVault(ctx, cfg, env, id.Ring, func(vcfg vault.Config) (*vault.Vault, error) { return vault.Install(vcfg, answer.Bundle) })
	if err != nil {
		return JoinResult{}, err
	}
	id.FirstKeyEpoch = v.Epochs().Oldest
	der, err := link.MarshalKey(key)
	if err != nil {
		return JoinResult{}, err
	}
	if err := statefile.Write(v.FS(), env.FS.PathJoin(cfg.Dir, "link.key"), der); err != nil {
		return JoinResult{}, err
	}
	if err := id.Save(env.FS, cfg.Dir); err != nil {
		return JoinResult{}, err
	}
	return JoinResult{
		Ring: id.Ring, Node: id.Node, Name: id.Name, Site: id.Site, RootKey: RootKeyPath(env.FS, cfg.Dir), RootKeyNote: NoteOnRootKey(cfg),
		Restoring: answer.Adopted != nil && answer.Adopted.Restoring,
	}, nil
}

// askToJoin tries the token's addresses in turn; a refusal ends it, since the others would say the same.
func askToJoin(ctx context.Context, cfg config.Config, env config.Env, token config.Token, request []byte) (joinResponse, error) {
	var answer joinResponse
	var causes []error
	var silent map[string]error // nil until an address has failed
	for _, address := range token.Addresses {
		var response []byte
		err := silent[address]
		if err == nil {
			response, err = joinAt(ctx, env, address, token.CA, request)
		}
		if silent == nil && errors.Is(err, link.ErrUnreachable) {
			silent = silentPorts(ctx, env, token.Addresses)
			err = cmp.Or(silent[address], err)
		}
		if blocked, ok := errors.AsType[portError](err); ok && blocked.port.TCP && cfg.Link.Bulk != link.BulkQUIC.String() {
			response, err = blocked.joinOverTCP(ctx, env, address, token.CA, request)
		}
		var refused *link.RemoteError
		switch {
		case errors.As(err, &refused) && refused.Code == CodeRefused:
			return answer, fmt.Errorf("%w refused: %s", config.ErrToken, refused.Text)
		case err != nil:
			causes = append(causes, fmt.Errorf("%s: %w", address, err))
			continue
		}
		if err := json.Unmarshal(response, &answer); err != nil {
			return answer, fmt.Errorf("read the ring's answer: %w", err)
		}
		ca, err := x509.ParseCertificate(answer.CA)
		if err != nil || link.Fingerprint(ca) != token.CA {
			return answer, fmt.Errorf("the ring's CA does not match the token")
		}
		return answer, nil
	}
	err := errors.Join(causes...)
	if errors.Is(err, link.ErrIdentity) {
		return answer, fmt.Errorf("%w refused: %w", config.ErrToken, err)
	}
	return answer, fmt.Errorf("%w: no node of the ring let this one join: %w", config.ErrRing, err)
}

func joinAt(ctx context.Context, env config.Env, address string, ca [32]byte, request []byte) ([]byte, error) {
	conn, err := env.ListenPacket("")
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return link.Join(ctx, conn, address, ca, request)
}
