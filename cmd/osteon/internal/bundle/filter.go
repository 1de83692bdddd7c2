package bundle

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"osteon/node/config"
	"osteon/node/health"
)

const (
	omitted = "[omitted]"
	// secretBytesMin keeps the short words of a command, such as "get", readable in other texts.
	secretBytesMin = 6
)

var (
	quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// unsafeValue matches the cause of a failed delivery or job, which may quote another system. It
	// also matches the key of a patient's record, from which the patient ID can be guessed.
	unsafeValue = regexp.MustCompile(`("(?:entry|receiver|job|ae)":.*?"err":|"record":)` + quoted.String())
	// plainLine matches the useful part of a line that the logger did not write: the last words of
	// the program, a report of systemd, or a crash. Of a configuration error it matches only the
	// start, because the rest may quote the file.
	plainLine = regexp.MustCompile(`^(?:osteon: configuration|(?:osteon: |osteon\.service: |(?:Started|Stopp(?:ed|ing)) osteon|` +
		`panic: runtime error|fatal error: |goroutine \d+ ).*|panic:|\s*\S+\.go:\d+)`)
)

// A filter removes what no file of a bundle may hold.
type filter struct{ secrets *strings.Replacer }

func newFilter(cfg *config.Config) filter {
	var secrets, pairs []string
	if cfg != nil {
		secrets = slices.Concat(cfg.HTTP.Tokens, cfg.RootKey.Command, cfg.RootKey.Previous.Command)
		for _, c := range cfg.TokenCommands {
			secrets = append(secrets, c.Command...)
		}
	}
	slices.SortFunc(secrets, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	for _, secret := range secrets {
		if len(secret) >= secretBytesMin {
			pairs = append(pairs, secret, omitted)
		}
	}
	return filter{strings.NewReplacer(pairs...)}
}

func (f filter) text(s string) string { return health.Mask(f.secrets.Replace(s)) }

// json filters each string of a valid JSON text, after undoing its escapes.
func (f filter) json(text string) string {
	return quoted.ReplaceAllStringFunc(text, func(literal string) string {
		var s string
		_ = json.Unmarshal([]byte(literal), &s) // a literal that is not valid becomes empty
		filtered, _ := json.Marshal(f.text(s))
		return string(filtered)
	})
}

// log filters the output of the service. The logger's lines are JSON, and name no patient. Of the
// other lines, only the known kinds are kept, without the values that they quote.
func (f filter) log(text string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, `{"time":`) && json.Valid([]byte(line)) {
			kept.WriteString(f.json(unsafeValue.ReplaceAllString(line, `$1"`+omitted+`"`)))
		} else {
			plain := quoted.ReplaceAllString(f.text(plainLine.FindString(line)), omitted)
			kept.WriteString(cmp.Or(plain, omitted) + "\n")
		}
	}
	return kept.String()
}
