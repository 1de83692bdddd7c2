package main

import (
	"fmt"
	"io"

	"osteon/bench"
	"osteon/cmd/osteon/term"
	"osteon/erasure/place"
)

// benchPlanCmd sizes an archive.
type benchPlanCmd struct {
	Studies int                `name:"studies-per-year" required:"" help:"Number of studies per year, across all sites."`
	Mix     map[string]float64 `help:"Relative share of each kind of study, such as ct=20,mr=12,cr=50. Default: the mix of a general hospital." placeholder:"KIND=N,..." mapsep:","`
	Sites   int                `help:"Number of sites (data centres)." default:"3"`
	Keep    int                `name:"keep-years" help:"Number of years for which studies are kept." default:"10"`
	Growth  float64            `help:"Yearly growth in the number of studies, in percent."`
	Survive string             `help:"Failure that the data must survive: node, site, site+node or two-sites. Default: the strongest that the ring can meet." values:"node,site,site+node,two-sites"`
	DiskTB  float64            `name:"disk-tb" help:"Size of a disk in TB." default:"16"`
	Disks   int                `help:"Maximum number of disks per node." default:"12"`
	Cores   int                `help:"Number of CPU cores per node." default:"16"`
	Ratio   float64            `help:"Compression ratio: bytes received for each byte stored. Uncompressed CT reaches about 3, and images that arrive compressed 1." default:"2"`
	Rates   string             `help:"Use the rates in this report from osteon bench peers. Default: the rates built into this program." type:"existingfile" placeholder:"FILE"`
}

func (c *benchPlanCmd) Run(g *Globals) error {
	request := bench.PlanRequest{StudiesPerYear: c.Studies, Mix: c.Mix, Sites: c.Sites, KeepYears: c.Keep, Growth: c.Growth / 100,
		Survive: place.Survive(c.Survive), DiskBytes: c.DiskTB * 1e12, Disks: c.Disks, Cores: c.Cores, Ratio: c.Ratio}
	if c.Rates != "" {
		report, err := readReport(c.Rates)
		if err != nil {
			return err
		}
		if request.Measured, err = bench.MeasuredIn(report); err != nil {
			return fmt.Errorf("%s: %w", c.Rates, err)
		}
	}
	plan, err := bench.NewPlan(request)
	if err != nil {
		return fmt.Errorf("%w: %w", term.ErrUsage, err)
	}
	return g.print(plan, func(w io.Writer) { printPlan(w, c.Sites, plan) })
}

func printPlan(w io.Writer, sites int, p *bench.Plan) {
	fmt.Fprintf(w, "received  %.1f TB in the first year, %.1f TB kept in the end\n", p.YearBytes/1e12, p.KeptBytes/1e12)
	fmt.Fprintf(w, "stored    %.1f TB in the end at a compression of %g to 1, before redundancy\n", p.CompressedBytes/1e12, p.Ratio)
	fmt.Fprintf(w, "dense     packs would save about %.1f TB of that\n", p.DenseBytes/1e12)
	fmt.Fprintf(w, "peak      %.1f MB/s arrive in the busiest hour and keep %.1f cores busy in all\n\n", p.PeakMBSecond, p.PeakCores)
	t := newTable(w, "NODES", "DISKS A NODE", "DISKS", "STORED TB", "SHARDS", "SURVIVES", "BANDWIDTH PER SITE", "TIME TO REBUILD A NODE", "ROOM WITHOUT A SITE")
	for _, l := range p.Layouts {
		t.row(fmt.Sprintf("%d x %d", sites, l.NodesPerSite), l.DisksPerNode, sites*l.NodesPerSite*l.DisksPerNode,
			fmt.Sprintf("%.0f", l.StoredBytes/1e12), fmt.Sprintf("%s (%.2f)", l.Geometry, l.Overhead), l.Survives,
			fmt.Sprintf("%.0f Mbit/s", l.LineMbit), fmt.Sprintf("%.1f days", l.RepairDays),
			choose(sites > 1, fmt.Sprintf("%.0f days", l.OutageDays), "-"))
	}
	t.flush()
	if sites > 1 {
		fmt.Fprintln(w)
		for _, l := range p.Layouts {
			fmt.Fprintf(w, "%d x %d needs %.1f Mbit/s for its daily work. On such a line, a node's rebuild takes at least %.0f days.\n",
				sites, l.NodesPerSite, l.DailyMbit, l.DailyRepairDays)
		}
	}
	fmt.Fprintln(w, "\nThis assumes that")
	for _, a := range p.Assumptions {
		fmt.Fprintf(w, "- %s\n", a)
	}
}
