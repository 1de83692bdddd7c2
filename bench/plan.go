package bench

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"osteon/erasure/place"
)

// PlanRequest is what a hospital group knows of itself. StudiesPerYear and Sites are required.
type PlanRequest struct {
	StudiesPerYear int
	// Mix is the number of studies of each profile in relation to the others; nil: that of a general hospital.
	Mix       map[string]float64
	Sites     int
	KeepYears int // default 10
	// Growth is by what the studies of a year exceed those of the year before, 0.05 for 5 %.
	Growth  float64
	Survive place.Survive // default: the strongest that the ring can meet
	// DiskBytes is the size of a disk, Disks how many a node has, Cores its processors. Default 16 TB, 12 and 16.
	DiskBytes float64
	Disks     int
	Cores     int
	// Measured are the rates to go by. Default: Measured.
	Measured []Measurement
	// Ratio is the number of bytes received for each byte stored. Default 1: nothing shrinks.
	Ratio float64
}

// Measurement is what storing cost a ring, sealing included.
type Measurement struct {
	Sites int `json:"sites"`
	// CPUPerGB is the processor time in seconds of all nodes together for 10^9 bytes.
	CPUPerGB float64 `json:"cpuSecondsPerGB"`
	// SentPerByte is what nodes sent each other for a byte; 0: not measured.
	SentPerByte float64 `json:"sentPerByte,omitempty"`
	// MBPerAssociation is what one association stored a second.
	MBPerAssociation float64 `json:"mbPerAssociation"`
	From             string  `json:"from"` // where, when and how
}

// Measured are the rates that ship with this program.
var Measured = []Measurement{
	{Sites: 1, CPUPerGB: 5.3, MBPerAssociation: 150, From: "osteon bench peers -d 60s on 2 cores with AVX-512, 2026-12-25"},
	{Sites: 3, CPUPerGB: 16.5, MBPerAssociation: 66, From: "osteon bench peers -d 60s on 2 cores with AVX-512, 2026-12-25"},
}

// MeasuredIn takes the rates of Osteon from a report of `osteon bench peers`: the dearest C-STORE load of each ring.
func MeasuredIn(r *Report) (list []Measurement, err error) {
	by := map[int]Measurement{}
	stores := "" // of the profile that was asked for, which comes first
	for _, row := range r.Rows {
		sites := 1
		if row.Target != "osteon, one node" {
			if n, _ := fmt.Sscanf(row.Target, "osteon, %d sites", &sites); n != 1 {
				continue
			}
		}
		work, _, _ := strings.Cut(row.Scenario, ",")
		if stores == "" && strings.HasPrefix(work, "C-STORE ") {
			stores = work
		}
		if work != stores || row.CPUPerGB == 0 || row.Errors > 0 {
			continue
		}
		m := by[sites]
		m.Sites, m.From = sites, fmt.Sprintf("%s on %d x %s, %s", strings.Join(r.Command, " "), r.Machine.CPUs, r.Machine.Processor, r.Began.Format("2006-01-02"))
		m.CPUPerGB, m.SentPerByte = max(m.CPUPerGB, row.CPUPerGB), max(m.SentPerByte, row.SentPerByte())
		if row.Workers == 1 && row.Window == 0 {
			m.MBPerAssociation = row.MBSecond
		}
		by[sites] = m
	}
	for _, sites := range slices.Sorted(maps.Keys(by)) {
		list = append(list, by[sites])
	}
	if len(list) == 0 {
		return nil, errors.New("the report has no C-STORE of Osteon with its processor time: make one with osteon bench peers")
	}
	return list, nil
}

// Plan is what a hospital group needs. Sizes are in bytes.
type Plan struct {
	YearBytes float64 `json:"yearBytes"` // received in the first year
	KeptBytes float64 `json:"keptBytes"` // at the end, as received
	// CompressedBytes is KeptBytes after compression by Ratio, without redundancy.
	CompressedBytes float64 `json:"compressedBytes"`
	Ratio           float64 `json:"ratio"`
	// DenseBytes is about how much of CompressedBytes dense packs would save. Layouts do not count on it.
	DenseBytes float64 `json:"denseBytes"`
	// PeakMBSecond is what arrives in the busiest hour of the last year, in 10^6 bytes a second at all sites together.
	PeakMBSecond float64 `json:"peakMBPerSecond"`
	PeakCores    float64 `json:"peakCores"` // that storing and sealing then keep busy, in all
	// Layouts are rings that suffice, the one with fewest nodes first; further nodes make shards smaller, or safer.
	Layouts     []Layout    `json:"layouts"`
	Measurement Measurement `json:"measurement"`
	Assumptions []string    `json:"assumptions"`
}

