package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/route"
	"osteon/node/admin"
)

type deviceRuleCmd struct {
	Add    ruleAddCmd    `cmd:"" help:"Add a rule that changes or refuses what one device sends or receives. It copies, replaces, sets and removes, in that order."`
	List   ruleListCmd   `cmd:"" help:"List the rules, with the studies for which they failed."`
	Remove ruleRemoveCmd `cmd:"" help:"Remove a rule. Its corrections stay until you undo them."`
	Test   ruleTestCmd   `cmd:"" help:"Show what a saved rule would do to past studies. Nothing is changed."`
}

type ruleTestCmd struct {
	Name  string `arg:"" help:"Name of the rule, such as ct1-issuer. A device's rules apply in the order of their names."`
	Date  string `help:"Try the studies of this day or range, such as 20240101-20240131." placeholder:"RANGE" xor:"which"`
	Study string `help:"Try this study only." placeholder:"UID" xor:"which"`
	Limit int    `help:"Number of studies to try, newest first. Default: 200." placeholder:"N"`
}

type ruleAddCmd struct {
	ruleTestCmd
	From         string   `help:"Apply the rule to what this AE sends." placeholder:"AE" xor:"device"`
	To           string   `help:"Apply the rule to what this AE receives." placeholder:"AE" xor:"device"`
	When         string   `help:"Condition in CEL, with the fields of a route. Default: every object." placeholder:"CONDITION"`
	Copy         []string `help:"Give an attribute the value of another, such as StudyID=AccessionNumber. Repeat for more." placeholder:"TARGET=SOURCE" sep:"none"`
	Replace      []string `help:"Replace the matches of a regular expression, such as 'PatientID=/^0+//'. The character after = separates the parts." placeholder:"KEYWORD=/OLD/NEW/" sep:"none"`
	Set          []string `help:"Set an attribute, such as IssuerOfPatientID=NORTH. Repeat for more." placeholder:"KEYWORD=VALUE" sep:"none"`
	Remove       []string `help:"Remove an attribute, named by its keyword or by a tag such as 0009,1001. Repeat for more." placeholder:"KEYWORD" sep:"none"`
	WriteAssumed bool     `help:"Write the assumed issuer and character set into the objects that name none."`
	Refuse       bool     `help:"Refuse the objects."`
	DryRun       bool     `help:"Show what the rule would do to past studies, and do not save it."`
}

func (c ruleAddCmd) rule() (route.DeviceRule, error) {
	r := route.DeviceRule{Name: c.Name, From: c.From, To: c.To, When: c.When, Refuse: c.Refuse, WriteAssumed: c.WriteAssumed}
	if c.From+c.To == "" {
		return r, fmt.Errorf("%w: name the device with --from or --to", term.ErrUsage)
	} else if !c.DryRun && c.ruleTestCmd != (ruleTestCmd{Name: c.Name}) {
		return r, fmt.Errorf("%w: --date, --study and --limit need --dry-run; a saved rule changes no past study", term.ErrUsage)
	}
	actions := []string{dicom.EditCopy, dicom.EditReplace, dicom.EditSet, dicom.EditRemove}
	for i, typed := range [][]string{c.Copy, c.Replace, c.Set, c.Remove} {
		for _, text := range typed {
			e, isValid := dicom.Edit{Action: actions[i]}, false
			e.Attribute, e.Value, isValid = strings.Cut(text, "=")
			switch e.Action {
			case dicom.EditCopy:
				e.From, e.Value = e.Value, ""
			case dicom.EditReplace:
				parts := strings.Split(e.Value, e.Value[:min(1, len(e.Value))])
				if isValid = len(parts) == 4 && parts[3] == ""; isValid {
					e.Pattern, e.Value = parts[1], parts[2]
				}
			case dicom.EditRemove:
				isValid = !isValid
			}
			if !isValid {
				return r, fmt.Errorf("%w: --%s %.80q has the wrong form; see osteon help rule add", term.ErrUsage, e.Action, text)
			}
			r.Edits = append(r.Edits, e)
		}
	}
	return r, nil
}

func (c ruleAddCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := c.rule()
	if err == nil && c.DryRun {
		return c.try(ctx, g, client, r)
	} else if err == nil {
		r, err = client.AddDeviceRule(ctx, r)
	}
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printDeviceRules(w, route.DeviceStatus{DeviceRule: r}) })
}

func (c ruleTestCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	return c.try(ctx, g, client, route.DeviceRule{Name: c.Name})
}

func (c ruleTestCmd) try(ctx context.Context, g *Globals, client *admin.Client, rule route.DeviceRule) error {
	r, err := client.TestDeviceRule(ctx, route.DeviceTrial{Rule: rule, Date: c.Date, Study: c.Study, Limit: c.Limit})
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) {
		if len(r.Effects) > 0 {
			t := newTable(w, "STUDY", "SERIES", "ATTRIBUTE", "WAS", "WOULD BE")
			for _, e := range r.Effects {
				if e.Refused {
					e.Now = "refused"
				} else if e.Error != "" {
					e.Now = "failed: " + e.Error
				}
				t.row(e.Study, e.Series, e.Attribute, e.Was, e.Now)
			}
			t.flush()
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "Tried %s. Nothing was changed.\n", term.NumberOf(r.Tested, "series", "series"))
		if r.More {
			fmt.Fprintln(w, "There are older studies. Raise --limit, or give --date.")
		}
	})
}

type ruleListCmd struct{}

func (ruleListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.DeviceRules(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) { printDeviceRules(w, list...) })
}

func printDeviceRules(w io.Writer, list ...route.DeviceStatus) {
	if len(list) == 0 {
		fmt.Fprintln(w, "There is no rule. Add one with osteon rule add.")
		return
	}
	t := newTable(w, "NAME", "FROM", "TO", "WHEN", "DOES")
	for _, r := range list {
		var does []string
		if r.WriteAssumed {
			does = append(does, "write what is assumed")
		}
		for _, e := range r.Edits {
			operand := map[string]string{dicom.EditSet: "=" + e.Value, dicom.EditCopy: "=" + e.From, dicom.EditReplace: "=/" + e.Pattern + "/" + e.Value + "/"}
			does = append(does, e.Action+" "+e.Attribute+operand[e.Action])
		}
		t.row(r.Name, r.From, r.To, strings.Join(strings.Fields(r.When), " "), cmp.Or(strings.Join(does, "; "), "refuse"))
	}
	t.flush()
	for _, r := range list {
		if r.Mistake != "" {
			fmt.Fprintf(w, "\nThe rule %s cannot apply: %s.\n", term.Escape(r.Name), term.Escape(r.Mistake))
		}
		if r.Failed > 0 {
			fmt.Fprintf(w, "\nThe rule %s failed for %s. Nothing was lost.\n", term.Escape(r.Name), term.NumberOf(r.Failed, "study", "studies"))
			printRuleFaults(w, r.Faults)
		}
	}
}

type ruleRemoveCmd struct {
	Name string `arg:"" help:"Name of the rule, as shown by osteon rule list."`
}

func (c ruleRemoveCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if err := client.RemoveDeviceRule(ctx, c.Name); err != nil {
		return err
	}
	return g.print(map[string]string{"name": c.Name, "state": "removed"}, func(w io.Writer) {
		fmt.Fprintf(w, "%[1]s removed. To undo its corrections, run: osteon qc undo --rule %[1]s --reason TEXT --dry-run\n", term.Escape(c.Name))
	})
}
