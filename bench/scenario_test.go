package bench

import (
	"bytes"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/erasure/place"
)

func TestArrivalsFollowTheDay(t *testing.T) {
	at := arrivals(10_000, 24*time.Hour, 3)
	if !slices.IsSorted(at) || at[0] < 0 || at[len(at)-1] > 24*time.Hour || !slices.Equal(at, arrivals(10_000, 24*time.Hour, 3)) {
		t.Fatal("arrivals are not in order, not within the day, or not the same again")
	}
	between := func(from, to int) (n int) {
		for _, a := range at {
			if a >= time.Duration(from)*time.Hour && a < time.Duration(to)*time.Hour {
				n++
			}
		}
		return n
	}
	if night, morning := between(0, 3), between(8, 11); morning < 10*night {
		t.Errorf("%d arrive in three hours of the night and %d in three of the morning", night, morning)
	}
}

// wanNode is what a relay has behind it: it sends back whatever comes over TCP and UDP.
func wanNode(t *testing.T, w *WAN) (advertise string) {
	t.Helper()
	listen, advertise, err := w.before()
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", listen)
	if err != nil {
		t.Fatal(err)
	}
	u, err := net.ListenPacket("udp", listen)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close(); u.Close() })
	go func() { // both end with their sockets
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { io.Copy(c, c); c.Close() }()
		}
	}()
	go func() {
		b := make([]byte, 2048)
		for {
			n, from, err := u.ReadFrom(b)
			if err != nil {
				return
			}
			u.WriteTo(b[:n], from)
		}
	}()
	return advertise
}

func TestWANDelaysAndLoses(t *testing.T) {
	const rtt = 30 * time.Millisecond
	w := NewWAN(Path{RTT: rtt, Rate: 100e6})
	defer w.Close()
	at := wanNode(t, w)

	c, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	sent := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	began := time.Now()
	go func() { c.Write(sent); c.(*net.TCPConn).CloseWrite() }()
	got, err := io.ReadAll(c)
	if err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("%d of %d bytes came back through TCP, %v", len(got), len(sent), err)
	}
	if took, least := time.Since(began), rtt+time.Duration(len(sent))*time.Second/100e6; judgeTime && took < least {
		t.Errorf("1 MiB came back after %s, a line of 800 Mbit/s takes %s", took, least)
	}

	u, err := net.Dial("udp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	began = time.Now()
	u.Write([]byte("ping"))
	b := make([]byte, 16)
	u.SetReadDeadline(time.Now().Add(time.Minute))
	if n, err := u.Read(b); err != nil || string(b[:n]) != "ping" || judgeTime && time.Since(began) < rtt {
		t.Errorf("UDP gave back %q after %s, %v; want ping after %s", b[:n], time.Since(began), err, rtt)
	}
	w.Set(Path{Loss: 1})
	u.Write([]byte("lost"))
	u.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if n, err := u.Read(b); err == nil {
		t.Errorf("%q came through a path that loses everything", b[:n])
	}
}

