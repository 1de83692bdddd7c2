package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"osteon/cmd/osteon/credential"
	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/typed"
	"osteon/raft/vault"
)

// setupCmd takes a machine from an installed package to a running node. Each step first looks at
// what is there, so the command can be repeated after any failure.
type setupCmd struct {
	Host    []string `help:"DNS name or IP address by which browsers, scanners and other nodes reach this machine. Repeat it to add names to the certificate." placeholder:"NAME"`
	Site    string   `help:"Site (data centre) of this node. Default: the site that the token names, or a for a new ring."`
	Join    string   `help:"Join a ring with this token, or @FILE to read it from a file. Without it, a new ring is created." placeholder:"TOKEN"`
	Name    string   `help:"Name of this node. It must be unique in the ring. Default: the first part of the host name."`
	Ring    string   `help:"Name of a new ring. Default: osteon."`
	Covers  []string `name:"ca-covers" help:"Domains and networks in which later nodes and names need no new CA file. The ring's CA can then vouch for every name in them. Default: none." placeholder:"DOMAIN"`
	Witness bool     `help:"Join as a witness: the node votes but stores no images."`
	NoStart bool     `help:"Do not start the node, because a supervisor of your own will."`
	keyFlags
	recoveryKeyFlag
	listenFlags
	DIMSETLS string `name:"dimse-tls" help:"Address at which to accept DICOM over TLS: HOST:PORT, or off." placeholder:"ADDR"`
	HL7TLS   string `name:"hl7-tls" help:"Address at which to accept HL7 over TLS: HOST:PORT, or off." placeholder:"ADDR"`

	token config.Token    // of Join
	made  node.InitResult // of a new ring
}

func (c setupCmd) Run(ctx context.Context, g *Globals, parsed *kong.Context) (err error) {
	defer func() {
		if err != nil { // the next run cannot show the key
			printRecoveryKey(g.stderr, c.made.RecoveryKey, c.made.RecoveryKeyText)
		}
	}()
	isJoin := func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == "join" }
	if c.Join == "" && slices.ContainsFunc(parsed.Path, isJoin) { // an unset variable must not create a ring
		return fmt.Errorf("%w: --join is empty; give a token, or leave it out to create a ring", term.ErrUsage)
	}
	if err := c.readFlags(); err != nil {
		return err
	}
	if err := g.chooseSetupFile(os.Geteuid() == 0); err != nil {
		return err
	}
	lock, err := lockDirOf(g.File)
	if err != nil {
		return err
	}
	defer lock.Close()
	m, err := findMachine(ctx, g)
	if err != nil {
		return err
	}
	file, err := openSetupFile(g.File)
	if err != nil {
		return err
	}
	cfg := file.before
	if m.isPackaged {
		cfg.Dir = cmp.Or(cfg.Dir, g.Dir, packagedDir)
	}
	cfg.Dir = cmp.Or(cfg.Dir, g.Dir)
	if hasPlaceholder(cfg) {
		cfg.Dir = cmp.Or(g.Dir, cfg.Dir)
	}
	cfg.Fill()
	r := setupResult{Created: cfg.Dir == "" || !member.Enrolled(cfg, config.Env{}), Config: g.File}
	switch {
	case r.Created:
		cfg, err = c.create(ctx, g, m, file, cmp.Or(g.Dir, cfg.Dir))
	case hasPlaceholder(cfg):
		cfg, err = c.takeBack(g, m, file, cfg.Dir)
		r.Warnings = []string{"The node has a new configuration. If the old one had other settings, such as root_key, " +
			"copy or issuer, add them to " + g.File + " and restart the node."}
	default:
		err = c.checkUnchanged(g, file, cfg)
	}
	if err != nil {
		return err
	}
	return c.start(ctx, g, m, cfg, r)
}

