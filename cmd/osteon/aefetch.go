package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/remote"
	"osteon/node/admin"
	"osteon/node/config"
)

// archiveKeys say which studies of another archive are meant.
type archiveKeys struct {
	Patient   string   `help:"Only studies with this Patient ID, or ID^^^ISSUER." placeholder:"ID"`
	Accession string   `help:"Only studies with this accession number." placeholder:"NUMBER"`
	Date      string   `help:"Only studies from these dates: YYYYMMDD, YYYYMMDD-YYYYMMDD, or YYYYMMDD- for that day until today." placeholder:"DATE"`
	Modality  string   `help:"Only studies with this modality, such as CT." placeholder:"MODALITY"`
	Key       []string `help:"Filter by another study attribute, such as StudyDescription=*KNEE*. If repeated, all conditions must match." placeholder:"KEYWORD=VALUE" sep:"none"`
}

// clean puts the flags into the form of a C-FIND. The node does the same for --key.
func (k *archiveKeys) clean(warn io.Writer) (err error) {
	for _, flag := range []struct {
		name  string
		value *string
		parse func(string) (string, error)
	}{{"patient", &k.Patient, parse.ID}, {"accession", &k.Accession, parse.ID}, {"date", &k.Date, parse.DateRange}} {
		if *flag.value == "" {
			continue
		}
		if *flag.value, err = flag.parse(*flag.value); err != nil {
			return fmt.Errorf("%w: --%s: %w", term.ErrUsage, flag.name, err)
		}
	}
	if k.Modality == "" || strings.ContainsAny(k.Modality, "*?") {
		return nil
	}
	codes, err := parse.Modalities(k.Modality)
	if err != nil {
		return fmt.Errorf("%w: --modality: %w", term.ErrUsage, err)
	}
	for _, code := range codes {
		if err := parse.CheckModality(code); err != nil { // an old archive may use private codes
			fmt.Fprintf(warn, "osteon: warning: --modality: %v\n", err)
		}
	}
	k.Modality = strings.Join(codes, `\`)
	return nil
}

func (k archiveKeys) isEmpty() bool {
	return k.Patient+k.Accession+k.Date+k.Modality == "" && len(k.Key) == 0
}

// studies lists the studies of one date or range of dates. It asks for each modality by itself,
// because few archives match a list of modalities.
func (k archiveKeys) studies(ctx context.Context, client *admin.Client, title, date string, patients bool) (list []admin.RemoteStudy, gaps []remote.Gap, err error) {
	list, seen := []admin.RemoteStudy{}, map[string]bool{}
	for _, modality := range strings.Split(k.Modality, `\`) {
		r := admin.FindRequest{Patients: patients}
		for _, key := range [][2]string{{"PatientID", k.Patient}, {"AccessionNumber", k.Accession}, {"StudyDate", date}, {"ModalitiesInStudy", modality}} {
			if key[1] != "" {
				r.Keys = append(r.Keys, key[0]+"="+key[1])
			}
		}
		r.Keys = append(r.Keys, k.Key...)
		found, more, err := client.StudiesAt(ctx, title, r)
		if err != nil {
			return nil, nil, err
		}
		gaps = append(gaps, more...)
		for _, s := range found {
			if !seen[s.Study] {
				seen[s.Study] = true
				list = append(list, s)
			}
		}
	}
	return list, gaps, nil
}

const raiseLimit = "if the other archive limits its search results, raise that limit and repeat the command"

func gapText(gap remote.Gap) string {
	return term.Escape(fmt.Sprintf("the list of studies for %s may be incomplete: %s", cmp.Or(gap.Query, "the whole archive"), gap.Why))
}

type aeFindCmd struct {
	Title string `arg:"" help:"AE title of the other archive, as shown by osteon ae list."`
	archiveKeys
	Patients bool `help:"Also show patient IDs and names."`
}

func (c aeFindCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if err := c.clean(g.stderr); err != nil {
		return err
	}
	list, gaps, err := c.studies(ctx, client, c.Title, c.Date, c.Patients)
	if err != nil {
		return err
	}
	err = g.print(list, func(w io.Writer) {
		columns := 6
		if c.Patients {
			columns = 8
		}
		t := newTable(w, []any{"DATE", "MODALITIES", "ACCESSION", "INSTANCES", "HERE", "STUDY", "PATIENT ID", "NAME"}[:columns]...)
		defer t.flush()
		for _, s := range list {
			t.row([]any{
				orNone(s.Date), orNone(strings.Join(s.Modalities, "/")), orNone(s.Accession), s.Instances, s.Here, s.Study, orNone(s.PatientID), orNone(s.PatientName),
			}[:columns]...)
		}
	})
	if err != nil || len(gaps) == 0 {
		return err
	}
	more := ""
	if len(gaps) > 1 {
		more = fmt.Sprintf(" (and so may %d more lists)", len(gaps)-1)
	}
	return fmt.Errorf("%w: %s%s; %s", term.ErrPartly, gapText(gaps[0]), more, raiseLimit)
}

type aeFetchCmd struct {
	Title string   `arg:"" help:"AE title of the other archive, as shown by osteon ae list."`
	UID   []string `arg:"" optional:"" help:"Study Instance UIDs to fetch. Default: all studies that match the filters."`
	archiveKeys
	By string `help:"Retrieval method: get (C-GET) or move (C-MOVE). For move, the other archive must know this ring's AE title and address. Default: whichever the other archive accepts." values:"get,move" placeholder:"HOW"`
}

const (
	// fetchTries is how often something is asked of another archive while studies of many days are fetched, fetchPause the time between: archives are
	// restarted now and then. After fetchLost studies in a row that could not be asked for, it is down.
	fetchTries = 3
	fetchPause = 20 * time.Second
	fetchLost  = 3
)

// fetching is what ae fetch prints, and how it comes to it.
type fetching struct {
	Studies int `json:"studies"`
	// Listed is the sum of Here, Deleted, Received and the instances of Failed.
	Listed   int              `json:"listed"`
	Here     int              `json:"here"`
	Deleted  int              `json:"deleted"`
	Received int              `json:"received"`
	Failed   []failedInstance `json:"failed"`
	// Lost are studies that could not be asked for.
	Lost []lostStudy `json:"lost"`
	// Empty are studies of which the other archive has no instance.
	Empty []string `json:"empty"`
	// Unproven are studies that may have more instances, and UnprovenLists queries that may have more studies.
	Unproven      []lostStudy  `json:"unproven"`
	UnprovenLists []remote.Gap `json:"unproven_lists"`

	g     *Globals
	admin *admin.Client
	cmd   *aeFetchCmd
	tries int
	lost  int // in a row
	// asked holds the studies of this run: an archive lists a study without a date for every day.
	asked map[string]bool
}

type failedInstance struct {
	Study string `json:"study"`
	exchange.NotFetched
}

type lostStudy struct {
	Study string `json:"study"`
	Why   string `json:"why"`
}

func (c aeFetchCmd) Run(ctx context.Context, g *Globals) error {
	if err := c.clean(g.stderr); err != nil {
		return err
	}
	if slices.ContainsFunc(c.Key, func(key string) bool { return strings.HasSuffix(parse.Trim(key), "=") || !strings.Contains(key, "=") }) {
		return fmt.Errorf("%w: a --key without a value matches every study: want KEYWORD=VALUE, or --patient '*' for all", term.ErrUsage)
	}
	if len(c.UID) == 0 && c.isEmpty() {
		return fmt.Errorf("%w: no studies are selected: give their UIDs, or use --date, --patient, --accession, --modality or --key", term.ErrUsage)
	}
	if len(c.UID) > 0 && !c.isEmpty() {
		return fmt.Errorf("%w: give either study UIDs or filters, not both", term.ErrUsage)
	}
	days, err := daysOf(c.Date, time.Now())
	if err != nil {
		return err
	}
	client, err := g.admin()
	if err != nil {
		return err
	}
	f := &fetching{
		g: g, admin: client, cmd: &c, tries: 1, asked: map[string]bool{},
		Failed: []failedInstance{}, Lost: []lostStudy{}, Empty: []string{}, Unproven: []lostStudy{}, UnprovenLists: []remote.Gap{},
	}
	if len(days) > 1 {
		f.tries = fetchTries
	}
	if len(c.UID) > 0 {
		err = f.all(ctx, c.UID)
	} else {
		err = f.days(ctx, days)
	}
	if perr := g.print(f, func(w io.Writer) { f.print(w) }); perr != nil {
		return perr
	}
	switch {
	case err != nil && f.Studies == 0:
		return err
	case err != nil:
		return fmt.Errorf("%w: %w", term.ErrPartly, err)
	case len(f.Failed)+len(f.Lost) > 0:
		return fmt.Errorf("%w: %d instances and %d studies did not arrive: run the same command again to fetch them", term.ErrPartly, len(f.Failed), len(f.Lost))
	case len(f.Unproven)+len(f.UnprovenLists) > 0:
		return fmt.Errorf("%w: %d studies and %d lists of studies could not be proven complete: keep the other archive running; %s", term.ErrPartly, len(f.Unproven), len(f.UnprovenLists), raiseLimit)
	}
	return nil
}

// daysOf returns the dates of a range one by one, the last one today at most; anything else as it is.
func daysOf(date string, now time.Time) (days []string, err error) {
	const layout = "20060102"
	from, to, isRange := strings.Cut(date, "-")
	if !isRange || from == "" {
		return []string{date}, nil
	}
	if to == "" {
		to = now.Format(layout)
	}
	first, err := time.Parse(layout, from)
	last, lerr := time.Parse(layout, to)
	if err != nil || lerr != nil || last.Before(first) {
		return nil, fmt.Errorf("%w: --date %.40q: want YYYYMMDD-YYYYMMDD, the earlier one first", term.ErrUsage, date)
	}
	for day := first; !day.After(last); day = day.AddDate(0, 0, 1) {
		days = append(days, day.Format(layout))
	}
	return days, nil
}

// days fetches what matches of each day. Those that are whole here cost queries only, so that the same command goes on where it was broken off.
func (f *fetching) days(ctx context.Context, days []string) error {
	for _, day := range days {
		var found []admin.RemoteStudy
		var gaps []remote.Gap
		if err := f.patiently(ctx, func() (err error) {
			found, gaps, err = f.cmd.studies(ctx, f.admin, f.cmd.Title, day, false)
			return err
		}); err != nil {
			return f.stopped(day, err)
		}
		f.UnprovenLists = append(f.UnprovenLists, gaps...)
		var uids []string
		for _, s := range found {
			if !f.asked[s.Study] {
				f.asked[s.Study] = true
				uids = append(uids, s.Study)
			}
		}
		before := *f
		if err := f.all(ctx, uids); err != nil {
			return f.stopped(day, err)
		}
		if len(days) > 1 && len(uids) > 0 && !f.g.JSON {
			fmt.Fprintf(f.g.stdout, "%s: %d studies, %d of %d instances came\n", day, len(uids), f.Received-before.Received, f.Listed-before.Listed)
		}
	}
	return nil
}

func (f *fetching) stopped(day string, err error) error {
	if f.tries == 1 {
		return err
	}
	_, to, _ := strings.Cut(f.cmd.Date, "-")
	return fmt.Errorf("stopped: %w; continue with --date %s-%s", err, day, to)
}

// all fetches studies one after the other.
func (f *fetching) all(ctx context.Context, uids []string) error {
	for _, uid := range uids {
		var r exchange.Fetched
		err := f.patiently(ctx, func() (err error) {
			r, err = f.one(ctx, uid)
			return err
		})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			f.Lost = append(f.Lost, lostStudy{uid, err.Error()})
			if !isAnswer(err) {
				f.lost++
			}
			if f.lost == fetchLost || len(uids) == 1 && f.tries == 1 {
				return err
			}
			continue
		}
		f.lost = 0
		f.Studies++
		if r.Unproven != "" {
			f.Unproven = append(f.Unproven, lostStudy{uid, r.Unproven})
		} else if r.Listed == 0 {
			f.Empty = append(f.Empty, uid)
		}
		f.Listed, f.Here, f.Deleted, f.Received = f.Listed+r.Listed, f.Here+r.Here, f.Deleted+r.Deleted, f.Received+r.Received
		for _, in := range r.Failed {
			f.Failed = append(f.Failed, failedInstance{uid, in})
		}
	}
	return nil
}

// one fetches a study, with a bar of its instances.
func (f *fetching) one(ctx context.Context, uid string) (exchange.Fetched, error) {
	bar := new(term.Progress)
	defer func() { bar.Done() }()
	return f.admin.Fetch(ctx, f.cmd.Title, admin.FetchRequest{Study: uid, By: f.cmd.By}, func(r exchange.Fetched) {
		if !bar.Shown() && r.Listed > 0 {
			bar = term.NewProgress(f.g.stderr, "instances", r.Listed)
		}
		bar.At(r.Here + r.Deleted + r.Received)
	})
}

// isAnswer reports whether err is about the request, and no sign that the other archive is down.
func isAnswer(err error) bool {
	return errors.Is(err, config.ErrUsage) || errors.Is(err, config.ErrNotFound)
}

// patiently repeats what fails, where it may be another thing later.
func (f *fetching) patiently(ctx context.Context, do func() error) error {
	for try := 1; ; try++ {
		err := do()
		if err == nil || try >= f.tries || isAnswer(err) {
			return err
		}
		fmt.Fprintf(f.g.stderr, "osteon: %v; retrying in %s\n", err, fetchPause)
		select {
		case <-ctx.Done():
			return err
		case <-time.After(fetchPause):
		}
	}
}

func (f *fetching) print(w io.Writer) {
	for _, uid := range f.Empty {
		fmt.Fprintf(w, "study %s is empty at the other archive\n", term.Escape(uid))
	}
	for _, s := range f.Lost {
		fmt.Fprintln(w, term.Escape(fmt.Sprintf("study %s: %s", s.Study, s.Why)))
	}
	for _, in := range f.Failed {
		fmt.Fprintln(w, term.Escape(fmt.Sprintf("instance %s of study %s: %s", in.SOPInstanceUID, in.Study, in.Why)))
	}
	for _, s := range f.Unproven {
		fmt.Fprintln(w, term.Escape(fmt.Sprintf("study %s may be incomplete: %s", s.Study, s.Why)))
	}
	for _, gap := range f.UnprovenLists {
		fmt.Fprintln(w, gapText(gap))
	}
	fmt.Fprintf(w, "%d studies with %d instances: %d were here, %d came, %d failed", f.Studies, f.Listed, f.Here, f.Received, len(f.Failed))
	if f.Deleted > 0 {
		fmt.Fprintf(w, ", %d were deleted here and not asked for", f.Deleted)
	}
	if n := len(f.Unproven) + len(f.UnprovenLists); n > 0 {
		fmt.Fprintf(w, "; %d studies or lists may be incomplete", n)
	}
	fmt.Fprintln(w)
}
