package route

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"time"

	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A Rule sends the studies that meet a condition to one destination.
type Rule struct {
	Name string `json:"name"`
	// When is the condition, in CEL.
	When string `json:"when"`
	// To is the title of a registered AE or DICOMweb server. A rule has either To or Webhook.
	To string `json:"to,omitempty"`
	// Profile names the de-identification profile. Without one, studies leave as they are.
	Profile string `json:"profile,omitempty"`
	// Webhook is the URL to which studies are announced.
	Webhook string `json:"webhook,omitempty"`
	// Only is a condition on each series and SOP class of a study. Without it, all instances are sent.
	Only string `json:"only,omitempty"`

	Changed   time.Time `json:"changed"`
	ChangedBy string    `json:"changed_by,omitempty"`
}

// formatVersion is the version of stored rules and records.
const formatVersion = 1

// storedRule is the document in setting.Route.
type storedRule struct {
	Version int `json:"version"`
	Rule
	// Owner identifies ChangedBy. It is missing in the rules of release 5f0cbb5.
	Owner rec.Owner `json:"owner,omitempty"`
}

var namePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]*$`)

func invalid(format string, args ...any) error {
	return kindError{fmt.Errorf(format, args...), status.ErrMalformed}
}

// A kindError has the kind of a status error without its text, which speaks of DICOM objects.
type kindError struct {
	error
	kind error
}

func (e kindError) Unwrap() []error { return []error{e.error, e.kind} }

func (r Rule) validate() error {
	switch {
	case len(r.Name) > nameBytesMax || !namePattern.MatchString(r.Name):
		return invalid("a route's name has 1 to %d letters, digits, dots, hyphens and underscores, such as chest-ai", nameBytesMax)
	case r.To == "" && r.Webhook == "":
		return invalid("the route has no destination; name a registered AE or a webhook")
	case r.To != "" && r.Webhook != "":
		return invalid("a route has one destination; add one route for the AE and another for the webhook")
	case len(r.Webhook) > urlBytesMax:
		return invalid("the webhook's URL is longer than %d bytes", urlBytesMax)
	}
	_, err := compile(r.When)
	if err == nil && r.Only != "" {
		_, err = compile(r.Only)
	}
	return err
}

func (r storedRule) put() catalog.Command {
	r.Version = formatVersion
	body, _ := json.Marshal(r) // strings and times of this era cannot fail
	return setting.Route.Key(r.Name).Put(body)
}

func decodeRule(name string, body []byte) (r storedRule, err error) {
	if err := json.Unmarshal(body, &r); err != nil {
		return r, fmt.Errorf("read route %s: %w", name, err)
	}
	if r.Version != formatVersion {
		return r, fmt.Errorf("route %s has format version %d; upgrade this node", name, r.Version)
	}
	return r, nil
}

func (s *Service) rule(name string) (storedRule, error) {
	body, err := setting.Route.Key(name).Get(s.cfg.Catalog)
	if errors.Is(err, catalog.ErrNotFound) {
		return storedRule{}, kindError{fmt.Errorf("no route is named %.80q; osteon route list shows the routes", name), status.ErrNotFound}
	}
	if err != nil {
		return storedRule{}, err
	}
	return decodeRule(name, body)
}

// rules returns the readable rules by name, and the errors of the others.
func (s *Service) rules(ctx context.Context) (list []storedRule, err error) {
	entries, err := setting.Route.All(ctx, s.cfg.Catalog)
	for _, e := range entries {
		if r, unreadable := decodeRule(e.ID, e.Stored); unreadable != nil {
			err = errors.Join(err, unreadable)
		} else {
			list = append(list, r)
		}
	}
	return list, err
}

// UsingProfile returns the name of a rule that de-identifies with a profile, or "".
func (s *Service) UsingProfile(ctx context.Context, profile string) (string, error) {
	rules, err := s.rules(ctx)
	for _, r := range rules {
		if r.Profile == profile {
			return r.Name, nil
		}
	}
	return "", err
}
