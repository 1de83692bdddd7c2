// Package typed cleans the site names and modality codes that an admin types. A caller of the admin
// API may not be the command line, so the node cleans each value again. Every refusal wraps
// config.ErrUsage.
package typed

import (
	"context"
	"fmt"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// Site returns a site's name as the ring spells it. An empty or unknown name is no error.
func Site[S ~string](nodes []place.Node, name S) (S, error) {
	if name == "" {
		return "", nil
	}
	sites := make([]S, len(nodes))
	for i, m := range nodes {
		sites[i] = S(m.Site)
	}
	site, err := parse.Site(name, sites...)
	if err != nil {
		return "", fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return site, nil
}

// Modalities returns codes in capitals, joined by commas. Any other text stays as it is.
func Modalities(text string) string {
	if codes, err := parse.Modalities(text); err == nil {
		return strings.Join(codes, ",")
	}
	return text
}

// RuleModalities reads the modalities of a new rule. A rule for every modality has one empty code.
func RuleModalities(ctx context.Context, cat *catalog.Catalog, by catalog.Principal, text string) ([]string, error) {
	if text == "" {
		return []string{""}, nil
	}
	codes, err := parse.Modalities(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	for _, code := range codes {
		if err := CheckModality(ctx, cat, by, code); err != nil {
			return nil, err
		}
	}
	return codes, nil
}

// CheckModality accepts the codes of DICOM, and a private code that a stored study has.
func CheckModality(ctx context.Context, cat *catalog.Catalog, by catalog.Principal, code string) error {
	unknown := parse.CheckModality(code)
	if unknown == nil {
		return nil
	}
	q := &catalog.Query{Level: catalog.LevelStudy, Limit: 1, Keys: []catalog.Key{{Tag: dicom.ModalitiesInStudy, VR: dicom.CS, Values: []string{code}}}}
	for _, err := range cat.Search(ctx, by, q) {
		return err
	}
	return fmt.Errorf("%w: %w (no stored study has this code either)", config.ErrUsage, unknown)
}
