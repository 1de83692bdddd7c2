// Command osteon is the node of an Osteon ring and its command line.
//
// `osteon serve` runs one node; `osteon init` and `osteon join` make one first; `osteon dev` runs a whole
// ring of child processes on this machine. All other commands talk to a running node over its admin
// socket, or with --url over its HTTP port. Exit codes: 0 ok, 1 failed, 2 usage or configuration, 3 not
// found, 4 ring unavailable, 5 done in part.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	_ "time/tzdata" // where the machine has no time zones of its own (search.timezone)

	"github.com/alecthomas/kong"

	"osteon/cmd/osteon/credential"
	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/member"
)

// Exit codes, as docs/command-line.md lists them.
const (
	exitOK       = 0
	exitFailed   = 1
	exitUsage    = 2
	exitNotFound = 3
	exitRing     = 4
	exitPartly   = 5
)

// cli is the command line. Flags may also be set by OSTEON_* variables; a flag wins over the variable, the
// variable over the configuration file.
//
// The overview that osteon help prints lists the commands in this order, under the heading in their
// group tag and with the few words in their brief tag.
type cli struct {
	Globals

	Demo   demoCmd   `cmd:"" group:"Get started" brief:"Try it on this machine" help:"Try Osteon on this machine: start three sites, store studies, lose a site and read every study back."`
	Setup  setupCmd  `cmd:"" group:"Get started" brief:"Set up this machine" help:"Set up this machine in one step: write its configuration, create or join a ring, start the node and print the address of the console. Running it again changes nothing."`
	Init   initCmd   `cmd:"" group:"Get started" brief:"Create a new ring" help:"Create a new ring: its first node, its keys and its certificate authority."`
	Join   joinCmd   `cmd:"" group:"Get started" brief:"Add this machine to a ring" help:"Add this machine to a ring as a new node, using a join token. Then start it with osteon serve."`
	Serve  serveCmd  `cmd:"" group:"Get started" brief:"Run this machine's node" help:"Run the node that osteon init or osteon join created."`
	Status statusCmd `cmd:"" group:"Get started" brief:"Show the ring's health" help:"Show the health of this node and the ring: members, votes, and the failures that the ring survives now."`
	Config configCmd `cmd:"" group:"Get started" brief:"Check the configuration" help:"Check the configuration file."`

	Study      studyCmd      `cmd:"" group:"Studies and patients" brief:"Find and manage studies" help:"Find, verify, correct, reject and delete studies."`
	Patient    patientCmd    `cmd:"" group:"Studies and patients" brief:"Find, merge and correct" help:"Find, merge and correct patients."`
	QC         qcCmd         `cmd:"" name:"qc" group:"Studies and patients" brief:"Resolve conflicting data" help:"Resolve quality control conflicts, such as different content under a known UID or two patients in one study."`
	Import     importCmd     `cmd:"" group:"Studies and patients" brief:"Store discs and documents" help:"Store the DICOM files of discs, folders, archives and disc images. Add documents, pictures and videos to a patient, a study or an order."`
	Share      shareCmd      `cmd:"" group:"Studies and patients" brief:"Share studies by link" help:"Create, list and revoke links that open studies in a browser, without an account."`
	Export     exportCmd     `cmd:"" group:"Studies and patients" brief:"Save studies as files" help:"Write one study, or all studies, as DICOM files, with a DICOMDIR or in a ZIP file, de-identified if asked."`
	Deidentify deidentifyCmd `cmd:"" group:"Studies and patients" brief:"Set what is anonymized" help:"Manage the de-identification profiles that exports, links, sending and routes use."`
	Route      routeCmd      `cmd:"" group:"Studies and patients" brief:"Send studies on by rule" help:"Manage the rules that send new studies to other systems, and the queues of their destinations."`
	Migrate    migrateCmd    `cmd:"" group:"Studies and patients" brief:"Take over an old archive" help:"Copy all studies of an old archive into the ring, and prove that nothing is missing."`
	Retention  retentionCmd  `cmd:"" group:"Studies and patients" brief:"Set retention periods" help:"Set how long studies are kept, and list expired studies."`
	Erase      eraseCmd      `cmd:"" group:"Studies and patients" brief:"Approve or stop deletions" help:"Approve or withdraw requests that need two approvers, such as erasures. Freeze all deletions."`
	Approver   approverCmd   `cmd:"" group:"Studies and patients" brief:"Choose who may approve" help:"Manage the people whose signatures approve erasures and other protected changes."`

	AE         aeCmd         `cmd:"" name:"ae" group:"Connect devices" brief:"Register and test devices" help:"Register and test DICOM devices (application entities, AEs), see why one was refused, and fetch studies from another archive."`
	CA         caCmd         `cmd:"" name:"ca" group:"Connect devices" brief:"Trust device certificates" help:"Manage the certificate authorities (CAs) that the ring trusts to identify DICOM devices over TLS, and export the ring's own service CA."`
	HL7        hl7Cmd        `cmd:"" name:"hl7" group:"Connect devices" brief:"Connect HIS and RIS" help:"Register the systems that send HL7 messages, see what each message changed, and replay messages."`
	Worklist   worklistCmd   `cmd:"" group:"Connect devices" brief:"Manage scheduled exams" help:"Manage the scheduled exams that scanners look up (Modality Worklist)."`
	MPPS       mppsCmd       `cmd:"" name:"mpps" group:"Connect devices" brief:"Show performed exams" help:"Show the exams that scanners have reported (Modality Performed Procedure Steps)."`
	Commitment commitmentCmd `cmd:"" group:"Connect devices" brief:"Show open confirmations" help:"Show open Storage Commitment requests, in which a device asks the ring to confirm that its images are safely stored."`
	Queue      queueCmd      `cmd:"" group:"Connect devices" brief:"See and retry deliveries" help:"List, retry and cancel what the ring sends: studies, webhooks, HL7 messages and DICOM notifications."`
	Rule       deviceRuleCmd `cmd:"" group:"Connect devices" brief:"Repair what a device sends" help:"Manage the rules that change or refuse what one device sends or receives."`

	Login     loginCmd     `cmd:"" group:"People and audit" brief:"Sign in at a remote node" help:"Sign in at the node that --url names. Later commands with that URL use the sign-in."`
	Logout    logoutCmd    `cmd:"" group:"People and audit" brief:"Sign out" help:"End your session at the node that --url names, and delete the stored sign-in."`
	Emergency emergencyCmd `cmd:"" group:"People and audit" brief:"Begin emergency access" help:"Let a clinician see beyond the limits of the role for one hour. Auditors see the reason and every access. Sign in with osteon login first."`
	User      userCmd      `cmd:"" group:"People and audit" brief:"Manage local users" help:"Manage the people who sign in with a password that the ring keeps, and show why a person has a right."`
	Session   sessionCmd   `cmd:"" group:"People and audit" brief:"List and end sign-ins" help:"List and revoke the sessions of people who have signed in, and set when idle sessions end."`
	IdP       idpCmd       `cmd:"" name:"idp" group:"People and audit" brief:"Set up single sign-on" help:"Manage the identity providers at which people sign in: OpenID Connect, LDAP and Active Directory."`
	Token     tokenCmd     `cmd:"" group:"People and audit" brief:"Issue join and HTTP tokens" help:"Create tokens with which nodes join. Create, list and revoke tokens for HTTP clients."`
	Audit     auditCmd     `cmd:"" group:"People and audit" brief:"Show who did what" help:"List, export and verify the audit log, which records who did what to which patient and study."`

	Node    nodeCmd    `cmd:"" group:"Run the ring" brief:"List, drain, replace nodes" help:"List nodes, take them out of service, and remove or replace them."`
	Disk    diskCmd    `cmd:"" group:"Run the ring" brief:"Add and retire disks" help:"List, add, retire and locate the disks of this node."`
	Site    siteCmd    `cmd:"" group:"Run the ring" brief:"Plan site maintenance" help:"Start and end the maintenance of a site, and set its time zone."`
	Alert   alertCmd   `cmd:"" group:"Run the ring" brief:"Get mail about faults" help:"Manage the mail addresses and webhooks that the ring notifies of faults."`
	Job     jobCmd     `cmd:"" group:"Run the ring" brief:"Show long-running jobs" help:"Show the progress of long-running jobs, such as repairs and drains, or compress old studies."`
	Repair  repairCmd  `cmd:"" group:"Run the ring" brief:"Show or pause rebuilds" help:"Show, pause and resume the rebuilding of data that was on lost nodes."`
	Clock   clockCmd   `cmd:"" group:"Run the ring" brief:"Confirm the time" help:"Confirm the time after a jump of most clocks, or after a long outage."`
	Upgrade upgradeCmd `cmd:"" group:"Run the ring" brief:"Check, finalize an upgrade" help:"Check which release each node runs, and finalize an upgrade."`

	Doctor     doctorCmd     `cmd:"" group:"Check safety, back up and recover" brief:"Check machine and network" help:"Check this node's clock, disk, sockets and connections to other nodes, and whether its keys are backed up. List the faults of the other nodes too."`
	Survive    surviveCmd    `cmd:"" group:"Check safety, back up and recover" brief:"Show, set fault tolerance" help:"Show which failures the ring survives now, and set which failures it must survive."`
	Whatif     whatifCmd     `cmd:"" group:"Check safety, back up and recover" brief:"Preview an outage" help:"Show what would still work if given sites, nodes or disks were down, and how to prepare. Nothing is changed."`
	Drill      drillCmd      `cmd:"" group:"Check safety, back up and recover" brief:"Test reads without a site" help:"Prove that stored studies can be read without one site. No node is stopped."`
	Scrub      scrubCmd      `cmd:"" group:"Check safety, back up and recover" brief:"Check disks for damage" help:"Show or speed up the scrub, which reads this node's data back and repairs damage."`
	Durability durabilityCmd `cmd:"" group:"Check safety, back up and recover" brief:"Estimate the risk of loss" help:"Estimate the probability of losing data, from stated failure rates and repair times."`

	Backup  backupCmd  `cmd:"" group:"Check safety, back up and recover" brief:"Back up settings and keys" help:"Write the ring's settings, corrections and data keys to an encrypted file. The file contains no images."`
	Key     keyCmd     `cmd:"" group:"Check safety, back up and recover" brief:"Export and verify keys" help:"Export the keys that decrypt sealed studies, verify an export, and set up automatic key backups."`
	Copy    copyCmd    `cmd:"" group:"Check safety, back up and recover" brief:"Show the off-ring copy" help:"Show this node's progress in copying its data to storage outside the ring (the off-ring copy)."`
	Restore restoreCmd `cmd:"" group:"Check safety, back up and recover" brief:"Bring back a lost ring" help:"Bring back a lost ring on its own disks, or create a new ring from a backup file."`
	Rescue  rescueCmd  `cmd:"" group:"Check safety, back up and recover" brief:"Read images without a ring" help:"Rebuild DICOM files from shard files and exported keys, without a running ring."`
	Recover recoverCmd `cmd:"" group:"Check safety, back up and recover" brief:"Go on after losing quorum" help:"Restart the ring with the remaining nodes after a majority of its voters is permanently lost."`

	Bench       benchCmd       `cmd:"" group:"Tools" brief:"Measure speed, plan size" help:"Measure the speed of Osteon or another DICOM archive, and size the hardware for a new one."`
	Dev         devCmd         `cmd:"" group:"Tools" brief:"Run a local test ring" help:"Run a whole ring as child processes on this machine, for development and tests."`
	Completion  completionCmd  `cmd:"" group:"Tools" brief:"Set up shell completion" help:"Print a script that lets your shell complete commands, flags and file names."`
	Man         manCmd         `cmd:"" group:"Tools" brief:"Write the man pages" help:"Write the man pages to a directory: osteon.1 and one page for each top-level command."`
	Licences    licencesCmd    `cmd:"" group:"Tools" brief:"Print licences and notices" help:"Print the licences and copyright notices of Osteon and of all software in this program."`
	Conformance conformanceCmd `cmd:"" group:"Tools" brief:"Print DICOM conformance" help:"Print the DICOM conformance statement of this version."`
	Version     versionCmd     `cmd:"" group:"Tools" brief:"Print version and commit" help:"Print the version, and the commit that this program was built from."`
	Help        helpCmd        `cmd:"" group:"Tools" brief:"Explain a command" help:"Show the help of a command, with its flags and examples."`
}

