package admin

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/parse"
	"osteon/node/config"
)

var errIssuerUnknown = fmt.Errorf("%w: the other archive does not tell the issuer of this Patient ID: "+
	"search for the ID alone, or register the archive with --issuer", config.ErrUsage)

// findWithIssuer is source.Find, but also understands a Patient ID of the form ID^^^ISSUER. It sends
// the text as it stands first, because some archives store such IDs. It compares issuers itself,
// because an archive may ignore that key. registered is the issuer in the archive's AE record.
func findWithIssuer(ctx context.Context, source *exchange.Session, keys *dicom.Dataset, registered string) iter.Seq2[*dicom.Dataset, error] {
	text := keys.String(dicom.PatientID)
	id, issuers, ok := pastedPatient(text)
	if bare, issuer, hasIssuer := strings.Cut(text, issuerMark); !ok && hasIssuer {
		id, issuers = parse.Trim(bare), []string{parse.Trim(issuer)}
	}
	if id == "" || len(keys.Strings(dicom.PatientID)) > 1 {
		return source.Find(ctx, keys)
	}
	return func(yield func(*dicom.Dataset, error) bool) {
		isLiteral := false
		for study, err := range source.Find(ctx, keys) {
			// An archive may refuse the text. Any other failure recurs in the second search.
			if isLiteral = isLiteral || err == nil; isLiteral && !yield(study, err) {
				return
			}
		}
		if isLiteral {
			return
		}
		keys := keys.Clone()
		keys.SetStrings(dicom.PatientID, id)
		keys.SetStrings(dicom.IssuerOfPatientID, keys.Strings(dicom.IssuerOfPatientID)...)
		for study, err := range source.Find(ctx, keys) {
			if err == nil && len(issuers) > 0 {
				switch issuer := cmp.Or(study.String(dicom.IssuerOfPatientID), registered); {
				case slices.Contains(issuers, issuer):
				case issuer == "":
					study, err = nil, errIssuerUnknown
				default:
					continue
				}
			}
			if !yield(study, err) || err != nil {
				return
			}
		}
	}
}
