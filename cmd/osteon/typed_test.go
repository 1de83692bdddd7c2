package main

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/node/admin"
	"osteon/node/config"
)

// parseWords parses a command line whose words are separated by |.
func parseWords(t *testing.T, line string) (*cli, error) {
	t.Helper()
	c := &cli{Globals: Globals{stdout: io.Discard, stderr: new(strings.Builder)}}
	parser, err := newParser(c, func(int) {})
	if err != nil {
		t.Fatal(err)
	}
	_, err = parser.Parse(strings.Split(line, "|"))
	return c, err
}

// describeParsed prints what was parsed.
func describeParsed(c *cli) string {
	parsed := *c
	parsed.stderr = nil
	return fmt.Sprintf("%+v", parsed)
}

func TestRepeatedFlagWarnsAndTheLastValueWins(t *testing.T) {
	for typed, clean := range map[string]string{
		"retention|set|t|--years=10|--years=30":                           "retention|set|t|--years=30",
		"patient|correct|1|--why=t|--set=PatientSex=M|--set=PatientSex=F": "patient|correct|1|--why=t|--set=PatientSex=F",
	} {
		got, err := parseWords(t, typed)
		want, cleanErr := parseWords(t, clean)
		if err != nil || cleanErr != nil || describeParsed(got) != describeParsed(want) || !strings.Contains(fmt.Sprint(got.stderr), "given twice") {
			t.Errorf("%q is not read as %q with a warning: %v, %v, %q", typed, clean, err, cleanErr, got.stderr)
		}
	}
	c, err := parseWords(t, "token|create|--valid=1h|--valid=2h")
	if err != nil || *c.Token.Create.Valid != 2*time.Hour {
		t.Errorf("an optional value given twice: %v", err)
	}
}

func TestOrdinaryFormsParseLikeCleanOnes(t *testing.T) {
	t.Setenv("OSTEON_DIR", "from-the-environment")
	for typed, clean := range map[string]string{
		"retention|set|t |--years=030|--until-age| 08":                      "retention|set|t|--years=30|--until-age=8",
		"retention|set|t|--years=1|--years=01|--modality=mg|--modality= CT": "retention|set|t|--years=1|--modality=MG,CT",
		"patient|merge| a\u00a0|1 ^^^ X|--why=t|--dir=d|--dir=d":            "patient|merge|a|1^^^X|--why=t|--dir=d",
		"study|erase| 1.2|[1.3]|--reason=t":                                 "study|erase|1.2|1.3|--reason=t",
		"site|pause| a|--for=2 days":                                        "site|pause|a|--for=48h",
		"survive|set|Two-Sites":                                             "survive|set|two-sites",
		"token|create|--role=Read, store":                                   "token|create|--role=read,store",
		"durability|--node-loss=0,04":                                       "durability|--node-loss=0.04",
	} {
		got, err := parseWords(t, typed)
		want, cleanErr := parseWords(t, clean)
		if err != nil || cleanErr != nil || describeParsed(got) != describeParsed(want) {
			t.Errorf("%q is not read as %q: %v, %v", typed, clean, err, cleanErr)
		}
	}
	if c, err := parseWords(t, "token|create|--valid=1w|--dir= d "); err != nil || *c.Token.Create.Valid != 168*time.Hour || c.Dir != " d " {
		t.Errorf("a week and a path with spaces: %v, directory %q", err, c.Dir)
	}
	for line, want := range map[string]string{
		"retention|set|t|--years=1.000":          "ambiguous",
		"retention|set|t|--years=1|--modality= ": "only spaces",
		"survive|set|none|--ae= ":                "only spaces",
		"patient|erase|^^^X|--reason=t":          "empty",
		"study|show|1.2,1.3":                     "not a UID",
		"study|undo|--why=t|--|-1":               "negative",
	} {
		if _, err := parseWords(t, line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", line, err, want)
		}
	}
}

// refuses runs a command whose words are separated by |. It must fail with a text.
func (c *clinic) refuses(line, want string) {
	c.t.Helper()
	if got := c.run(strings.Split(line, "|")...); got.code == exitOK || !strings.Contains(got.err, want) {
		c.t.Errorf("osteon %s: exit code %d, %s%s\nwant a refusal with %q", line, got.code, got.out, got.err, want)
	}
}