// Globals are the flags of every command.
type Globals struct {
	Dir    string `help:"Data directory of the node." env:"OSTEON_DIR" placeholder:"DIR"`
	File   string `name:"config" short:"c" help:"Configuration file of the node (YAML)." env:"OSTEON_CONFIG" placeholder:"FILE"`
	URL    string `name:"url" help:"Call the node at this URL instead of a local one. Run osteon login first, or set OSTEON_TOKEN." env:"OSTEON_URL" placeholder:"URL"`
	JSON   bool   `help:"Print results and errors as JSON." env:"OSTEON_JSON"`
	stdout io.Writer
	stderr io.Writer

	clients   []*admin.Client // all that admin has returned
	installed string          // the package's configuration file: without --dir and --config, commands go to its node
}

func main() {
	// Whatever a node makes, databases and sockets too, is its owner's alone from the first moment.
	syscall.Umask(0o077)
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// newParser builds the parser that fills c. It calls exit after it has answered --help.
func newParser(c *cli, exit func(code int)) (*kong.Kong, error) {
	return kong.New(c, append(typedValues(),
		kong.Name("osteon"),
		kong.Description("A self-hosted, distributed archive for medical images."),
		kong.Writers(c.stdout, c.stderr),
		kong.Exit(exit),
		kong.Help(func(_ kong.HelpOptions, parsed *kong.Context) error {
			return printHelp(parsed.Stdout, parsed.Kong, selected(parsed))
		}),
		kong.PostBuild(aliasReason),
		kong.PostBuild(groupGlobalFlags),
		kong.Bind(&c.Globals),
		kong.BindToProvider(c.admin),
	)...)
}

// run parses and runs one command line and returns its exit code.
func run(args []string, stdout, stderr io.Writer) (code int) {
	var c cli
	c.stdout, c.stderr, c.installed = stdout, stderr, "/etc/osteon/osteon.yaml"
	exited := -1
	parser, err := newParser(&c, func(code int) { exited = code })
	if err != nil {
		fmt.Fprintln(stderr, "osteon:", err)
		return exitFailed
	}
	switch {
	case len(args) == 0:
		run([]string{"help"}, stdout, stderr)
		return report(&c.Globals, fmt.Errorf("%w: expected one of the commands above", term.ErrUsage))
	case len(args) == 2 && args[0] == completeRequest:
		complete(parser.Model.Node, args[1]).print(stdout)
		return exitOK
	}
	command, err := parser.Parse(versionAsCommand(parser, args))
	if exited == 0 { // --help was asked for
		return exitOK
	}
	if err != nil {
		c.JSON = c.JSON || slices.Contains(args, "--json") // parsing may have stopped before it
		return report(&c.Globals, explainParseError(&c.Globals, err))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	command.BindTo(ctx, (*context.Context)(nil))
	if err = c.chooseNode(command); err == nil {
		err = c.judge(command.Run(&c.Globals))
	}
	if errors.Is(err, admin.ErrNotSignedIn) && selected(command).Name != "login" {
		err = fmt.Errorf("%w\nTo sign in, run: osteon login --url %s", err, cmp.Or(c.URL, "URL"))
	}
	if err != nil {
		return report(&c.Globals, withHelpHint(err, selected(command)))
	}
	return exitOK
}

// judge prints what the node's answers to a command have lacked, and lets a command that got a part
// end as one. A command that has failed, or has ended as a part by itself, has said why.
func (g *Globals) judge(err error) error {
	if err != nil {
		return err
	}
	var v verdict.Verdict
	for _, client := range g.clients {
		v.Add(client.Verdict())
	}
	if v.IsPart() {
		return fmt.Errorf("%w: %s", term.ErrPartly, v.Error())
	}
	for _, reason := range v.Reasons() {
		fmt.Fprintln(g.stderr, "osteon: warning:", reason.Text)
	}
	return nil
}

// statusOfExit gives an error of the command itself the cause that the API would give it.
var statusOfExit = map[int]int{
	exitUsage:    http.StatusBadRequest,
	exitNotFound: http.StatusNotFound,
	exitRing:     http.StatusServiceUnavailable,
}

// report prints an error once and chooses the exit code.
func report(g *Globals, err error) int {
	code := exitCode(err)
	text := status.Message(err, term.ErrUsage, term.ErrPartly, config.ErrUsage, config.ErrNotFound)
	if g.JSON {
		cause := cmp.Or(admin.CauseOf(err), status.Cause(err, statusOfExit[code]))
		json.NewEncoder(g.stderr).Encode(map[string]any{"error": text, "exit": code, "cause": cause})
		return code
	}
	fmt.Fprintln(escapingWriter{g.stderr}, "osteon:", text)
	return code
}

func exitCode(err error) int {
	switch {
	case errors.Is(err, term.ErrUsage), errors.Is(err, config.ErrUsage), errors.Is(err, member.ErrNoNode),
		errors.Is(err, member.ErrNodeExists), errors.Is(err, errConfig):
		return exitUsage
	case errors.Is(err, config.ErrNotFound):
		return exitNotFound
	case errors.Is(err, config.ErrRing):
		return exitRing
	case errors.Is(err, term.ErrPartly):
		return exitPartly
	default:
		return exitFailed
	}
}

// print writes value as JSON when asked for, else as text says.
func (g *Globals) print(value any, text func(w io.Writer)) error {
	if g.JSON {
		enc := json.NewEncoder(g.stdout)
		enc.SetIndent("", "  ")
		return enc.Encode(value)
	}
	text(escapingWriter{g.stdout})
	return nil
}

// admin returns a client of the node that the flags name, else of the one that is installed here.
func (g *Globals) admin() (client *admin.Client, err error) {
	defer func() {
		if err == nil {
			g.clients = append(g.clients, client)
		}
	}()
	if g.URL != "" {
		return credential.Dial(g.URL, os.Getenv("OSTEON_TOKEN"))
	}
	g.assumeInstalled()
	cfg, faults, err := g.load(listenFlags{})
	if err != nil {
		return nil, err
	}
	if len(faults) > 0 {
		return nil, fmt.Errorf("%w: %s", errConfig, strings.Join(faults, "\n"))
	}
	if cfg.Dir == "" {
		return nil, fmt.Errorf("%w: name the node's directory with --dir or OSTEON_DIR, its configuration file with --config, or a remote node with --url", term.ErrUsage)
	}
	return admin.Dial(cfg.Dir), nil
}

// assumeInstalled chooses the package's configuration file if no flag names a node.
func (g *Globals) assumeInstalled() {
	if _, err := os.Stat(g.installed); err == nil && g.Dir == "" && g.File == "" {
		g.File = g.installed
	}
}

// localCommands work on this machine's files and processes, and never call a running node.
var localCommands = []string{"demo", "dev", "setup", "init", "join", "serve", "config", "restore", "rescue", "recover", "bench"}

// chooseNode clears g.URL if the command line means a local node. A flag wins over a variable.
func (g *Globals) chooseNode(parsed *kong.Context) error {
	typed := func(names ...string) bool {
		return slices.ContainsFunc(parsed.Path, func(p *kong.Path) bool { return p.Flag != nil && slices.Contains(names, p.Flag.Name) })
	}
	top, _, _ := strings.Cut(parsed.Command(), " ")
	local := slices.Contains(localCommands, top) && !slices.Contains([]string{"restore status", "restore finish"}, parsed.Command())
	switch {
	case g.URL == "" && typed("url"):
		return fmt.Errorf("%w: --url is empty", term.ErrUsage)
	case g.URL == "":
	case typed("url") && local:
		return fmt.Errorf("%w: osteon %s works on this machine only; leave out --url", term.ErrUsage, top)
	case local, typed("dir", "config") && !typed("url"):
		g.URL = ""
	case typed("url") == typed("dir", "config") && g.Dir+g.File != "":
		return fmt.Errorf("%w: --url (OSTEON_URL) names a remote node and --dir or --config a local one; give only one", term.ErrUsage)
	}
	return nil
}