// takeBack writes the configuration for a node whose data has outlived a purge or a new system.
func (c *setupCmd) takeBack(g *Globals, m machine, file *setupFile, dir string) (cfg config.Config, err error) {
	id, err := member.LoadIdentity(config.Env{}.Filled().FS, dir)
	if err != nil {
		return cfg, err
	}
	if len(c.Host) == 0 {
		return cfg, fmt.Errorf("%w: %s holds the node %s; to take it back, give --host, "+
			"the name or IP address by which others reach this machine", term.ErrUsage, dir, id.Name)
	}
	c.Witness = c.Witness || id.Witness
	if cfg, err = c.configure(file, dir); err != nil {
		return cfg, err
	}
	if err := cmp.Or(c.checkUnchanged(g, file, cfg), checkPortsFree(cfg)); err != nil {
		return cfg, err
	}
	if err := m.prepare(file, dir); err != nil {
		return cfg, err
	}
	return cfg, markNewNode(m, file, dir, id.Ring)
}

// readFlags checks and cleans the values that were given so far.
func (c *setupCmd) readFlags() (err error) {
	if c.Host, err = config.ParseHosts(c.Host...); err != nil {
		return fmt.Errorf("%w: --host: %w", term.ErrUsage, err)
	}
	// From here on, a nil list means that nobody has chosen, and an empty list means "none".
	if len(c.Covers) == 1 && strings.EqualFold(parse.Trim(c.Covers[0]), "none") {
		c.Covers = []string{}
	} else if len(c.Covers) > 0 {
		if c.Covers, err = config.ParseCovers(c.Covers...); err != nil {
			return fmt.Errorf("%w: --ca-covers: %w", term.ErrUsage, err)
		}
	}
	c.Name, c.Site = parse.Trim(c.Name), parse.Trim(c.Site)
	if c.Join != "" && c.token.Secret == nil { // a pipe can be read only once
		c.token, err = readJoinToken(c.Join)
	}
	return err
}

// chooseSetupFile sets g.File. It makes both paths absolute, because the node runs elsewhere.
func (g *Globals) chooseSetupFile(isRoot bool) (err error) {
	if g.Dir != "" {
		if g.Dir, err = filepath.Abs(g.Dir); err != nil {
			return err
		}
		own := filepath.Join(g.Dir, "osteon.yaml")
		if isRoot && g.File == "" && !isAbsent(g.installed) && isAbsent(own) {
			return fmt.Errorf("%w: with --dir alone, the node would run as root and not as the service.\n"+
				"To keep the service's data there, add --config %s\n"+
				"For a trial, run this without root, or add --config %s", term.ErrUsage, g.installed, own)
		}
		g.File = cmp.Or(g.File, own)
	}
	g.File, err = filepath.Abs(cmp.Or(g.File, g.installed))
	if g.File == g.installed && !isRoot {
		return fmt.Errorf("%w: setting up the service needs root: run this with sudo, "+
			"or add --dir DIR for a node that runs as you", term.ErrUsage)
	}
	return err
}

func isAbsent(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// lockDirOf makes the directory of a file, and keeps another setup out until the result is closed.
func lockDirOf(file string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, err
	}
	dir, err := os.Open(filepath.Dir(file))
	if err != nil {
		return nil, err
	}
	// Some network file systems cannot lock a directory. Setup goes on there.
	if errors.Is(syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		dir.Close()
		return nil, fmt.Errorf("another osteon setup is working in %s; wait for it to end", dir.Name())
	}
	return dir, nil
}

// create writes the configuration, and makes the node in dir.
func (c *setupCmd) create(ctx context.Context, g *Globals, m machine, file *setupFile, dir string) (cfg config.Config, err error) {
	if cfg.Dir = dir; dir != "" { // configure reports a missing dir
		if member.Enrolled(cfg, config.Env{}) {
			return cfg, fmt.Errorf("%w: to use %s, set dir in %s yourself", member.ErrNodeExists, dir, g.File)
		}
		if err := member.CheckVacant(cfg, config.Env{}); err != nil {
			return cfg, err
		}
	}
	if len(c.Host) == 0 {
		c.Host = file.before.Hosts
	}
	if c.Covers == nil {
		c.Covers = file.covers()
	}
	var read func(question string) (string, error)
	if credential.OnTerminal() && !g.JSON {
		read = func(question string) (string, error) { return credential.Ask(ctx, g.stderr, question, false) }
		err = c.ask(read)
	}
	if err = cmp.Or(err, c.readFlags(), c.complete(), c.checkNoSecondRing(g.File, dir), c.checkOutside(dir)); err != nil {
		return cfg, err
	}
	if err := c.chooseLock(ctx, m, file.before.RootKey, dir, read); err != nil {
		return cfg, err
	}
	if cfg, err = c.configure(file, dir); err != nil {
		return cfg, err
	}
	if err := checkPortsFree(cfg); err != nil {
		return cfg, err
	}
	if err := m.prepare(file, dir); err != nil {
		return cfg, err
	}
	return cfg, c.enrol(ctx, g, m, file, cfg)
}

