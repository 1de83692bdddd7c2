package node

import (
	"context"
	"fmt"
	"strings"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
)

// typedSite returns a site's name as the ring spells it. An empty or unknown name is no error.
func typedSite[S ~string](nodes []place.Node, name S) (S, error) {
	if name == "" {
		return "", nil
	}
	sites := make([]S, len(nodes))
	for i, m := range nodes {
		sites[i] = S(m.Site)
	}
	site, err := parse.Site(name, sites...)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrUsage, err)
	}
	return site, nil
}

// cleanModalities returns codes in capitals, joined by commas. Any other text stays as it is.
func cleanModalities(text string) string {
	if codes, err := parse.Modalities(text); err == nil {
		return strings.Join(codes, ",")
	}
	return text
}

// ruleModalities reads the modalities of a new rule. A rule for every modality has one empty code.
func ruleModalities(ctx context.Context, n *Node, text string) ([]string, error) {
	if text == "" {
		return []string{""}, nil
	}
	codes, err := parse.Modalities(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUsage, err)
	}
	for _, code := range codes {
		if err := checkRuleModality(ctx, n, code); err != nil {
			return nil, err
		}
	}
	return codes, nil
}

// checkRuleModality accepts the codes of DICOM, and a private code that a stored study has.
func checkRuleModality(ctx context.Context, n *Node, code string) error {
	unknown := parse.CheckModality(code)
	if unknown == nil {
		return nil
	}
	q := &dicomsvc.Query{Level: dicomsvc.LevelStudy, Limit: 1, Keys: []dicomsvc.Key{{Tag: dicom.ModalitiesInStudy, VR: dicom.CS, Values: []string{code}}}}
	for _, err := range n.cat.Search(ctx, n.system(), q) {
		return err
	}
	return fmt.Errorf("%w: %w (no stored study has this code either)", ErrUsage, unknown)
}
