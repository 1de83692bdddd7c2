package member

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/node/internal/backup"
	"osteon/node/statefile"
)

// An Identity is the file DIR/node, which says who this node is. It holds no secret and is always
// written whole:
//
//	osteon-node 1
//	{ JSON }
//	crc32c 0123abcd
type Identity struct {
	Ring place.RingID `json:"ring"`
	Node place.NodeID `json:"node"`
	Name string       `json:"name"`
	Site place.SiteID `json:"site"`
	Disk place.DiskID `json:"disk"`
	// Incarnation is raised each time that the node joins Raft afresh; Boot each time it starts.
	Incarnation uint64 `json:"incarnation"`
	Boot        uint64 `json:"boot"`
	Witness     bool   `json:"witness,omitempty"`
	// Adopted is the first Boot after the node joined a ring that was being restored.
	Adopted uint64 `json:"adopted,omitempty"`
	// Epoch counts how often the ring was recovered without a majority; nodes of different ones refuse each other.
	Epoch uint64 `json:"epoch,omitempty"`
	// Branch tells two recoveries to the same Epoch apart. Awaits equals Epoch from Follow until a node of
	// that epoch was met. Succeeded is the last recovery that went on without this node.
	Branch    uint32     `json:"branch,omitempty"`
	Awaits    uint64     `json:"awaits,omitempty"`
	Succeeded succession `json:"succeeded,omitzero"`
	// Shunned lists the revoked and removed nodes, because the catalog may lag after a crash.
	Shunned []place.NodeID `json:"shunned,omitempty"`
	// Address is where the ring was told to find this node's link.
	Address string `json:"address,omitempty"`
	// Enrolled says that this incarnation has had the ring's log on its disk: an empty one is a loss then.
	Enrolled bool `json:"enrolled"`
	// Starts are the starts of this directory since all others vouched for it, the last such one included.
	Starts []process `json:"starts,omitempty"`
	// Distrust says why log and catalog are given up for a new incarnation at the next start. Damaged names parts of
	// the directory that are set aside then and made anew from the rest.
	Distrust string   `json:"distrust,omitempty"`
	Damaged  []string `json:"damaged,omitempty"`
	// Doubted says why the last process found itself rolled back. An older release ignores it.
	Doubted string `json:"doubted,omitempty"`
	// KeyEpoch wraps new keys; 0: the newest that there is.
	KeyEpoch uint32 `json:"key_epoch,omitempty"`
	// FirstKeyEpoch is the oldest that there was when this node joined; 0: the first.
	FirstKeyEpoch uint32 `json:"first_key_epoch,omitempty"`
	// CA and Certificate are DER.
	CA          []byte `json:"ca"`
	Certificate []byte `json:"certificate"`
	// Trust is set from the first key rotation on.
	Trust *trustState `json:"trust,omitempty"`
	// Disks are further disks with shards.
	Disks []DiskEntry `json:"disks,omitempty"`
	// Peers are the other members as last known: they are asked when there is no catalog to say so.
	Peers []peerAddress `json:"peers,omitempty"`
}

type peerAddress struct {
	Node    place.NodeID `json:"node"`
	Address string       `json:"address"`
}

const (
	identityMagic    = "osteon-node 1\n"
	identityBytesMax = 1 << 20
)

var (
	// ErrNoNode means that the directory holds no node yet: init or join comes first.
	ErrNoNode = errors.New("no node here")
	// ErrNodeExists means that the directory holds a node already.
	ErrNodeExists = errors.New("a node is here already")
)

// restoreNode says what to do about a file without which the node has no name.
const restoreNode = "restore this one file from the newest backup; without one, remove this node from the ring and join again in an empty directory; after a disaster, use osteon join --adopt or osteon restore --in-place"

func identityPath(fs vfs.FS, dir string) string { return fs.PathJoin(dir, "node") }

