package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/node/admin"
)

// questionFilter holds the flags that select questions.
type questionFilter struct {
	Kind    string `kind:"id" help:"Only questions of this kind, such as identity, duplicate or digest." placeholder:"KIND"`
	Source  string `kind:"id" help:"Only questions about what this AE has sent." placeholder:"AE"`
	Site    string `kind:"id" help:"Only questions about what has arrived at this site." placeholder:"SITE"`
	Patient string `help:"Only questions about this patient: words of a name, a part of an ID, or ID^^^ISSUER." placeholder:"TEXT"`
	Sure    bool   `help:"Only the likely duplicates that need no review."`
}

func (f questionFilter) search() admin.QuestionSearch {
	return admin.QuestionSearch{QuestionFilter: admin.QuestionFilter{Kind: f.Kind, Source: f.Source, Site: f.Site, Patient: f.Patient, Sure: f.Sure}}
}

// findQuestions returns up to most questions as one page, or all if most is 0.
func findQuestions(ctx context.Context, client *admin.Client, req admin.QuestionSearch, most int) (all admin.QuestionPage, _ error) {
	for {
		if req.Limit = admin.QuestionsMax; most > 0 {
			req.Limit = min(req.Limit, most-len(all.Questions))
		}
		page, err := client.SearchQuestions(ctx, req)
		if req.After == "" {
			all = page
		} else {
			all.Questions, all.Next = append(all.Questions, page.Questions...), page.Next
		}
		if req.After = page.Next; err != nil || page.Next == "" || len(all.Questions) == most {
			return all, err
		}
	}
}

type qcListCmd struct {
	questionFilter
	Limit *int `help:"Show at most this many questions, or all with 0. The default is 50." placeholder:"N"`
}

func (c qcListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if c.Limit != nil && *c.Limit < 0 {
		return fmt.Errorf("%w: --limit: give a number of questions, or 0 for all", term.ErrUsage)
	}
	isPlain := c == qcListCmd{}
	if isPlain && g.JSON {
		return listEveryQuestion(ctx, g, client)
	}
	page, err := findQuestions(ctx, client, c.search(), *cmp.Or(c.Limit, new(50)))
	if isPlain && errors.Is(err, admin.ErrOlderNode) {
		return listEveryQuestion(ctx, g, client)
	} else if err != nil {
		return err
	}
	return g.print(page.Questions, func(w io.Writer) {
		if len(page.Questions) == 0 && c.questionFilter != (questionFilter{}) {
			fmt.Fprintln(w, "No open question matches.")
			return
		}
		if printQuestions(w, page.Questions); isPlain {
			printOldCopies(ctx, w, client)
		}
		if page.Next != "" && page.Total > len(page.Questions) {
			fmt.Fprintf(w, "These are the first %d of %d, without likely duplicates. Add a filter, or --limit 0 for all.\n", len(page.Questions), page.Total)
		} else if page.Next != "" {
			fmt.Fprintln(w, "More are open. Add a filter, or --limit 0 for all.")
		}
	})
}

// listEveryQuestion lists one question for each study.
func listEveryQuestion(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Questions(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) { printQuestions(w, list) })
}

func printQuestions(w io.Writer, list []admin.Question) {
	images := slices.DeleteFunc(slices.Clone(list), func(q admin.Question) bool { return q.Doubt != nil })
	if len(list) == 0 {
		fmt.Fprintln(w, "No questions are open.")
	} else if len(images) > 0 {
		t := newTable(w, "QUESTION", "SINCE", "STUDY", "INSTANCE", "SOURCE", "PATIENT")
		for _, q := range images {
			t.row(q.ID, q.At.Local().Format(time.DateTime), q.Study, cmp.Or(q.SOPInstanceUID, "(whole study)"), cmp.Or(q.Source, "-"), patientsOf(q))
		}
		t.flush()
	}
	if len(images) < len(list) {
		printDoubts(w, slices.DeleteFunc(slices.Clone(list), func(q admin.Question) bool { return q.Doubt == nil }))
	}
}

func describedID(d admin.Description) string {
	if d.Issuer == "" {
		return d.ID
	}
	return d.ID + "^^^" + d.Issuer
}

