package identity

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// placeholdersMax bounds the names, and also the dates, that a ring gives to unidentified patients.
const placeholdersMax, placeholdersVersion = 64, 1

// Placeholders returns the ring's own names and birth dates for unidentified patients.
func (s *Service) Placeholders(ctx context.Context, p catalog.Principal) (catalog.Placeholders, error) {
	if err := s.cfg.Guard.Authorize(ctx, p, access.Curate); err != nil {
		return catalog.Placeholders{}, err
	}
	list, err := setting.Placeholders.Get(s.cfg.Catalog)
	if list.Version = placeholdersVersion; status.IsNotFound(err) {
		err = nil
	}
	return list, err
}

// SetPlaceholders replaces them by values as a person types them. p needs access.Curate without a limit.
// Errors: ErrDenied, ErrMalformed, and ErrConflict before the upgrade is finalized.
func (s *Service) SetPlaceholders(ctx context.Context, p catalog.Principal, typed catalog.Placeholders) (list catalog.Placeholders, err error) {
	c, err := s.cfg.Guard.BeginChange(p, access.Curate)
	c.Operation = "set the placeholders of unidentified patients"
	defer func() { c.End(ctx, err) }()
	switch {
	case err != nil:
		return list, err
	case !s.cfg.Guard.PermitsAll(c.Who, access.Curate):
		return list, fmt.Errorf("%w: placeholders hold for the whole ring, so a limited role cannot change them", status.ErrDenied)
	case !s.cfg.Catalog.Reached(catalog.EditionVerdicts):
		return list, fmt.Errorf("%w: %w", status.ErrConflict, catalog.ErrEdition)
	}
	if list, err = readPlaceholders(typed); err != nil {
		return list, fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	return list, s.put(ctx, c.Who, record.Command(setting.Placeholders.Put(list)))
}

func readPlaceholders(typed catalog.Placeholders) (list catalog.Placeholders, _ error) {
	list.Version = placeholdersVersion
	if len(typed.Names) > placeholdersMax || len(typed.BirthDates) > placeholdersMax {
		return list, fmt.Errorf("give at most %d names and %d birth dates; a * stands for any letters", placeholdersMax, placeholdersMax)
	}
	for _, name := range typed.Names {
		name = parse.Trim(name)
		fixed := strings.FieldsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
		if len(strings.Join(fixed, "")) < 3 || len(name) > keyRunesMax {
			return list, fmt.Errorf("the name %.20q needs 3 to 64 letters besides its wildcards, or real patients would count as unidentified", name)
		}
		list.Names = append(list.Names, name)
	}
	for _, text := range typed.BirthDates {
		day, err := time.Parse("0102", strings.NewReplacer("*", "", "-", "").Replace(parse.Trim(text)))
		layout := "0102"
		if err != nil {
			day, err = parse.Date(text)
			layout = "20060102"
		}
		if err != nil {
			return list, fmt.Errorf("the birth date %.20q is neither a day such as 1999-12-31, nor a day of any year such as *-07-01", text)
		}
		list.BirthDates = append(list.BirthDates, day.Format(layout))
	}
	slices.Sort(list.Names)
	slices.Sort(list.BirthDates)
	list.Names, list.BirthDates = slices.Compact(list.Names), slices.Compact(list.BirthDates)
	return list, nil
}
