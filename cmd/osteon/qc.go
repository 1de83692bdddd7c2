package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/curate"
	"osteon/node/admin"
)

type qcCmd struct {
	List    qcListCmd    `cmd:"" help:"List the open questions: instances that conflict with stored ones, and doubts about who a patient is."`
	Show    qcShowCmd    `cmd:"" help:"Show how the two versions or patients in a question differ, and the possible answers."`
	Resolve qcResolveCmd `cmd:"" help:"Answer a question. osteon qc show lists the answers that fit it."`
	Answer  qcAnswerCmd  `cmd:"" help:"Give one answer to all questions that some filters select, after a dry run."`
	Issuer  qcIssuerCmd  `cmd:"" help:"Give the earlier studies of a sender the issuer that it is registered with now."`
	Discard qcDiscardCmd `cmd:"" help:"Permanently delete the conflicting versions of a question. The served versions stay."`
	History qcHistoryCmd `cmd:"" help:"List all answers and corrections, including those that were undone."`
	Undo    qcUndoCmd    `cmd:"" help:"Undo one answer or correction, or many by batch, sender, user, ID table or time. An answered question opens again."`

	Incomplete incompleteCmd `cmd:"" help:"List the studies that lack announced images, and accept them as complete."`
}

type qcShowCmd struct {
	ID string `arg:"" help:"ID of the question, as shown by osteon qc list."`
}

// asked says what a kind of question means.
var asked = map[string]string{
	"digest":  "a device has sent served instances again, with other content",
	"place":   "an instance with this UID is already served in another series or study",
	"patient": "the object names a different patient than its study",
	"erased":  "the object has the UID of an erased instance; it is stored but not served",
}

func (c qcShowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	q, err := client.Question(ctx, c.ID)
	if err != nil {
		return err
	}
	return g.print(q, func(w io.Writer) { printQuestion(w, q) })
}

func printQuestion(w io.Writer, q admin.Question) {
	if q.Doubt != nil {
		printDoubt(w, q)
		return
	}
	if q.Kind == "move" {
		printMoveQuestion(w, q)
		return
	}
	if q.Kind == "identity" || q.Kind == "order" {
		printStudyQuestion(w, q)
		return
	}
	fmt.Fprintf(w, "%s: %s\ninstance  %s\nstudy     %s\nseries    %s\n", q.ID, asked[q.Kind], q.SOPInstanceUID, q.Study, q.Series)
	if q.Versions > 1 {
		fmt.Fprintf(w, "versions  %d of this study, which one answer settles\n", q.Versions)
	}
	if q.ServedStudy != "" {
		fmt.Fprintln(w, "served in", q.ServedStudy)
	}
	if len(q.Differences) == 0 {
		fmt.Fprintln(w, "differs   in pixel data, long values or sequences, or only in how it is encoded; the compared attributes are equal")
	} else {
		printDifferences(w, q, "SERVED", "THIS ONE")
	}
	if printConsequences(w, q.Consequences); q.Kind == "patient" {
		printAnswer(w, q, "keep", "the study's patient is right")
		printAnswer(w, q, "serve", "the whole study belongs to this object's patient")
		printAnswer(w, q, "both", "the series becomes a study of this object's patient")
		fmt.Fprintln(w, "keep and serve settle all instances of the study that name this patient; both settles the series.")
		return
	}
	fmt.Fprintf(w, "next      osteon qc resolve %s keep --reason TEXT (or serve to use this version, or both to serve both)\n", q.ID)
}