// Layout is one way to build the ring.
type Layout struct {
	NodesPerSite int           `json:"nodesPerSite"`
	DisksPerNode int           `json:"disksPerNode"`
	Geometry     string        `json:"geometry"`
	Overhead     float64       `json:"overhead"`
	Survives     place.Survive `json:"survives"`
	StoredBytes  float64       `json:"storedBytes"` // at the end, with redundancy
	// LineMbit is the line that each site needs, in 10^6 bits a second in each direction. It carries
	// the busiest hour, and a rebuild or the opening of an earlier study.
	LineMbit float64 `json:"lineMbitPerSecond"`
	// RepairDays is the time to rebuild a full node on that line, at the default repair.rate.
	RepairDays float64 `json:"repairDays"`
	// DailyMbit is the busiest hour alone, and DailyRepairDays the time of a rebuild on such a line.
	DailyMbit       float64 `json:"dailyMbitPerSecond"`
	DailyRepairDays float64 `json:"dailyRepairDays"`
	// OutageDays is how long the other sites can store without one site, at the end.
	OutageDays float64 `json:"outageDays"`
}

// What a plan assumes beside what it was told.
const (
	workdays      = 250  // a year, with what weekends have counted into them
	diskFull      = 0.80 // of a disk, at most: room for journals, second encodes and what moves
	coresBusy     = 0.5  // of a node's, at most
	readsPerStudy = 2    // each study leaves whole so often, to readers and as a prior
	repairRate    = 16 << 20
	nodesMax      = 20 // a site
	layoutsMax    = 3
	ratioMax      = 100
	denseShare    = 0.3  // of a pack, that its dense form saves
	denseYears    = 0.25 // after which a study becomes dense
)

// NewPlan says what is needed.
func NewPlan(q PlanRequest) (*Plan, error) {
	q.KeepYears, q.Disks, q.Cores = cmp.Or(q.KeepYears, 10), cmp.Or(q.Disks, 12), cmp.Or(q.Cores, 16)
	q.DiskBytes, q.Ratio = cmp.Or(q.DiskBytes, 16e12), cmp.Or(q.Ratio, 1)
	if q.Measured == nil {
		q.Measured = Measured
	}
	if q.StudiesPerYear <= 0 || q.Sites <= 0 || q.Sites > 26 || q.KeepYears < 0 || q.Disks < 0 || q.Cores < 0 || q.DiskBytes < 0 || q.Growth <= -1 {
		return nil, errors.New("want studies a year, 1 to 26 sites, and no negative number")
	}
	if !(q.Ratio >= 1 && q.Ratio <= ratioMax) {
		return nil, fmt.Errorf("compression ratio %g: want 1 to %d", q.Ratio, ratioMax)
	}
	perStudy, mix, err := studyBytes(q.Mix)
	if err != nil {
		return nil, err
	}
	p := &Plan{YearBytes: perStudy * float64(q.StudiesPerYear), Measurement: closest(q.Measured, q.Sites)}
	year := p.YearBytes
	for range q.KeepYears {
		p.KeptBytes += year
		p.PeakMBSecond = year / workdays * busiest() / 3600 / 1e6
		year *= 1 + q.Growth
	}
	p.Ratio, p.CompressedBytes = q.Ratio, p.KeptBytes/q.Ratio
	p.DenseBytes = denseShare * (p.KeptBytes - year/(1+q.Growth)*denseYears) / q.Ratio
	p.PeakCores = p.PeakMBSecond / 1e3 * p.Measurement.CPUPerGB
	var missing error
	for nodes := 1; nodes <= nodesMax && len(p.Layouts) < layoutsMax; nodes++ {
		l, err := p.layout(q, nodes, year/(1+q.Growth))
		switch {
		case errors.Is(err, place.ErrCannotMeet):
			missing = err // further nodes may do it
		case err != nil:
			return nil, err
		case l.DisksPerNode <= q.Disks && p.PeakCores <= float64(q.Sites*nodes*q.Cores)*coresBusy:
			p.Layouts = append(p.Layouts, l)
		}
	}
	if len(p.Layouts) == 0 {
		return nil, errors.Join(fmt.Errorf("%d nodes a site do not do it: want larger disks, more of them, or more sites", nodesMax), missing)
	}
	p.assume(q, mix, perStudy)
	return p, nil
}

// layout takes the geometry that a ring of so many nodes a site would choose, and what follows from it.
func (p *Plan) layout(q PlanRequest, perSite int, lastYear float64) (l Layout, err error) {
	var nodes []place.Node
	for s := range q.Sites {
		for i := range perSite {
			nodes = append(nodes, place.Node{ID: place.NodeID{byte(s + 1), byte(i + 1)}, Disk: place.DiskID{byte(s + 1), byte(i + 1)},
				Site: place.SiteID(rune('a' + s)), Live: true, Data: true})
		}
	}
	if err := place.Check(nodes, q.Survive); err != nil {
		return l, err
	}
	plan, err := place.Choose(nodes, q.Survive, []byte("plan"))
	if err != nil {
		return l, err
	}
	l = Layout{NodesPerSite: perSite, Geometry: plan.Geometry.String(), Overhead: plan.Geometry.Overhead(), Survives: plan.Survives}
	l.StoredBytes = p.CompressedBytes * l.Overhead
	perNode := l.StoredBytes / float64(len(nodes))
	l.DisksPerNode = int(math.Ceil(perNode / (q.DiskBytes * diskFull)))
	if q.Sites > 1 {
		l.DailyMbit = p.PeakMBSecond * 8 * p.crossing(plan, q.Sites, perSite) / float64(q.Sites)
	}
	if l.DisksPerNode <= q.Disks {
		ring := modelOf(nodes, q.Survive, perNode, lastYear/365/q.Ratio)
		l.sizeDisks(ring, q, perNode)
		l.sizeLine(ring, p.YearBytes/float64(q.StudiesPerYear)/q.Ratio)
	}
	return l, nil
}

