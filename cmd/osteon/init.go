package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/rescue"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/keys"
	"osteon/node/member"
)

type initCmd struct {
	listenFlags
	Ring    string `help:"Name of the ring, as shown by osteon status." default:"osteon"`
	Name    string `help:"Name of this node. It must be unique in the ring." default:"a1"`
	Site    string `help:"Site (data centre) of this node." default:"a"`
	Survive string `help:"Failure that stored studies must survive: node, site, site+node or two-sites. Default: the strongest level that the ring can meet."`

	recoveryKeyFlag
	RecoveryPublicKey string `help:"Public key (age1..., from age-keygen) of a recovery key that you have made elsewhere. The node then never sees the key." placeholder:"KEY"`
	onceFlag
}

type recoveryKeyFlag struct {
	SaveRecoveryKey string `help:"File to save a new ring's recovery key to, which opens the automatic backups. Keep it off the machine. Default: the key is shown once." type:"path" placeholder:"FILE"`
}

// checkOutside refuses a file in the node's directory. A thief would find it there beside the backup.
func (f recoveryKeyFlag) checkOutside(dir string) error {
	if dir, _ = filepath.Abs(dir); f.SaveRecoveryKey != "" && isBelow(f.SaveRecoveryKey, dir) {
		return fmt.Errorf("%w: --save-recovery-key names a file in the node's directory; choose another place, such as a removable disk", term.ErrUsage)
	}
	return nil
}

// printRecoveryKey prints the file with a new recovery key, or else the key itself.
func printRecoveryKey(w io.Writer, file, text string) {
	if file != "" {
		fmt.Fprintf(w, "Recovery key: %s\n  %s\n", file, keys.RecoveryKeyNote)
	} else if text != "" {
		fmt.Fprintf(w, "\nThis is the recovery key. It is shown only now, so save these lines as a file:\n\n%s\n\n%s\n\n", strings.TrimSpace(text), keys.RecoveryKeyNote)
	}
}

// onceFlag lets containers give init or join at every start.
type onceFlag struct {
	Once bool `help:"Do nothing, and succeed, if the directory already holds a node. Useful in containers."`
}

// done reports whether there is nothing left to do.
func (o onceFlag) done(g *Globals, cfg config.Config) bool {
	if !o.Once || !member.Enrolled(cfg, config.Env{}) {
		return false
	}
	fmt.Fprintf(g.stderr, "%s holds a node already. Nothing was changed.\n", cfg.Dir)
	return true
}

func (c initCmd) Run(ctx context.Context, g *Globals) error { return c.found(ctx, g, nil) }

// found founds a ring, from a backup where there is one.
func (c initCmd) found(ctx context.Context, g *Globals, backup io.Reader) error {
	cfg, err := g.loadWith(c.listenFlags, func(cfg *config.Config) {
		if c.Survive != "" {
			cfg.Survive = place.Survive(c.Survive)
		}
	})
	if err != nil || c.done(g, cfg) {
		return err
	}
	site, err := parse.Site(place.SiteID(c.Site))
	if err != nil {
		return fmt.Errorf("%w: --site: %w", term.ErrUsage, err)
	}
	if err := c.checkOutside(cfg.Dir); err != nil {
		return err
	}
	recipient := parse.Trim(c.RecoveryPublicKey)
	if recipient != "" {
		if _, err := rescue.Lock(io.Discard, []string{recipient}, ""); err != nil || c.SaveRecoveryKey != "" {
			return fmt.Errorf("%w: give --recovery-public-key the line that age-keygen -y prints, and leave out --save-recovery-key", term.ErrUsage)
		}
	}
	if err := g.prepareDir(cfg); err != nil {
		return err
	}
	result, err := node.Init(ctx, cfg, config.Env{}, node.InitRequest{
		RingName: parse.Trim(c.Ring), NodeName: parse.Trim(c.Name), Site: site, Backup: backup,
		Escrow: true, RecoveryKey: c.SaveRecoveryKey, Recipient: recipient,
	})
	if err != nil {
		return err
	}
	return g.print(result, func(w io.Writer) {
		fmt.Fprintf(w, "Created ring %s.\nThis is node %s at site %s. Its data is in %s.\n", result.Ring, result.Name, result.Site, cfg.Dir)
		printRestored(w, result.Restored)
		fmt.Fprintf(w, "Root key: %s\n  %s\n", result.RootKey, result.RootKeyNote)
		if printRecoveryKey(w, result.RecoveryKey, result.RecoveryKeyText); result.RecoveryKeyNote == "" {
			fmt.Fprintln(w, "The automatic key backup is on. The recovery key or identity that you already have opens it.")
		}
		serve, at := g.next(c.listenFlags)
		fmt.Fprintf(w, "Next: %s\nTo add a node, create a join token: osteon token create%s --site %s\n", serve, at, result.Site)
	})
}

// next returns the command that starts the node which was just made with flags, and those with which others find it: none for that of the package.
func (g *Globals) next(flags listenFlags) (serve, at string) {
	given := flags.given(new(config.Config))
	if g.File == g.installed && g.Dir == "" {
		for _, o := range given { // the service has no flags
			serve += fmt.Sprintf("set %s to %s in %s, then ", o.setting, o.value, g.File)
		}
		return serve + "sudo systemctl enable --now osteon", ""
	}
	if g.File != "" {
		at = " --config " + g.File
	}
	if g.Dir != "" {
		at += " --dir " + g.Dir
	}
	serve = "osteon serve" + at
	for _, o := range given {
		serve += " --" + o.flag + " " + o.value
	}
	return serve, at
}
