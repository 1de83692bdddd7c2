package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"osteon/dicomsvc/parse"
)

// typedValues makes every command read its flags and arguments with package parse. Numbers and
// durations are recognised by their Go type, and text by its name: see textKinds.
func typedValues() []kong.Option {
	options := []kong.Option{
		kong.TypeMapper(reflect.TypeFor[time.Duration](), textMapper(setDuration)),
		kong.KindMapper(reflect.Float64, textMapper(setDecimal)),
		kong.PostBuild(wrapMappers),
	}
	for _, kind := range []reflect.Kind{
		reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64,
	} {
		options = append(options, kong.KindMapper(kind, textMapper(setNumber)))
	}
	return options
}

func textMapper(set func(text string, target reflect.Value) error) kong.MapperFunc {
	return func(ctx *kong.DecodeContext, target reflect.Value) error {
		token, err := ctx.Scan.PopValue("number")
		if err != nil {
			return err
		}
		return set(fmt.Sprint(token.Value), target)
	}
}

func setDuration(text string, target reflect.Value) error {
	d, err := parse.Duration(text)
	target.SetInt(int64(d))
	return err
}

// setAgo reads a period, or a time as the period since then.
func setAgo(text string, target reflect.Value) error {
	if setDuration(text, target) == nil {
		return nil
	}
	now := time.Now()
	at, err := parse.Time(text, now)
	if err == nil && !at.Before(now) {
		return fmt.Errorf("%.40q is not in the past", text)
	}
	target.SetInt(int64(now.Sub(at)))
	return err
}

func setDecimal(text string, target reflect.Value) error {
	f, err := parse.Decimal(text)
	target.SetFloat(f)
	return err
}

func setNumber(text string, target reflect.Value) error {
	if n, err := strconv.ParseUint(text, 10, 64); err == nil && target.Kind() == reflect.Uint64 {
		target.SetUint(n) // it may exceed the range of parse.Number
		return nil
	}
	n, err := parse.Number(text)
	switch {
	case err != nil:
		return err
	case target.CanInt() && !target.OverflowInt(n):
		target.SetInt(n)
	case target.CanUint() && n < 0:
		return fmt.Errorf("%d is negative: want 0 or more", n)
	case target.CanUint() && !target.OverflowUint(uint64(n)):
		target.SetUint(uint64(n))
	default:
		return fmt.Errorf("%d is too large", n)
	}
	return nil
}

// textKinds holds the parser for each flag or argument of that name. The tag kind:"NAME" selects a
// parser for a field with another name. Other text only loses the spaces around it.
var textKinds = map[string]func(string) (string, error){
	"uid": parse.UID, "study": parse.UID, "series": parse.UID, "instance": parse.UID,
	"patient": parse.Patient, "accession": parse.ID, "id": parse.ID,
	"site":     func(text string) (string, error) { return parse.Site(text) },
	"modality": cleanModalities,
	"date":     func(text string) (string, error) { return cleanText(parse.ResolveDays(text, time.Now())) },
}

// cleanModalities leaves the refusal of a bad code to the node, which may have to remove a stored
// rule that names this code.
func cleanModalities(text string) (string, error) {
	if codes, err := parse.Modalities(text); err == nil {
		return strings.Join(codes, ","), nil
	}
	return cleanText(text)
}

// cleanText refuses blank text, because an empty filter would select everything.
func cleanText(text string) (string, error) {
	if text = parse.Trim(text); text == "" {
		return "", errors.New("the value has only spaces")
	}
	return text, nil
}

func wrapMappers(parser *kong.Kong) error {
	return kong.Visit(parser.Model, func(n kong.Visitable, next kong.Next) error {
		if v, ok := n.(*kong.Value); ok && !v.IsBool() {
			if v.Tag.Get("kind") == "ago" {
				v.Mapper = textMapper(setAgo)
			}
			v.Mapper = &typedMapper{inner: v.Mapper, kind: cmp.Or(v.Tag.Get("kind"), v.Name), stderr: parser.Stderr}
		}
		return next(nil)
	})
}

// A typedMapper cleans the text that kong decodes for one flag or argument. When a flag is given
// twice, the last value wins, because scripts override flags that way. A warning says so.
type typedMapper struct {
	inner  kong.Mapper
	kind   string
	stderr io.Writer
	// filled is the variable that the last call set. Kong uses a new variable for each command line.
	filled reflect.Value
}

func (m *typedMapper) Decode(ctx *kong.DecodeContext, target reflect.Value) error {
	isDefault := target.Addr().Equal(ctx.Value.Target.Addr()) // or the value of an environment variable
	repeated := !isDefault && m.filled.IsValid() && target.Addr().Equal(m.filled.Addr())
	if !repeated || target.Kind() == reflect.Slice {
		m.filled = target
		return m.decode(ctx, target)
	}
	second := reflect.New(target.Type()).Elem()
	if err := m.decode(ctx, second); err != nil {
		return err
	}
	switch {
	case target.Kind() == reflect.Map:
		for key, value := range second.Seq2() {
			if first := target.MapIndex(key); first.IsValid() && !first.Equal(value) {
				m.warnRepeated(fmt.Sprintf("--%s %.64q", ctx.Value.Name, fmt.Sprint(key)))
			}
			target.SetMapIndex(key, value)
		}
	case reflect.DeepEqual(target.Interface(), second.Interface()):
	case m.kind == "modality" && target.Kind() == reflect.String:
		target.SetString(strings.Join(parse.List(target.String()+","+second.String()), ","))
	default:
		m.warnRepeated("--" + ctx.Value.Name)
		target.Set(second)
	}
	return nil
}

func (m *typedMapper) warnRepeated(flag string) {
	fmt.Fprintf(m.stderr, "osteon: warning: %s is given twice with different values; the last one is used\n", flag)
}

func (m *typedMapper) decode(ctx *kong.DecodeContext, target reflect.Value) error {
	// A flag with the tag limit narrows access. A script's unset variable must not lift that limit.
	if ctx.Value.Tag.Has("limit") && strings.Trim(fmt.Sprint(ctx.Scan.Peek().Value), ",") == "" {
		return errors.New("the value is empty; give one, or leave out the flag to set no limit")
	}
	if err := m.inner.Decode(ctx, target); err != nil || isPath(ctx.Value) {
		return err
	}
	if target.Kind() != reflect.Slice {
		return m.clean(ctx.Value, target)
	}
	for _, item := range target.Seq2() {
		if err := m.clean(ctx.Value, item); err != nil {
			return err
		}
	}
	return nil
}

// isPath reports whether a value names a file. Spaces are part of a file's name.
func isPath(v *kong.Value) bool {
	return slices.Contains([]string{"path", "existingfile", "existingdir"}, v.Tag.Type) ||
		v.Tag.PlaceHolder == "FILE" || v.Tag.PlaceHolder == "DIR"
}

// clean replaces a text by its clean form. An empty text stays empty: it means "not given".
func (m *typedMapper) clean(v *kong.Value, target reflect.Value) error {
	if target.Kind() != reflect.String || target.Len() == 0 {
		return nil
	}
	parser, ok := textKinds[m.kind]
	if !ok {
		parser = cleanText
	}
	text, err := parser(target.String())
	if err != nil {
		return err
	}
	for _, choice := range parse.List(v.Enum + "," + v.Tag.Get("values")) {
		if strings.EqualFold(choice, text) {
			text = choice
		}
	}
	target.SetString(text)
	return nil
}