// ask asks for the values that no flag has given. --site without --join means a new ring.
func (c *setupCmd) ask(read func(question string) (string, error)) (err error) {
	answer := func(question, usual string) (text string) {
		if usual != "" {
			question += " [" + usual + "]"
		}
		if err == nil {
			text, err = read(question + ": ")
		}
		return cmp.Or(parse.Trim(text), usual)
	}
	if len(c.Host) == 0 {
		own, _ := os.Hostname() // only a suggestion
		c.Host = strings.Split(answer("Name or IP address by which others reach this machine", own), ",")
	}
	if c.Join == "" && c.Site == "" {
		c.Join = answer("Join token of an existing ring (press Enter to create a new ring)", "")
	}
	switch err = cmp.Or(err, c.readFlags()); {
	case c.Site != "" || c.token.Site != "":
	case c.Join == "":
		c.Site = answer("Site (data centre) of this machine", firstSite)
	default:
		c.Site = answer("Site (data centre) of this machine", "")
	}
	return err
}

const firstSite = "a"

// complete fills in the defaults, and refuses flags that cannot make a node.
func (c *setupCmd) complete() error {
	switch {
	case len(c.Host) == 0:
		return fmt.Errorf("%w: give --host, the name or IP address by which others reach this machine", term.ErrUsage)
	case c.Join == "" && c.Witness:
		return fmt.Errorf("%w: a witness cannot be a ring's first node; add --join TOKEN", term.ErrUsage)
	case c.Join != "" && c.Ring+c.SaveRecoveryKey != "":
		return fmt.Errorf("%w: --ring and --save-recovery-key are for a new ring; leave them out with --join", term.ErrUsage)
	case c.SaveRecoveryKey != "" && !isAbsent(c.SaveRecoveryKey):
		return fmt.Errorf("%w: %s exists; give --save-recovery-key a new file", term.ErrUsage, c.SaveRecoveryKey)
	case c.Join != "" && c.Site == "" && c.token.Site == "":
		return fmt.Errorf("%w: the token names no site; give this machine's site with --site", term.ErrUsage)
	}
	c.Name = cmp.Or(c.Name, typed.NodeName(c.Host[0]))
	c.Site = cmp.Or(c.Site, string(c.token.Site), firstSite)
	return member.CheckName(c.Name, c.Site)
}

// ringMarkSuffix names a file beside the configuration. Its presence says that this machine belongs
// to a ring, even if the join has failed or the data volume is not mounted.
const ringMarkSuffix = ".ring"

// ringComment marks a configuration that setup has written. A reinstalled machine often gets back
// only that file.
const ringComment = "# While this line is here, osteon setup creates no new ring."

func markRing(configFile string, ring place.RingID) error {
	text := fmt.Sprintf("This machine belongs to ring %s, so osteon setup creates no other ring here.\n", ring)
	return os.WriteFile(configFile+ringMarkSuffix, []byte(text), 0o600)
}

// markNewNode leaves both marks.
func markNewNode(m machine, file *setupFile, dir string, ring place.RingID) error {
	if err := markRing(file.path, ring); err != nil || bytes.Contains(file.text, []byte(ringComment)) {
		return err
	}
	file.text = fmt.Appendf(file.text, "\n%s\n", ringComment)
	return m.prepare(file, dir)
}