func describedAs(d admin.Description) string {
	return oneLine(d.Name + " " + d.BirthDate + " " + d.Sex)
}

// patientsOf returns the ID of a question about images, and each description with its number of studies.
func patientsOf(q admin.Question) string {
	var parts []string
	for _, d := range q.Descriptions {
		if parts = append(parts, describedAs(d)); q.Kind == "identity" {
			parts[len(parts)-1] += fmt.Sprintf(" (%d)", len(d.Studies))
		}
	}
	if len(parts) == 0 {
		return "-"
	}
	text := describedID(q.Descriptions[0]) + ": " + strings.Join(parts, " / ")
	if q.InCare {
		text += ", in care"
	}
	return text
}

// printDescriptions lists the studies under the ID of a question by what they say about their patient.
func printDescriptions(w io.Writer, list []admin.Description) {
	for _, d := range list {
		state := "counts as the patient"
		if d.InQuestion {
			state = strings.TrimSpace("in question " + d.Question)
		}
		fmt.Fprintf(w, "%s  %s: %s, %s\n", term.Escape(describedID(d)), term.Escape(describedAs(d)), term.NumberOf(len(d.Studies), "study", "studies"), state)
		for i, uid := range d.Studies {
			fmt.Fprintf(w, "    %-8s  %s\n", term.Escape(d.Exams[i]), term.Escape(uid))
		}
	}
}

type qcAnswerCmd struct {
	Answer string `arg:"" help:"The answer, as for osteon qc resolve: keep, serve, both or link." enum:"keep,serve,both,link"`
	questionFilter
	Why     string `help:"Reason for the change. It is recorded in the history." required:""`
	DryRun  bool   `help:"Show the questions that the filters select and the code for --confirm, but change nothing."`
	Confirm string `kind:"id" help:"Answer exactly the questions of the dry run that printed this code." placeholder:"CODE"`
}

// previewedMax is how many questions a dry run shows.
const previewedMax = 20