// LoadIdentity returns ErrNoNode when the directory or the file is missing: an unmounted volume must not
// become an empty archive.
func LoadIdentity(fs vfs.FS, dir string) (Identity, error) {
	var id Identity
	f, err := fs.Open(identityPath(fs, dir))
	if errors.Is(err, os.ErrNotExist) && statefile.Exists(fs, fs.PathJoin(dir, backup.Dir)) {
		return id, fmt.Errorf("%w: %s has a backup, but no file \"node\"; run osteon join TOKEN --adopt if the ring works, or else osteon restore --in-place", ErrNoNode, dir)
	}
	if errors.Is(err, os.ErrNotExist) {
		return id, fmt.Errorf("%w: %s has no file \"node\"; run osteon init or osteon join first, or mount the volume that holds it", ErrNoNode, dir)
	}
	if err != nil {
		return id, fmt.Errorf("read node identity: %w", err)
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, identityBytesMax))
	if err != nil {
		return id, fmt.Errorf("read node identity: %w", err)
	}
	body, ok := statefile.Unsummed(identityMagic, raw)
	if !ok {
		return id, fmt.Errorf("read node identity: %s is damaged, or not a node file of this version: %s", identityPath(fs, dir), restoreNode)
	}
	if err := json.Unmarshal(body, &id); err != nil {
		return id, fmt.Errorf("read node identity: %w", err)
	}
	return id, nil
}

// Save writes the identity durably over an earlier one.
func (id Identity) Save(fs vfs.FS, dir string) error {
	body, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return fmt.Errorf("write node identity: %w", err)
	}
	if err := statefile.Write(fs, identityPath(fs, dir), statefile.Summed(identityMagic, body)); err != nil {
		return fmt.Errorf("write node identity: %w", err)
	}
	return nil
}

// DiskEntry is a further disk in DIR/node.
type DiskEntry struct {
	Disk place.DiskID `json:"disk"`
	Path string       `json:"path"`
	// Failed says why nothing is written to it any more; the node starts without it, and tells people of it until it is used again, another is in its place
	// or it is called lost. Retired disks hold nothing, and are struck off at the next start.
	Failed string `json:"failed,omitempty"`
	// Gone says that it failed because it was unmounted or read-only: it is used again when it is back.
	Gone    bool `json:"gone,omitempty"`
	Retired bool `json:"retired,omitempty"`
	// Unmarked is set from a restore until the node uses the disk. Until then it may write a new mark.
	Unmarked bool `json:"unmarked,omitempty"`
	// Devices are the drives as they were last known: of a dead one the kernel may tell nothing any more.
	Devices []Device `json:"devices,omitempty"`
}

// Disks returns a copy of the list of the node's further disks.
func (m *Member) Disks() []DiskEntry {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.id.Disks)
}

// ChangeDisk changes the entry of a disk durably.
func (m *Member) ChangeDisk(disk place.DiskID, change func(*DiskEntry)) error {
	return m.ChangeIdentity(func(id *Identity) { id.ChangeDisk(disk, change) })
}

// ChangeDisk changes the entry of a disk in memory. Earlier copies of the identity are not affected.
func (id *Identity) ChangeDisk(disk place.DiskID, change func(*DiskEntry)) {
	id.Disks = slices.Clone(id.Disks)
	for i := range id.Disks {
		if id.Disks[i].Disk == disk {
			change(&id.Disks[i])
		}
	}
}

// Self is the part of an Identity that never changes.
type Self struct {
	Ring    place.RingID
	Node    place.NodeID
	Name    string
	Site    place.SiteID
	Disk    place.DiskID // the disk that holds the node's directory
	Witness bool
	// FirstKeyEpoch is the oldest key epoch that the ring had when the node joined; 0 means the first.
	FirstKeyEpoch uint32
}

// Self returns the part of the identity that never changes.
func (id Identity) Self() Self {
	return Self{Ring: id.Ring, Node: id.Node, Name: id.Name, Site: id.Site, Disk: id.Disk, Witness: id.Witness, FirstKeyEpoch: id.FirstKeyEpoch}
}

// Identity returns a copy of the identity. The caller must not change its slices.
func (m *Member) Identity() Identity {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.id
}

// Device is a drive as Linux tells it. What it does not know is empty.
type Device struct {
	Name   string `json:"name"` // in /dev
	Model  string `json:"model,omitempty"`
	Serial string `json:"serial,omitempty"`
	// Path says where it is plugged in, as in /dev/disk/by-path; of a loop device the file behind it.
	Path string `json:"path,omitempty"`
}

// ChangeIdentity changes the identity and writes it durably. change must leave the fields of Self
// alone.
func (m *Member) ChangeIdentity(change func(*Identity)) error {
	m.mu.Lock()
	defer m.mu.Unlock() // held over the write: the file and the memory must agree
	change(&m.id)
	return m.id.Save(m.env.FS, m.cfg.Dir)
}
