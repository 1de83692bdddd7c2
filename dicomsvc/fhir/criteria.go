package fhir

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// criteria are the conditions of a search, by parameter. Every clause of every parameter must hold.
type criteria struct {
	tokens map[string][]clause
	dates  map[string]dateClauses
	// subject holds the chained conditions on the patient, such as patient.name. It may be nil.
	subject *criteria
	walk    *walk
}

func newCriteria() criteria {
	return criteria{tokens: map[string][]clause{}, dates: map[string]dateClauses{}, walk: new(walk)}
}

// A clause is one occurrence of a parameter. It holds if any of its values matches.
type clause []token

// A token is a value of the form [SYSTEM|]VALUE. A reference is kept in value.
type token struct {
	system, value string
	// qualified is set if the token has a bar. With an empty system it matches values without one.
	qualified bool
}

// in reports whether the token accepts a value of one of the systems; "" stands for no system.
func (t token) in(systems ...string) bool { return !t.qualified || slices.Contains(systems, t.system) }

// admits reports whether the clauses of a parameter hold for a resource with some codes.
func (c criteria) admits(name, system string, codes ...string) bool {
	return c.holds(name, func(t token) bool { return t.in(system) && (t.value == "" || slices.Contains(codes, t.value)) })
}

// admitsAny is admits for codes of several systems.
func (c criteria) admitsAny(name string, codings ...coding) bool {
	return c.holds(name, func(t token) bool {
		return slices.ContainsFunc(codings, func(o coding) bool { return t.in(o.System) && (t.value == "" || t.value == o.Code) })
	})
}

// holds reports whether each clause of a parameter has a value that matches. With :not, no value
// may match.
func (c criteria) holds(name string, matches func(token) bool) bool {
	if slices.ContainsFunc(slices.Concat(c.tokens[name+":not"]...), matches) {
		return false
	}
	return !slices.ContainsFunc(c.tokens[name], func(values clause) bool { return !slices.ContainsFunc(values, matches) })
}

// where returns criteria with one condition.
func where(name, value string) criteria {
	c := newCriteria()
	c.tokens[name] = []clause{{{value: value}}}
	return c
}

// A search is what the parameters of a request ask for.
type search struct {
	criteria
	count, offset int
	cursor        cursor
	// accurate asks for the total at any cost.
	accurate bool
	// sortBy holds parameters. A minus before one reverses its order.
	sortBy   []string
	includes []include
	// referring names the types that _revinclude adds to the patients that match.
	referring []string
	// unheld is a parameter that refers to a type that Osteon lacks. Nothing can match it.
	unheld string
	// used holds the parameters that were applied, for the links of the Bundle.
	used url.Values
}

// negatable lists the parameters that take the modifier :not.
var negatable = []string{"status", "modality", "category", "code"}

// mayBeEmpty lists the parameters that are ignored when they have no value, as FHIR asks. One that
// names a patient or a study is refused instead, because the search would find those of everybody.
var mayBeEmpty = []string{
	"modality", "started", "date", "issued", "status", "category", "code", "gender", "active", "bodysite",
	"_lastUpdated", "_count", "_sort", "_include", "_revinclude", "_total",
}

// parseSearch reads the parameters of a search. An unknown parameter is an error unless lenient is
// set: a misspelt patient parameter must not return the studies of everybody.
func parseSearch(k *kind, params url.Values, lenient bool) (*search, error) {
	s := &search{criteria: newCriteria(), count: pageDefault, used: url.Values{}}
	values := 0
	for _, name := range slices.Sorted(maps.Keys(params)) {
		for _, value := range params[name] {
			if values += 1 + strings.Count(value, ","); values > valuesMax {
				return nil, problemf(http.StatusBadRequest, "too-costly", "the search has more than %d values; split it", valuesMax)
			}
			if value == "" && slices.Contains(mayBeEmpty, name) {
				continue
			}
			if slices.Contains(k.emptyIncludes, canonical(name)) && !lenient {
				s.unheld = name
				s.used.Add(name, value)
				continue
			}
			err := s.add(k, name, value)
			switch {
			case name == "_elements", name == "_summary" && value != "count": // not applied
			case err == nil && name == "_count":
				s.used.Set(name, strconv.Itoa(s.count))
			case err == nil:
				s.used.Add(name, value)
			case !lenient || err.code != "not-supported":
				return nil, err
			}
		}
	}
	if params.Get("_summary") == "count" || s.count == 0 {
		s.count, s.accurate = 0, true
	}
	if s.cursor.offset != s.offset || s.sortBy != nil || s.count == 0 {
		s.cursor = cursor{}
	}
	return s, nil
}