// crossing is how many bytes go from site to site for each that any of them receives.
func (p *Plan) crossing(plan place.Plan, sites, perSite int) float64 {
	here, k := 0, float64(plan.Geometry.K)
	for _, slot := range plan.Placement {
		if slot.Site == plan.Placement[0].Site {
			here++
		}
	}
	// A second copy while it is fresh, and the shards of other sites once it is sealed; readers fetch the data that their site lacks.
	stored := (1 + float64(plan.Geometry.N()-here)/k) / p.Ratio
	if p.Measurement.SentPerByte > 0 && p.Measurement.Sites == sites && perSite == 1 {
		stored = p.Measurement.SentPerByte
	}
	return stored + readsPerStudy*max(0, k-float64(here))/k/p.Ratio
}

// studyBytes returns the mean size of a study and the mix in words.
func studyBytes(mix map[string]float64) (mean float64, words string, err error) {
	sizes, shares := map[string]float64{}, map[string]float64{}
	for name, p := range Profiles {
		sizes[name] = float64(p.PixelBytes()) * float64(p.Instances)
	}
	for _, m := range hospital {
		p := m.study()
		sizes[m.profile] = float64(p.PixelBytes()) * float64(p.Instances)
		if mix == nil {
			shares[m.profile] = m.share
		}
	}
	maps.Copy(shares, mix)
	var total float64
	for name, share := range shares {
		if _, ok := sizes[name]; !ok || share < 0 {
			return 0, "", fmt.Errorf("mix %s=%g: want one of %s and no negative number", name, share, strings.Join(slices.Sorted(maps.Keys(sizes)), ", "))
		}
		total += share
	}
	if total == 0 {
		return 0, "", errors.New("the mix is empty")
	}
	var list []string
	for _, name := range slices.Sorted(maps.Keys(shares)) {
		mean += sizes[name] * shares[name] / total
		list = append(list, fmt.Sprintf("%s %.0f %% of %.0f MB", name, 100*shares[name]/total, sizes[name]/1e6))
	}
	return mean, strings.Join(list, ", "), nil
}

// busiest is the share of a day that its busiest hour has.
func busiest() float64 {
	var total float64
	for _, h := range hours {
		total += h
	}
	return slices.Max(hours[:]) / total
}

// closest returns the measurement of the ring whose number of sites is nearest; a single node tells nothing of several sites.
func closest(list []Measurement, sites int) Measurement {
	return slices.MinFunc(list, func(a, b Measurement) int {
		distance := func(m Measurement) int {
			d := max(m.Sites-sites, sites-m.Sites)
			if (m.Sites == 1) != (sites == 1) {
				d += 100
			}
			return d
		}
		return cmp.Compare(distance(a), distance(b))
	})
}

func (p *Plan) assume(q PlanRequest, mix string, perStudy float64) {
	m := p.Measurement
	say := func(format string, args ...any) { p.Assumptions = append(p.Assumptions, fmt.Sprintf(format, args...)) }
	say("a study has %.0f MB as received: %s", perStudy/1e6, mix)
	say("images compress %g to 1; osteon status shows the ratio of a running ring, and images that arrive compressed have 1", q.Ratio)
	say("dense packs save %.0f %% of studies older than 90 days, and nothing of JPEG 2000, lossy JPEG or video; the table does not count on it", 100*denseShare)
	say("%g %% more studies each year; everything is kept %d years", 100*q.Growth, q.KeepYears)
	say("%d working days a year, %.0f %% of a day's studies in its busiest hour, spread evenly over the sites", workdays, 100*busiest())
	say("a node has up to %d disks of %.0f TB and %d cores; disks are filled to %.0f %%, cores to %.0f %%", q.Disks, q.DiskBytes/1e12, q.Cores, 100*diskFull, 100*coresBusy)
	say("each study is read whole %d times, at any site", readsPerStudy)
	say("storing and sealing cost %.1f CPU seconds a GB over %d sites, and one association stores %.0f MB/s (%s)", m.CPUPerGB, m.Sites, m.MBPerAssociation, m.From)
	say("a node rebuilds at %d MiB/s (repair.rate), and four times as fast for packs in danger; a replacement takes 3 days to come", repairRate>>20)
	if q.Sites > 1 {
		say("the line lets a rebuild end in %d days if repair.rate does, and brings an earlier study in %d seconds", rebuildDays, openSeconds)
		say("the disks leave room for the new studies of 14 days without a site; a ring of two sites has a witness")
	}
}
