package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/textfile"
	"osteon/node/config"
)

const (
	configBytesMax = 16 << 20
	// configValuesMax bounds the values of a file after its aliases are expanded.
	configValuesMax = 1 << 20
)

// An unreadableConfig is a fault that hides all settings of a file, such as a syntax error.
type unreadableConfig struct{ fault string }

func (e *unreadableConfig) Error() string { return e.fault }

// readConfig reads a configuration file into cfg. Each fault names its line and its setting, and
// the other settings are still read. Errors: *unreadableConfig, and those of opening the file.
func readConfig(path string, cfg *config.Config) (faults []string, err error) {
	text, err := textfile.ReadFile(path, configBytesMax)
	if errors.As(err, new(*textfile.EncodingError)) || errors.Is(err, textfile.ErrTooLarge) {
		return nil, &unreadableConfig{err.Error()}
	}
	if err != nil {
		return nil, err
	}
	if faults, err = decodeConfig(text, cfg); err != nil {
		return nil, &unreadableConfig{path + ": " + err.Error()}
	}
	for i := range faults {
		faults[i] = path + ": " + faults[i]
	}
	return faults, nil
}

func decodeConfig(text []byte, cfg *config.Config) (faults []string, err error) {
	var d configDecoder
	documents := yaml.NewDecoder(bytes.NewReader(text))
	for hasSettings := false; ; {
		var document yaml.Node
		switch err := documents.Decode(&document); {
		case errors.Is(err, io.EOF):
			return d.faults, nil
		case err != nil:
			return nil, syntaxFault(text, err)
		}
		root := document.Content[0]
		switch {
		case root.ShortTag() == "!!null": // only comments
		case hasSettings:
			d.fault(&document, "", `a second YAML document starts here, and its settings would be ignored: remove the "---"`)
			return d.faults, nil
		case root.Kind != yaml.MappingNode:
			return nil, fmt.Errorf("line %d: want settings as NAME: VALUE, with a space after the colon", root.Line)
		default:
			hasSettings = true
			if d.value(root, "", reflect.ValueOf(cfg).Elem()); d.values > configValuesMax {
				return nil, fmt.Errorf("the file has more than %d values, counting each use of an alias", configValuesMax)
			}
		}
	}
}

// tabIndented matches a line that is indented with a tab, and captures the name of its setting.
var tabIndented = regexp.MustCompile(`(?m)^[ -]*\t[ \t-]*(\w+:)?`)

// syntaxFault names a tab or a non-breaking space behind err. The YAML parser's message does not.
func syntaxFault(text []byte, err error) error {
	message := strings.TrimPrefix(err.Error(), "yaml: ")
	if !strings.Contains(message, "tab character") && !strings.Contains(message, "cannot start any token") {
		if before, _, found := bytes.Cut(text, []byte("\u00a0")); found {
			message += fmt.Sprintf("; line %d has a non-breaking space: replace it with a plain space", 1+bytes.Count(before, []byte("\n")))
		}
		return errors.New("not valid YAML: " + message)
	}
	at := tabIndented.FindSubmatchIndex(text)
	if at == nil {
		return errors.New("not valid YAML: " + message + "; put a value that starts with a symbol in quotes")
	}
	subject := "the line"
	if at[2] >= 0 {
		subject = string(text[at[2] : at[3]-1])
	}
	return fmt.Errorf("line %d: %s is indented with a tab: YAML allows only spaces", 1+bytes.Count(text[:at[0]], []byte("\n")), subject)
}

// configDecoder fills a node.Config from a YAML tree. The YAML library's own decoder would read 1.5
// as 1 and 030 as 24, and its errors name Go types instead of settings.
type configDecoder struct {
	faults []string
	values int
}

func (d *configDecoder) fault(at *yaml.Node, setting, message string) {
	if setting != "" {
		message = setting + ": " + message
	}
	d.faults = append(d.faults, fmt.Sprintf("line %d: %s", at.Line, message))
}

// value stores n in to. It reports whether it stored anything.
func (d *configDecoder) value(n *yaml.Node, setting string, to reflect.Value) bool {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if d.values++; d.values > configValuesMax || n.ShortTag() == "!!null" {
		return false
	}
	switch kind := to.Kind(); {
	case kind == reflect.Pointer:
		target := reflect.New(to.Type().Elem())
		if !d.value(n, setting, target.Elem()) {
			return false
		}
		to.Set(target)
		return true
	case kind == reflect.Struct && n.Kind == yaml.MappingNode:
		d.section(n, setting, to)
		return true
	case kind == reflect.Struct:
		d.fault(n, setting, "want settings below it, each on an indented line as NAME: VALUE")
	case kind == reflect.Slice && n.Kind == yaml.SequenceNode:
		for i, entry := range n.Content {
			if item := reflect.New(to.Type().Elem()).Elem(); d.value(entry, fmt.Sprintf("%s[%d]", setting, i), item) {
				to.Set(reflect.Append(to, item))
			}
		}
		return true
	case kind == reflect.Slice:
		d.fault(n, setting, `want a list, as [A, B] or with "- " before each entry`)
	case n.Kind != yaml.ScalarNode:
		d.fault(n, setting, "want a single value; put it in quotes if it has brackets or a colon")
	default:
		err := setScalar(n, setting, to)
		if err != nil {
			d.fault(n, setting, err.Error())
		}
		return err == nil
	}
	return false
}