func TestTypedValuesReachTheRing(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	client, ctx := admin.Dial(c.dir), t.Context()
	expired := func(years int) int {
		var due []curate.Expired
		c.decode(&due, "retention", "due", "--at", time.Now().AddDate(years, 0, 2).Format("02.01.2006"))
		return len(due)
	}
	c.says("retention set all --years 010")
	c.says("retention set m --years 030 --modality us,CT", "matches 3 studies")
	c.says("retention list", "m:CT CT 30", "m:US US 30")
	if at10, at29, at30 := expired(10), expired(29), expired(30); at10 != 2 || at29 != 2 || at30 != 5 {
		t.Errorf("%d, %d and %d studies are expired after 10, 29 and 30 years; want 2, 2 and 5", at10, at29, at30)
	}
	c.says("retention set m --years 30 --modality MR", "matches 1 study")
	if got := expired(10); got != 4 {
		t.Errorf("%d studies are expired after the rule was replaced, want 4", got)
	}
	c.says("retention set m --years 30 --modality MR --modality CR", "matches 2 studies")
	c.says("retention remove m", "removed")
	if rules, err := client.Retention(ctx); err != nil || len(rules) != 1 {
		t.Errorf("left are %v, %v; want only the rule all", rules, err)
	}
	c.refuses("retention|set|m|--years=30|--modality=Mammo", "write MG")
	c.refuses("survive|set|none|--modality=CT,Mammo", "write MG")
	c.refuses("survive|set|none|--ae=CT1,CT2", "one rule for each AE")
	c.refuses("study|list|--modality=MRI", "write MR")
	c.says("survive set none --modality us,ct --site A", "CT any a none", "US any a none", "applies to 3 studies")
	c.says("whatif --down Site=A", "a1")
	c.says("site pause A --dry-run --force")

	for value, want := range map[string]string{
		"PatientSex=W": "F (female)", "PatientBirthDate=29700201": "future", "PatientBirthDate=01/02/1970": "ambiguous", `PatientName=A\B`: "backslash",
	} {
		c.refuses("patient|correct|P2|--why=t|--set|"+value, want)
	}
	c.refuses(`study|correct|2.25.1000004|--why=t|--set|StudyDescription=Knee l\r`, "backslash")
	c.refuses("patient|merge|P3|P2 |--new|--why=t", "is not new")
	c.says("patient correct P2 --why t --set PatientSex=f --set PatientBirthDate=1.2.1970", "PatientSex = F", "PatientBirthDate = 19700201")
	c.says("patient show P3", `Eve\a^X`)

	// The node cleans values too, for callers other than the command line.
	if _, err := client.Correct(ctx, admin.CorrectionRequest{Kind: "study move", Study: " 2.25.1000005", To: "P2 ", New: true, Why: "t",
		Values: map[string]string{"PatientName": "Other^Otto"}}); err == nil || !strings.Contains(err.Error(), "already exists") {
		t.Errorf("a second patient P2: %v", err)
	}
	if p, err := client.Patient(ctx, "\u00a0P2 "); err != nil || len(p.Studies) != 1 {
		t.Errorf("patient P2 with spaces: %+v, %v", p, err)
	}
	if _, err := client.Study(ctx, " 2.25.1000004 "); err != nil {
		t.Errorf("a UID with spaces: %v", err)
	}
	if _, err := client.PatientStudies(ctx, " "); !errors.Is(err, config.ErrUsage) {
		t.Errorf("the studies of a blank ID: %v, want ErrUsage", err)
	}

	token, err := client.CreateToken(ctx, "", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	other := newServed(t, t.TempDir(), "a2", "a")
	var refusal strings.Builder
	join := append([]string{"join", "\ufeff" + token.Token + "\r\n", "--name=a2", "--site=A"}, other.flags()...)
	if code := run(join, io.Discard, &refusal); code == exitOK || !strings.Contains(refusal.String(), "join with --site a") {
		t.Errorf("join at site A: exit code %d, %s", code, &refusal)
	}
}

// With approvers, a refused change to a rule for several modalities changes no part of it.
func TestRuleForSeveralModalitiesNeedsApproval(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	c.says("retention set all --years 10")
	c.says("retention set m --years 30 --modality MG")
	for i, saved := range []string{"\ufeff%s\r\n", "%s M\xfcller\n"} {
		key, _, err := ed25519.GenerateKey(nil)
		if err != nil {
			t.Fatal(err)
		}
		line := "ssh-ed25519 " + base64.StdEncoding.EncodeToString(append([]byte("\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20"), key...))
		file := filepath.Join(t.TempDir(), "key.pub")
		if err := os.WriteFile(file, fmt.Appendf(nil, saved, line), 0o600); err != nil {
			t.Fatal(err)
		}
		c.decode(new(any), "approver", "add", fmt.Sprint("approver", i), file, "--reason=t")
	}
	c.says("retention set m --years 30 --modality MG,CT", "is set") // it keeps every study at least as long
	before := c.run("retention", "list")
	c.refuses("retention|set|m|--years=30|--modality=MG,MR", "--reason")
	c.refuses("retention|remove|m", "--reason")
	if after := c.run("retention", "list"); after != before {
		t.Errorf("the rules changed from\n%s to\n%s", before.out, after.out)
	}
	var request admin.RequestRecord
	c.decode(&request, "retention", "set", "m", "--years=30", "--modality=MG,MR", "--reason=t")
	if got := fmt.Sprint(request.Rules); got != "[{m:MG MG 30 false 0} {m:MR MR 30 false 0} {m:CT  0 false 0}]" {
		t.Errorf("the request has the rules %s", got)
	}
}

func TestPrintedTextIsEscaped(t *testing.T) {
	var out strings.Builder
	g := &Globals{stdout: &out, stderr: &out}
	if err := g.print(nil, func(w io.Writer) { fmt.Fprint(w, "ü\x1b[2J\r\n\tb\n") }); err != nil {
		t.Fatal(err)
	}
	report(g, errors.New("\x1b]0;x\a"))
	if want := "ü\\x1b[2J\\r\n\tb\nosteon: \\x1b]0;x\\a\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}