func TestPlan(t *testing.T) {
	mix := map[string]float64{"ct": 1}
	plan := func(q PlanRequest) *Plan {
		t.Helper()
		p, err := NewPlan(q)
		if err != nil {
			t.Fatalf("%+v: %v", q, err)
		}
		return p
	}
	p := plan(PlanRequest{StudiesPerYear: 100_000, Sites: 3, KeepYears: 2, Growth: 1, Mix: mix})
	year := 100_000.0 * 200 * 512 * 512 * 2
	if p.YearBytes != year || p.KeptBytes != 3*year {
		t.Errorf("%g bytes in the first year, %g after the second; want %g and %g", p.YearBytes, p.KeptBytes, year, 3*year)
	}
	for _, l := range p.Layouts {
		if l.StoredBytes != p.KeptBytes*l.Overhead || float64(3*l.NodesPerSite*l.DisksPerNode)*16e12 < l.StoredBytes || !l.Survives.Meets(place.SurviveSite) {
			t.Errorf("%+v does not hold %g bytes safely", l, p.KeptBytes)
		}
	}
	small := plan(PlanRequest{StudiesPerYear: 100_000, Sites: 3, KeepYears: 2, Growth: 1, Mix: mix, Ratio: 4})
	if got, plain := small.Layouts[0], p.Layouts[0]; small.KeptBytes != p.KeptBytes || 4*small.CompressedBytes != p.KeptBytes ||
		4*got.StoredBytes != plain.StoredBytes || 4*got.LineMbit != plain.LineMbit {
		t.Errorf("at 4 to 1: %+v, want a quarter of the disk and bandwidth of %+v", small, p)
	}
	if more := plan(PlanRequest{StudiesPerYear: 10_000_000, Sites: 3, KeepYears: 2, Growth: 1, Mix: mix}); more.Layouts[0].NodesPerSite <= p.Layouts[0].NodesPerSite {
		t.Errorf("a hundred times the studies need %d nodes a site, as many as before", more.Layouts[0].NodesPerSite)
	}
	for _, c := range []struct {
		q    PlanRequest
		says string
	}{
		{PlanRequest{Sites: 3}, "studies a year"},
		{PlanRequest{StudiesPerYear: 1, Sites: 3, Ratio: 0.5}, "compression ratio 0.5"},
		{PlanRequest{StudiesPerYear: 1, Sites: 3, Mix: map[string]float64{"xray": 1}}, "mix xray=1"},
		{PlanRequest{StudiesPerYear: 1, Sites: 1, Survive: place.SurviveSite}, "cannot survive"},
	} {
		if _, err := NewPlan(c.q); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%+v: %v, want %q", c.q, err, c.says)
		}
	}
}

func TestPlannedLineCarriesTheRebuild(t *testing.T) {
	p, err := NewPlan(PlanRequest{StudiesPerYear: 400_000, Sites: 3, Ratio: 2})
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range p.Layouts {
		node := l.StoredBytes / float64(3*l.NodesPerSite)
		if carried := (l.LineMbit - l.DailyMbit) * 1e6 / 8 * l.RepairDays * 86400; carried < node || l.OutageDays < 14 {
			t.Errorf("%+v carries %g of a node's %g bytes", l, carried, node)
		}
	}
	// A replacement makes 45 TB alone: in 31 days at repair.rate, and in about 348 at 12 Mbit/s.
	if l := p.Layouts[1]; l.NodesPerSite != 2 || int(l.RepairDays) != 3+31 || l.DailyRepairDays < 335 || l.DailyRepairDays > 370 {
		t.Errorf("3 x 2: %+v", l)
	}
}

// Rates of another machine come from a report of its own.
func TestPlanTakesRatesOfAReport(t *testing.T) {
	r := NewReport([]string{"osteon"})
	if _, err := MeasuredIn(r); err == nil {
		t.Error("an empty report has rates")
	}
	r.Rows = []Row{
		{Target: "osteon, 3 sites", Scenario: "C-STORE ct", Workers: 1, CPUPerGB: 9, MBSecond: 50, Bytes: 100, Links: []LinkBytes{{"a1", "b1", 150}, {"b1", "c1", 50}}},
		{Target: "osteon, 3 sites", Scenario: "C-STORE ct", Workers: 4, CPUPerGB: 11, MBSecond: 90, Bytes: 100},
		{Target: "orthanc", Scenario: "C-STORE ct", Workers: 1, CPUPerGB: 99},
	}
	list, err := MeasuredIn(r)
	if err != nil || len(list) != 1 || list[0].Sites != 3 || list[0].CPUPerGB != 11 || list[0].SentPerByte != 2 || list[0].MBPerAssociation != 50 {
		t.Errorf("took %+v, %v", list, err)
	}
}

func TestNothingIsFoundWhereNothingWasStored(t *testing.T) {
	r, err := Receive("BENCH", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	p := &play{ring: &Ring{Archive: &Archive{Target: Target{DIMSE: r.Address, AET: r.Title}}}}
	if found.Met(t.Context(), p) {
		t.Error("a study was found although every store load had errors")
	}
}