// printStudyQuestion prints a study that contradicts its patient or its order.
func printStudyQuestion(w io.Writer, q admin.Question) {
	against, column := "the patient who has its Patient ID", "KNOWN PATIENT"
	if q.Kind == "order" {
		against, column = "the patient of its order", "ORDER"
	}
	fmt.Fprintf(w, "%s: the study contradicts %s\nstudy     %s\n", q.ID, against, q.Study)
	if q.Why != "" {
		fmt.Fprintln(w, "evidence ", q.Why)
	}
	printDifferences(w, q, "THIS STUDY", column)
	keep, alike := "the study belongs to the patient who has its ID, and takes their name", ""
	if q.Kind == "identity" && len(q.Descriptions) > 0 {
		printDescriptions(w, q.Descriptions)
		if n := len(q.Descriptions[0].Studies); n > 1 {
			keep, alike = fmt.Sprintf("all %d studies with this description belong to the patient who has the ID, and take their name", n), " --alike"
		}
	}
	printConsequences(w, q.Consequences)
	printAnswer(w, q, "keep", keep)
	if q.Kind == "order" {
		printAnswer(w, q, "serve", "it belongs to the order's patient")
	} else if len(q.Answers) > 1 {
		printAnswer(w, q, "serve", "the known patient loses the ID, and their studies stay in question")
	}
	fmt.Fprintf(w, "next      osteon study move %s --patient ID%s --reason TEXT (it belongs to somebody else)\n", q.Study, alike)
}

// printMoveQuestion prints a study whose move a person has to confirm.
func printMoveQuestion(w io.Writer, q admin.Question) {
	fmt.Fprintf(w, "%s: an earlier move has put images under this patient; check that they belong there\nstudy     %s\n", q.ID, q.Study)
	printDifferences(w, q, "THIS PATIENT", "RECEIVED AS")
	printConsequences(w, q.Consequences)
	printAnswer(w, q, "keep", "all images belong to this patient")
	fmt.Fprintln(w, "next      osteon qc undo NUMBER --reason TEXT (they do not; osteon qc history has the move's number)")
	fmt.Fprintln(w, "If the question stays after the undo, answer keep only if the remaining images are this patient's.")
}

func printDifferences(w io.Writer, q admin.Question, served, other string) {
	t := newTable(w, "ATTRIBUTE", served, other)
	defer t.flush()
	for _, d := range q.Differences {
		t.row(d.Keyword, oneLine(d.Served), oneLine(d.Other))
	}
}

// printAnswer names the person whom an answer gives the images. It leaves out an answer that does not fit.
func printAnswer(w io.Writer, q admin.Question, answer curate.Answer, meaning string) {
	if i := slices.IndexFunc(q.Answers, func(o curate.Outcome) bool { return o.Answer == answer }); i >= 0 {
		person := q.Answers[i].Text
		if born := q.Answers[i].BirthDate; born != "" {
			person += ", born " + born
		}
		meaning = term.Escape(person) + ": " + meaning
	} else if len(q.Answers) > 0 {
		return
	}
	fmt.Fprintf(w, "next      osteon qc resolve %s %s --reason TEXT (%s)\n", q.ID, answer, meaning)
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

type qcResolveCmd struct {
	ID     string `arg:"" help:"ID of the question, as shown by osteon qc list."`
	Answer string `arg:"" help:"keep: the served version is right. serve: the other version is right. both: they are two different instances. For a question about a study, keep: it belongs to the known patient of its ID; serve: to its order's patient, or the ID is this study's person's. osteon qc show names the person of each answer. For a question about patients, link: they are one person; apply: the HL7 message is right; keep: change nothing. For a rejection note, reject: hide what it names. For a message or a report that was not filed, drop: nobody needs it." enum:"keep,serve,both,link,apply,reject,drop"`
	Why    string `help:"Reason for the change. It is recorded in the history." required:""`
}

func (c qcResolveCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	decided, err := client.Settle(ctx, c.ID, admin.Answer{Answer: curate.Answer(c.Answer), Why: c.Why})
	if err != nil {
		return err
	}
	if decided.Number == 0 { // a question about patients
		return g.print(decided, func(w io.Writer) { fmt.Fprintf(w, "%s: answered with %s\n", decided.Question, decided.Kind) })
	}
	return g.print(decided, func(w io.Writer) {
		if printCorrection(w, decided); decided.Touched != nil {
			printConsequences(w, decided.Touched.Consequences)
		}
	})
}

type qcDiscardCmd struct {
	ID string `arg:"" help:"ID of the question, as shown by osteon qc list."`
}

func (c qcDiscardCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	q, err := client.Discard(ctx, c.ID)
	if err != nil {
		return err
	}
	return g.print(q, func(w io.Writer) {
		fmt.Fprintf(w, "%s: discarded %s; the space is freed when the pack is resealed\n", q.ID, term.NumberOf(max(1, q.Versions), "version", "versions"))
	})
}
