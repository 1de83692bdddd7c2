package backup

import (
	"context"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// GivenUp returns, by study, the encodes that the ring has given up and the off-ring copy may still
// have. It leaves out erased ones. Their rows are only in earlier steps of the backup; see
// Backup.Rows.
func GivenUp(ctx context.Context, cat *catalog.Catalog, studies []string) (map[string][]place.EncodeID, error) {
	byHash, given := map[[32]byte]string{}, map[string][]place.EncodeID{}
	for _, study := range studies {
		byHash[cat.UIDHash(study)] = study
	}
	left, err := cat.LeftInCopies(ctx)
	for _, l := range left {
		if study, ok := byHash[l.Study]; ok && !l.Erased {
			given[study] = append(given[study], l.Encode)
		}
	}
	return given, err
}
