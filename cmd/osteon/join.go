package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/textfile"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/member"
)

type joinCmd struct {
	listenFlags
	JoinToken string `arg:"" name:"token" help:"Join token from osteon token create, or @FILE to read it from a file."`
	Name      string `help:"Name of this node. It must be unique in the ring. Required, unless --adopt finds it in the directory."`
	Site      string `help:"Site (data centre) of this node. Default: the site that the token names."`
	Witness   bool   `help:"Join as a witness: the node votes but stores no images."`
	Adopt     bool   `help:"Give this machine its former place in the ring, with the shards and the journal in its directory. Use it after osteon restore --in-place."`
	onceFlag
}

func (c joinCmd) Run(ctx context.Context, g *Globals) error {
	if c.Name == "" && !c.Adopt {
		return fmt.Errorf("%w: the node needs a name: give --name", term.ErrUsage)
	}
	cfg, err := g.loadValid(c.listenFlags)
	if err != nil || c.done(g, cfg) {
		return err
	}
	token, err := readJoinToken(c.JoinToken)
	if err != nil {
		return err
	}
	if err := g.prepareDir(cfg); err != nil {
		return err
	}
	join := member.Join
	if c.Adopt {
		join = node.Adopt
	}
	result, err := join(ctx, cfg, config.Env{}, member.JoinRequest{
		Token: token, NodeName: parse.Trim(c.Name), Site: place.SiteID(parse.Trim(c.Site)), Witness: c.Witness,
	})
	if err != nil {
		return err
	}
	return g.print(result, func(w io.Writer) {
		serve, _ := g.next(c.listenFlags)
		fmt.Fprintf(w, "Node %s at site %s joined ring %s.\nRoot key: %s\n  %s\nNext: %s\n",
			result.Name, result.Site, result.Ring, result.RootKey, result.RootKeyNote, serve)
		if result.Warning != "" {
			fmt.Fprintln(w, "Warning:", result.Warning)
		}
		if result.Restoring {
			fmt.Fprintln(w, heldByRestore)
		}
	})
}

// readJoinToken reads a token, or the file that follows an @.
func readJoinToken(word string) (config.Token, error) {
	if file, ok := strings.CutPrefix(word, "@"); ok {
		raw, err := textfile.ReadFile(file, secretFileMax)
		if err != nil {
			return config.Token{}, fmt.Errorf("%w: %w", term.ErrUsage, err)
		}
		word = string(raw)
	}
	token, err := config.ParseToken(parse.Trim(word))
	if err != nil {
		return config.Token{}, fmt.Errorf("%w: %w", term.ErrUsage, err)
	}
	return token, nil
}
