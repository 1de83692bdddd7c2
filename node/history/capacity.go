package history

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/erasure/room"
	"osteon/node/config"
)

const (
	// firstMeasurement leaves a starting node time to reach the others.
	firstMeasurement = 10 * time.Minute
	measureEvery     = time.Hour
)

// Space is the size of disks and their used part, in bytes. Hot copies give way to new images, so
// they count as free. Files of other programs count as used.
type Space struct {
	Used  int64 `json:"used_bytes"`
	Total int64 `json:"total_bytes"`
}

// room returns the bytes that can be stored before the reserve is reached.
func (s Space) room() int64 { return max(0, s.Total-s.Total/100*room.CatalogPercent-s.Used) }

func (s Space) isValid() bool { return s.Used >= 0 && s.Used <= s.Total }

func spaceOf(disks []erasure.DiskStatus, hot int64) (s Space) {
	for _, d := range disks {
		if d.Failed == nil {
			s.Used += d.Total - d.Free
			s.Total += d.Total
		}
	}
	s.Used = max(0, s.Used-hot)
	return s
}

// A Point is the space of a site or a node at one time.
type Point struct {
	At time.Time `json:"at"`
	Space
}

// A CapacityReport gives the space of each site that stores images.
type CapacityReport struct {
	Sites []SiteCapacity `json:"sites"`
	// Warning says why the history is not kept across restarts.
	Warning string `json:"warning,omitempty"`
}

// SiteCapacity is the space of a site. A node that does not answer counts with its last answer.
type SiteCapacity struct {
	Site place.SiteID `json:"site"`
	Space
	// Room is the free space above the reserve of 5%.
	Room  int64          `json:"room_bytes"`
	Nodes []NodeCapacity `json:"nodes"`
	// History has the oldest point first. Older points are further apart.
	History []Point `json:"history"`
	// Forecast is missing while the history is shorter than a day.
	Forecast *Forecast `json:"forecast,omitempty"`
}

// NodeCapacity is the last answer of a node. At is missing if the node has never answered.
type NodeCapacity struct {
	Name string    `json:"name"`
	At   time.Time `json:"at,omitzero"`
	Space
	// Error says why the node did not answer this time.
	Error string `json:"error,omitempty"`
}

// Capacity records the space of every site.
type Capacity struct {
	ring    Ring
	env     config.Env
	path    string
	maySave func() bool
	growth  func(place.SiteID) float64 // may be nil

	mu      sync.Mutex
	record  record
	warning string
}

func openCapacity(ring Ring, env config.Env, path string, maySave func() bool) *Capacity {
	r, err := readRecord(env.FS, path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		env.Log.Warn("the capacity history cannot be read; a new history begins", "path", path, "err", err)
	}
	if r.Sites == nil || r.Nodes == nil {
		r = record{Sites: map[place.SiteID][]Point{}, Nodes: map[string]Point{}}
	}
	return &Capacity{ring: ring, env: env, path: path, maySave: maySave, record: r}
}

func (c *Capacity) run(ctx context.Context, jobs *cluster.Jobs) {
	jobs.Run(ctx, nil, cluster.Job{Name: "record the capacity history", Every: measureEvery, First: firstMeasurement, Step: func(ctx context.Context) error {
		c.Report(ctx)
		return c.save()
	}})
}

func (c *Capacity) save() (err error) {
	c.mu.Lock()
	r := record{Sites: maps.Clone(c.record.Sites), Nodes: maps.Clone(c.record.Nodes)}
	c.mu.Unlock()
	warning := ""
	if !c.maySave() {
		warning = "The history is lost at a restart until you run osteon upgrade finalize."
	} else if err = r.write(c.env.FS, c.path); err != nil {
		warning = "The history was not saved. Check this node's disk: " + err.Error()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.warning = warning
	return err
}

// Report measures the space of all nodes that answer, and adds the result to the history.
func (c *Capacity) Report(ctx context.Context) CapacityReport {
	replies := askAll(ctx, c.ring, Question{})
	slices.SortFunc(replies, func(a, b reply) int { return cmp.Compare(a.node.Name, b.node.Name) })
	bySite := map[place.SiteID][]reply{}
	for _, r := range replies {
		if r.node.Data {
			bySite[r.node.Site] = append(bySite[r.node.Site], r)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.env.Now().UTC().Truncate(time.Second)
	report := CapacityReport{Sites: []SiteCapacity{}, Warning: c.warning}
	for _, site := range slices.Sorted(maps.Keys(bySite)) {
		report.Sites = append(report.Sites, c.measureSite(site, bySite[site], now))
	}
	c.record.expire(now)
	return report
}

// measureSite adds up the nodes of a site. The sum enters the history only if some node answered
// and the space of every node is known, because a partial sum would look like a change.
func (c *Capacity) measureSite(site place.SiteID, replies []reply, now time.Time) SiteCapacity {
	s := SiteCapacity{Site: site}
	answered, known := false, true
	for _, r := range replies {
		node := NodeCapacity{Name: r.node.Name}
		switch {
		case r.err != nil:
			node.Error = r.err.Error()
		case r.Space.Total == 0 || !r.Space.isValid():
			node.Error = "the node's file system does not report its size"
		default:
			c.record.Nodes[r.node.ID.String()], answered = Point{At: now, Space: r.Space}, true
		}
		last, ok := c.record.Nodes[r.node.ID.String()]
		known = known && ok
		node.At, node.Space = last.At, last.Space
		s.Used, s.Total, s.Room = s.Used+last.Used, s.Total+last.Total, s.Room+last.room()
		s.Nodes = append(s.Nodes, node)
	}
	if answered && known {
		c.record.Sites[site] = thin(c.record.Sites[site], Point{At: now, Space: s.Space})
	}
	s.History = append([]Point{}, c.record.Sites[site]...)
	var arrivals float64
	if c.growth != nil {
		arrivals = c.growth(site)
	}
	s.Forecast = forecast(s.History, arrivals)
	return s
}