// section stores the settings of a mapping in the fields of a struct.
func (d *configDecoder) section(n *yaml.Node, section string, to reflect.Value) {
	full := func(name string) string { return strings.TrimPrefix(section+"."+name, ".") }
	keys, unique := map[string]*yaml.Node{}, *n
	unique.Content = nil
	for pair := range slices.Chunk(n.Content, 2) {
		d.values++
		if first := keys[pair[0].Value]; first != nil {
			d.fault(pair[0], term.Escape(full(pair[0].Value)), fmt.Sprintf("is already set in line %d: keep one of the two", first.Line))
			continue
		}
		keys[pair[0].Value], unique.Content = pair[0], append(unique.Content, pair...)
	}
	var values map[string]yaml.Node
	if err := unique.Decode(&values); err != nil { // the library resolves merge keys
		d.fault(n, section, strings.Join(strings.Fields(err.Error()), " "))
		return
	}
	for name, value := range values {
		if keys[name] == nil { // merged
			d.values++
			keys[name] = &value
		}
	}
	names := slices.Sorted(maps.Keys(values))
	slices.SortStableFunc(names, func(a, b string) int { return keys[a].Line - keys[b].Line })
	for _, name := range names {
		if value, field := values[name], settingField(to, name); field.IsValid() {
			d.value(&value, full(name), field)
		} else {
			d.fault(keys[name], "", unknownSetting(section, name))
		}
	}
}

// settingField returns the field of a struct that has a YAML name, or the zero Value.
func settingField(section reflect.Value, name string) reflect.Value {
	for i := range section.NumField() {
		if tag, _, _ := strings.Cut(section.Type().Field(i).Tag.Get("yaml"), ","); tag == name && tag != "-" && tag != "" {
			return section.Field(i)
		}
	}
	return reflect.Value{}
}

func unknownSetting(section, name string) string {
	message := "there is no setting " + strings.Trim(fmt.Sprintf("%+.60q", name), `"`)
	if section != "" {
		message += " in " + section
	}
	if outer, inner, dotted := strings.Cut(name, "."); dotted {
		return fmt.Sprintf("%s: a dot stands for nesting, so write %.40q on an indented line below %.40q", message, inner+":", outer+":")
	}
	if parse.Trim(name) != name {
		return message + ": the name has a non-breaking space or an invisible character; type the line again"
	}
	return message
}

func setScalar(n *yaml.Node, setting string, to reflect.Value) error {
	switch {
	case to.Type() == reflect.TypeFor[config.Duration]():
		d, err := parse.Duration(n.Value)
		to.SetInt(int64(d))
		return err
	case to.CanInt():
		number, err := configNumber(n.Value, setting, to.Kind() == reflect.Int64)
		if err == nil && to.OverflowInt(number) {
			return fmt.Errorf("%d is too large", number)
		}
		to.SetInt(number)
		return err
	case to.Kind() == reflect.Bool:
		on, err := parseSwitch(n.Value)
		to.SetBool(on)
		return err
	}
	if err := n.Decode(to.Addr().Interface()); err != nil {
		return fmt.Errorf("the value does not fit its tag %.20q", n.Tag)
	}
	return nil
}

var (
	// yamlInteger matches the integers that only YAML spells this way: 0o17, 0b11, 0X1F and 10_00.
	yamlInteger = regexp.MustCompile(`^[-+]?(0[obxOBX]|[1-9]\d*_)`)
	// yamlFloat matches 64.0, and 1e+10 as Helm writes large numbers.
	yamlFloat = regexp.MustCompile(`^[-+]?\d{0,30}(\.\d{0,30})?([eE][-+]?\d{1,3})?$`)
	// thousandOrOne matches 100.000, which YAML reads as 100 and many people read as 100000.
	thousandOrOne = regexp.MustCompile(`^[-+]?0*[1-9]\d{0,2}\.\d{3}$`)
)

// configNumber reads a count, or a size in bytes. Every int64 setting is a size or a rate of bytes.
func configNumber(text, setting string, isSize bool) (int64, error) {
	text = parse.Trim(text)
	digits := strings.ReplaceAll(text, "_", "")
	if number, err := strconv.ParseInt(digits, 0, 64); err == nil && yamlInteger.MatchString(text) {
		return number, nil
	}
	if yamlFloat.MatchString(digits) && !thousandOrOne.MatchString(digits) {
		if exact, ok := new(big.Rat).SetString(digits); ok && exact.IsInt() && exact.Num().IsInt64() {
			return exact.Num().Int64(), nil
		}
	}
	if strings.HasSuffix(setting, ".rate") {
		text = strings.TrimSuffix(text, "/s")
	}
	if isSize {
		return parse.Size(text)
	}
	return parse.Number(text)
}

// parseSwitch reads a boolean setting of the file, of a flag or of a variable.
func parseSwitch(text string) (bool, error) {
	switch strings.ToLower(parse.Trim(text)) {
	case "true", "yes", "y", "on", "1":
		return true, nil
	case "false", "no", "n", "off", "0":
		return false, nil
	}
	return false, fmt.Errorf("want true or false, not %.40q", text)
}
