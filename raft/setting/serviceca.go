package setting

import (
	"encoding/json"

	"osteon/raft/catalog"
)

// ServiceCA holds the CA for HTTPS, DICOM and HL7 with its private key, so never show or log it.
// Package serviceca defines the document. It needs edition 6.
var ServiceCA = Key[json.RawMessage]{catalog.SettingOfTrust + "service-ca", verbatim[json.RawMessage]()}