func (c *setupCmd) checkNoSecondRing(configFile, dir string) error {
	mark := configFile + ringMarkSuffix
	text, _ := os.ReadFile(configFile) // openSetupFile has reported an unreadable file
	if c.Join != "" || isAbsent(mark) && !bytes.Contains(text, []byte(ringComment)) {
		return nil
	}
	return fmt.Errorf("%w: this machine was set up for a ring, but %s holds no node.\n"+
		"Mount its volume, or repeat the join with --join TOKEN.\n"+
		"To create a new, empty ring instead, first delete %s and any line %q in %s",
		term.ErrUsage, dir, mark, ringComment, configFile)
}

// enrol creates or joins the ring.
func (c *setupCmd) enrol(ctx context.Context, g *Globals, m machine, file *setupFile, cfg config.Config) error {
	site := place.SiteID(c.Site)
	if c.Join == "" {
		req := node.InitRequest{RingName: cmp.Or(parse.Trim(c.Ring), "osteon"), NodeName: c.Name, Site: site, Escrow: true}
		if err := m.asUser(func() (err error) {
			c.made, err = node.Init(ctx, cfg, config.Env{}, req)
			return err
		}); err != nil {
			return err
		}
		err := markNewNode(m, file, cfg.Dir, c.made.Ring)
		if c.SaveRecoveryKey != "" { // with the caller's rights, which the node's user lacks
			if failed := vault.WriteSecret(config.Env{}.Filled().FS, c.SaveRecoveryKey, []byte(c.made.RecoveryKeyText)); failed != nil {
				return fmt.Errorf("save the recovery key: %w", errors.Join(failed, err))
			}
			c.made.RecoveryKey, c.made.RecoveryKeyText = c.SaveRecoveryKey, ""
		}
		return err
	}
	if config.IsLoopback(cfg.Link.Advertise) && !config.IsLoopback(c.token.Addresses[0]) {
		return fmt.Errorf("%w: the other nodes cannot reach %s; give this machine's network name with --host",
			term.ErrUsage, cfg.Link.Advertise)
	}
	if err := markNewNode(m, file, cfg.Dir, c.token.Ring); err != nil {
		return err
	}
	g.setupProgress("Joining the ring at " + c.token.Addresses[0] + " ...")
	req := member.JoinRequest{Token: c.token, NodeName: c.Name, Site: site, Witness: c.Witness}
	return m.asUser(func() error {
		joined, err := member.Join(ctx, cfg, config.Env{}, req)
		if joined.Warning != "" {
			fmt.Fprintln(escapingWriter{g.stderr}, "Warning:", joined.Warning)
		}
		return err
	})
}

func (g *Globals) setupProgress(text string) {
	if !g.JSON {
		fmt.Fprintln(escapingWriter{g.stderr}, text)
	}
}

// checkUnchanged refuses flags that contradict the node that is here, since setup never changes it.
func (c *setupCmd) checkUnchanged(g *Globals, file *setupFile, cfg config.Config) error {
	id, err := member.LoadIdentity(config.Env{}.Filled().FS, cfg.Dir)
	if err != nil {
		return err
	}
	var faults []string
	if c.Join != "" && c.token.Ring != id.Ring {
		faults = append(faults, "The token is for another ring. If this node's ring was created by mistake "+
			"and holds no images, stop the node and delete "+cfg.Dir+".")
	}
	otherSite := c.Site != "" && !strings.EqualFold(c.Site, string(id.Site))
	if otherSite || c.Name != "" && c.Name != id.Name || c.Witness && !id.Witness {
		faults = append(faults, "A node cannot change its name, site or role. Remove it from the ring and add it again.")
	}
	if file.before.Dir == "" {
		faults = append(faults, "Name the node's configuration file with --config. That file must set dir.")
	} else {
		for _, change := range c.differences(cfg, g.Dir) {
			faults = append(faults, fmt.Sprintf("To set %s, edit %s and restart the node.", change, g.File))
		}
	}
	if faults = append(faults, validate(cfg)...); len(faults) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s at site %s. Nothing was changed.\n%s",
		member.ErrNodeExists, id.Name, id.Site, strings.Join(faults, "\n"))
}
