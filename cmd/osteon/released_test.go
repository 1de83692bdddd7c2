package main

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"osteon/cmd/internal/releasetest"
	"osteon/cmd/osteon/term"
	"osteon/node/config"
	"osteon/node/member"
)

func TestKeepsReleasedCommands(t *testing.T) {
	parser, err := newParser(new(cli), func(int) {})
	if err != nil {
		t.Fatal(err)
	}
	s := releasetest.Surface{}
	surveyCommand(s, "osteon", parser.Model.Node)
	s.Check(t, "commands")
}

func TestKeepsReleasedSettings(t *testing.T) {
	s := releasetest.Surface{}
	for _, setting := range listSettings("", reflect.ValueOf(config.Config{})) {
		s.Add(setting.key, inputKind(setting.value.Type()))
	}
	s.Check(t, "settings")
}

func TestKeepsReleasedExitCodes(t *testing.T) {
	s := releasetest.Surface{}
	for cause, err := range map[string]error{
		"bad command line": term.ErrUsage, "bad request": config.ErrUsage, "bad setting": errConfig,
		"no node": member.ErrNoNode, "node exists": member.ErrNodeExists,
		"not found": config.ErrNotFound, "ring unavailable": config.ErrRing,
		"done in part": term.ErrPartly, "other failure": errors.New("other"),
	} {
		s.Add(cause, fmt.Sprint("exit code ", exitCode(err)))
	}
	s.Check(t, "exits")
}

// surveyCommand adds a command and its subcommands under every name that a user can type.
func surveyCommand(s releasetest.Surface, path string, command *kong.Node) {
	surveyInputs(s, path, command)
	if command.DefaultCmd != nil {
		surveyInputs(s, path, command.DefaultCmd)
	} else if len(command.Children) > 0 {
		s.Add(path, "!needs a subcommand")
	}
	for _, child := range command.Children {
		for _, name := range append([]string{child.Name}, child.Aliases...) {
			surveyCommand(s, path+" "+name, child)
		}
	}
}

func surveyInputs(s releasetest.Surface, path string, command *kong.Node) {
	s.Add(path)
	for i, argument := range command.Positional {
		name := fmt.Sprint("argument ", i+1)
		s.Add(path+" "+name, inputTraits(argument)...)
		if argument.Required {
			s.Add(path, "!needs "+name)
		}
	}
	for _, f := range command.Flags {
		traits := inputTraits(f.Value)
		if f.Short != 0 {
			traits = append(traits, "-"+string(f.Short))
		}
		if f.Tag.Negatable != "" {
			traits = append(traits, "negatable")
		}
		for _, variable := range f.Envs {
			traits = append(traits, "$"+variable)
		}
		for _, name := range append([]string{f.Name}, f.Aliases...) {
			s.Add(path+" --"+name, traits...)
		}
		if f.Required {
			s.Add(path, "!needs --"+f.Name)
		}
	}
}

func inputTraits(v *kong.Value) []string {
	traits := []string{inputKind(v.Target.Type())}
	if v.IsSlice() { // a list also takes a single value
		traits = append(traits, inputKind(v.Target.Type().Elem()))
	}
	if v.Enum != "" {
		traits = append(traits, "!takes only listed values")
	}
	for value := range strings.SplitSeq(v.Enum+","+v.Tag.Get("values"), ",") {
		if value = strings.TrimSpace(value); value != "" {
			traits = append(traits, "value "+value)
		}
	}
	return traits
}

// inputKind names a type as its user sees it, so that a change from int to int64 passes.
func inputKind(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Pointer:
		return inputKind(t.Elem())
	case t.Kind() == reflect.Slice:
		return "list of " + inputKind(t.Elem())
	case t.Name() == "Duration":
		return "duration"
	case zero.CanInt(), zero.CanUint():
		return "integer"
	}
	return t.Kind().String()
}