func unsupported(format string, args ...any) *problem {
	return problemf(http.StatusBadRequest, "not-supported", format, args...)
}

func (s *search) add(k *kind, name, value string) *problem {
	if !utf8.ValidString(value) {
		return invalid("the value of %.40q is not UTF-8", name)
	}
	switch name {
	case "_format", "_pretty":
	case "_summary", "_elements": // FHIR lets a server return more than these ask for
	case "_cursor":
		var ok bool
		if s.cursor, ok = parseCursor(value); !ok {
			return invalidCursor()
		}
	case "_total":
		s.accurate = value == "accurate"
	case "_count", "_offset":
		n, err := strconv.ParseUint(value, 10, 30)
		if err != nil {
			return invalid("%s=%.40q: want a whole number from 0 to 1000000000", name, value)
		}
		if name == "_count" {
			s.count = min(int(n), pageMax)
		} else {
			s.offset = int(n)
		}
	case "_sort":
		keys := strings.Split(value, ",")
		for _, key := range keys {
			if !slices.Contains(k.sorts, strings.TrimPrefix(key, "-")) || len(keys) > len(k.sorts) {
				return unsupported("_sort=%.40q: want some of %q; put - before one to reverse its order", value, k.sorts)
			}
		}
		s.sortBy = keys
	case "_include", "_include:iterate", "_include:recurse":
		return s.include(k, name, value)
	case "_revinclude", "_revinclude:iterate":
		return s.reverseInclude(k, name, value)
	default:
		return s.restrict(k, name, value)
	}
	return nil
}

func (c *criteria) restrict(k *kind, spelt, value string) *problem {
	name := canonical(spelt)
	if trait, ok := chainedTrait(k, name); ok {
		return c.restrictSubject(trait, value)
	}
	base, modifier, _ := strings.Cut(name, ":")
	i := slices.IndexFunc(k.params, func(p param) bool {
		return p.name == name || p.name == "patient" && slices.Contains(identifierChains, name) ||
			p.name == base && p.kind == "string" && stringTests[":"+modifier] != nil ||
			p.name == base && modifier == "not" && slices.Contains(negatable, base)
	})
	if i < 0 {
		// Lenient handling must not drop a known parameter because of its modifier or chain.
		if end := strings.IndexAny(name, ":."); end > 0 && slices.Contains(k.paramNames(), name[:end]) {
			return invalid("%.60q: this server does not support that modifier or chain; use plain %s", spelt, name[:end])
		}
		return unsupported("%s has no search parameter %.60q; use %s", k.name, spelt, strings.Join(k.paramNames(), ", "))
	}
	var tokens clause
	var dates []dateCondition
	for _, text := range splitEscaped(value, ',') {
		if k.params[i].kind == "date" {
			condition, ok := parseDateCondition(text)
			if !ok {
				return invalid("%s=%.60q: want a date such as 2024-03-31 or ge2024-03-31T08:00:00Z; the prefixes are eq, ne, gt, lt, ge, le, sa and eb", spelt, text)
			}
			dates = append(dates, condition)
			continue
		}
		t := token{value: unescape(text)}
		if parts := splitEscaped(text, '|'); len(parts) > 1 && k.params[i].kind != "string" {
			t = token{system: unescape(parts[0]), value: unescape(strings.Join(parts[1:], "|")), qualified: true}
		}
		if t.value == "" && (t.system == "" || !slices.Contains(mayBeEmpty, name)) {
			return invalid("%s has an empty value; give a value or leave the parameter out", spelt)
		}
		if name == encounterIdentifier && t.system != "" {
			return invalid("%s takes no system, because Osteon does not index the issuer of a visit number; give the number and a patient", spelt)
		}
		tokens = append(tokens, t)
	}
	if dates != nil {
		c.dates[name] = append(c.dates[name], dates)
	} else {
		c.tokens[name] = append(c.tokens[name], tokens)
	}
	return nil
}

// splitEscaped splits text at each separator that no backslash precedes.
func splitEscaped(text string, separator byte) (parts []string) {
	start := 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case separator:
			parts, start = append(parts, text[start:i]), i+1
		}
	}
	return append(parts, text[start:])
}

var unescape = strings.NewReplacer(`\\`, `\`, `\,`, ",", `\|`, "|", `\$`, "$").Replace