// codeOf identifies the questions that were open at a time, with their studies.
func codeOf(until time.Time, answer string, list []admin.Question) string {
	var lines []string
	for _, q := range list {
		line := q.ID
		for _, d := range q.Descriptions {
			if d.InQuestion {
				line += fmt.Sprint(d.Studies)
			}
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return fmt.Sprintf("%x-%.6x", until.UnixNano(), sha256.Sum256(fmt.Append(nil, answer, lines)))
}

func (c qcAnswerCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	req, isDry := c.search(), c.DryRun || c.Confirm == ""
	if c.Kind == "" && !c.Sure {
		return fmt.Errorf("%w: an answer means something else for each kind of question; add --kind or --sure", term.ErrUsage)
	}
	if stamp := int64(0); !isDry {
		if _, err := fmt.Sscanf(c.Confirm, "%x-", &stamp); err != nil {
			return fmt.Errorf("%w: the confirmation code is not valid; take it from a dry run", term.ErrUsage)
		}
		req.Until = time.Unix(0, stamp)
	}
	page, err := findQuestions(ctx, client, req, 0)
	if err != nil {
		return err
	}
	for i := 0; i < len(page.Questions) && isDry; i++ { // by the ring's time, which this machine may not have
		if at := page.Questions[i].At; at.After(req.Until) {
			req.Until = at
		}
	}
	code := codeOf(req.Until, c.Answer, page.Questions)
	if !isDry && code != c.Confirm {
		return fmt.Errorf("%w: the selected questions differ from those of the dry run, so nothing was answered; repeat the dry run", term.ErrUsage)
	}
	sum := bulkResult{BulkOutcome: admin.BulkOutcome{Left: []admin.Left{}}, DryRun: isDry}
	for part := range slices.Chunk(page.Questions, admin.QuestionsMax) {
		b := admin.BulkAnswer{Answer: c.Answer, Why: c.Why, Batch: sum.Batch}
		for _, q := range part {
			b.Questions = append(b.Questions, q.ID)
		}
		if err := sum.add(client.AnswerMany(ctx, b, isDry)); err != nil {
			return err
		}
	}
	if isDry && sum.Answered > 0 {
		sum.Confirm = code
	}
	err = g.print(sum, func(w io.Writer) {
		if isDry {
			printQuestions(w, page.Questions[:min(len(page.Questions), previewedMax)])
		}
		if isDry && len(page.Questions) > previewedMax {
			fmt.Fprintf(w, "These are the first %d. osteon qc list --limit 0 lists all with the same filters.\n", previewedMax)
		}
		sum.print(w, fmt.Sprintf("%s with %s", term.NumberOf(sum.Answered, "question", "questions"), c.Answer), "answer", "Answered")
	})
	if err == nil && isDry && !c.DryRun { // so that a script cannot mistake it for the answer
		return fmt.Errorf("%w: nothing was answered; a bulk answer needs --confirm with the code of its dry run", term.ErrUsage)
	}
	return cmp.Or(err, sum.partly())
}

// A bulkResult adds up the calls of one bulk decision.
type bulkResult struct {
	admin.BulkOutcome
	DryRun  bool   `json:"dry_run"`
	Confirm string `json:"confirm,omitempty"`
}

func (r *bulkResult) add(o admin.BulkOutcome, err error) error {
	if err != nil && r.Batch != "" {
		return fmt.Errorf("%d decisions of the batch %s were made before this error: %w", r.Answered, r.Batch, err)
	}
	r.Batch, r.Next, r.Left = o.Batch, o.Next, append(r.Left, o.Left...)
	r.Answered, r.Studies, r.Conflicts, r.Grants = r.Answered+o.Answered, r.Studies+o.Studies, r.Conflicts+o.Conflicts, r.Grants+o.Grants
	return err
}

func (r *bulkResult) partly() error {
	if r.DryRun || len(r.Left) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %d stayed as they were", term.ErrPartly, len(r.Left))
}

func (r *bulkResult) print(w io.Writer, what, verb, past string) {
	for _, left := range r.Left {
		fmt.Fprintf(w, "Left out: %s: %s\n", term.Escape(left.ID), term.Escape(left.Why))
	}
	if r.DryRun {
		past = "This would " + verb
	}
	if fmt.Fprintf(w, "%s %s.\n", past, what); r.Studies > 0 && r.Studies != r.Answered {
		fmt.Fprintf(w, "That is %s.\n", term.NumberOf(r.Studies, "study", "studies"))
	}
	if r.Conflicts > 0 {
		fmt.Fprintf(w, "Warning: in %d of them the descriptions contradict each other. The studies take the known patient's name.\n", r.Conflicts)
	}
	if r.Grants > 0 {
		fmt.Fprintf(w, "%d shared links, sends or erasure requests name these studies. Each stops if its study becomes another person's.\n", r.Grants)
	}
	switch {
	case r.Confirm != "":
		fmt.Fprintf(w, "Dry run: nothing was changed. To go on, run the command without --dry-run and with --confirm %s\n", r.Confirm)
	case r.DryRun:
		fmt.Fprintln(w, "Dry run: nothing was changed.")
	case r.Answered > 0:
		fmt.Fprintf(w, "To undo it: osteon qc undo --batch %s --reason TEXT --dry-run\n", r.Batch)
	}
}

type qcIssuerCmd struct {
	Sender string `arg:"" help:"AE title of the sender. It must be registered with its issuer."`
	Why    string `help:"Reason for the change. It is recorded in the history." required:""`
	DryRun bool   `help:"Count the studies, but change nothing."`
}

func (c qcIssuerCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	sum := bulkResult{BulkOutcome: admin.BulkOutcome{Left: []admin.Left{}}, DryRun: c.DryRun}
	for more := true; more; more = sum.Next != "" {
		req := admin.IssuerAssignment{Sender: c.Sender, Why: c.Why, Batch: sum.Batch, After: sum.Next}
		if err := sum.add(client.AssignIssuer(ctx, req, c.DryRun)); err != nil {
			return err
		}
	}
	err := g.print(sum, func(w io.Writer) {
		sum.print(w, term.NumberOf(sum.Answered, "study", "studies")+" the issuer of "+term.Escape(c.Sender), "give", "Gave")
	})
	return cmp.Or(err, sum.partly())
}
