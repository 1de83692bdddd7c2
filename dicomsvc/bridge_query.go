package dicomsvc

import (
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
)

func InHeaders(tag dicom.Tag) bool { return query.InHeaders(tag) }

func Scopes(tag dicom.Tag) bool { return query.Scopes(tag) }

type Selection = query.Selection

func Supports(tag dicom.Tag, level Level) (bool, bool) { return query.Supports(tag, level) }
func ValidZone(text string) bool                       { return query.ValidZone(text) }
