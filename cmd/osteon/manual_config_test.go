package main

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"osteon/node/config"
)

// settingTexts is the prose of the configuration reference. Keys, types, flags and the defaults
// that Config.Fill sets come from the code.
type settingTexts struct {
	Introduction string
	Sections     map[string]string // by top-level key
	Settings     map[string]string // by full key
	Defaults     map[string]string // by full key, for defaults that are decided after Config.Fill
}

// A documentedSetting is one key of the configuration file, with its value after Config.Fill.
type documentedSetting struct {
	key   string
	value reflect.Value
}

// docs/configuration.md matches node.Config, and every setting has a description. With -update the
// test writes the page.
func TestConfigurationReferenceGolden(t *testing.T) {
	const source = "cmd/osteon/testdata/settings.yaml"
	var texts settingTexts
	if err := yaml.Unmarshal([]byte(readPage(t, source)), &texts); err != nil {
		t.Fatal(err)
	}
	var cfg config.Config
	cfg.Fill()
	flags := settingFlags()

	sections, rows, keys := []string{"general"}, map[string]string{}, map[string]bool{}
	for _, s := range listSettings("", reflect.ValueOf(cfg)) {
		keys[s.key] = true
		section, _, nested := strings.Cut(strings.ReplaceAll(s.key, "[]", ""), ".")
		if !nested {
			section = "general"
		} else if rows[section] == "" {
			sections = append(sections, section)
		}
		description := texts.Settings[s.key]
		if description == "" || texts.Sections[section] == "" {
			t.Errorf("%s describes either no setting %s or no section %s", source, s.key, section)
		}
		kind, initial := settingTypeAndDefault(s)
		if text, ok := texts.Defaults[s.key]; ok {
			initial = text
		}
		if initial == "" {
			t.Errorf("Config.Fill leaves %s unset: state its default in %s", s.key, source)
		}
		rows[section] += fmt.Sprintf("| `%s` | %s | %s | %s%s |\n", s.key, kind, initial, description, flags[s.key])
	}
	for _, table := range []map[string]string{texts.Settings, texts.Defaults, flags} {
		for key := range table {
			if !keys[key] {
				t.Errorf("%s is documented, but there is no such setting", key)
			}
		}
	}

	page := texts.Introduction
	for _, section := range sections {
		page += fmt.Sprintf("\n## %s\n\n%s\n\n| Setting | Type | Default | Description |\n|---|---|---|---|\n%s", section, texts.Sections[section], rows[section])
	}
	if *update && !t.Failed() {
		if err := os.WriteFile(filepath.Join("..", "..", "docs", "configuration.md"), []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if readPage(t, "docs/configuration.md") != page {
		t.Errorf("docs/configuration.md is out of date: go test ./cmd/osteon -run %s -update", t.Name())
	}
}

// listSettings returns the keys below a struct in the order of its fields.
func listSettings(key string, v reflect.Value) (out []documentedSetting) {
	switch typ := v.Type(); {
	case typ.Kind() == reflect.Struct:
		for i := range typ.NumField() {
			if name, _, _ := strings.Cut(typ.Field(i).Tag.Get("yaml"), ","); typ.Field(i).IsExported() && name != "-" {
				out = append(out, listSettings(strings.TrimPrefix(key+"."+name, "."), v.Field(i))...)
			}
		}
		return out
	case typ.Kind() == reflect.Slice && typ.Elem().Kind() == reflect.Struct:
		return listSettings(key+"[]", reflect.Zero(typ.Elem()))
	case typ.Kind() == reflect.Pointer && typ.Elem().Kind() == reflect.Struct && v.IsNil():
		return listSettings(key, reflect.Zero(typ.Elem()))
	case typ.Kind() == reflect.Pointer && !v.IsNil():
		return listSettings(key, v.Elem())
	}
	return []documentedSetting{{key, v}}
}

// settingTypeAndDefault returns an empty default where the zero value stands for another value.
func settingTypeAndDefault(s documentedSetting) (kind, initial string) {
	switch v := s.value.Interface().(type) {
	case config.Duration:
		kind, initial = "duration", strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(time.Duration(v).String())
	case int, int64:
		kind, initial = "integer", fmt.Sprint(v)
	case bool:
		return "boolean", fmt.Sprintf("`%t`", v)
	case *bool:
		return "boolean", ""
	case []string:
		return "list", "none"
	default:
		if kind, initial = s.value.Kind().String(), fmt.Sprint(v); initial == "" {
			return kind, "none"
		}
	}
	if s.value.IsZero() {
		return kind, ""
	}
	if n, ok := s.value.Interface().(int64); ok && n%(1<<20) == 0 {
		return kind, fmt.Sprintf("`%d` (%d MiB)", n, n>>20)
	}
	return kind, "`" + initial + "`"
}

// settingFlags returns, by setting, a sentence that names the flag and the variable that override it.
func settingFlags() map[string]string {
	sentence := func(flag string, field reflect.StructField) string {
		return fmt.Sprintf(" Flag `--%s`, variable `%s`.", flag, field.Tag.Get("env"))
	}
	dir, _ := reflect.TypeFor[Globals]().FieldByName("Dir")
	out := map[string]string{"dir": sentence("dir", dir)}
	for i := range reflect.TypeFor[listenFlags]().NumField() {
		var given listenFlags
		reflect.ValueOf(&given).Elem().Field(i).SetString("set")
		for _, o := range given.given(new(config.Config)) {
			out[o.setting] = sentence(o.flag, reflect.TypeOf(given).Field(i))
		}
	}
	return out
}
