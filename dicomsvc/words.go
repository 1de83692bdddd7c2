package dicomsvc

import "osteon/raft/catalog"

// The words of the catalog that front ends use. A front end may not import the catalog itself.
type (
	Principal    = catalog.Principal
	Query        = catalog.Query
	Key          = catalog.Key
	Match        = catalog.Match
	Level        = catalog.Level
	Extended     = catalog.Extended
	NameMatching = catalog.NameMatching
	QueryStats   = catalog.Stats
	ChangeEntry  = catalog.ChangeEntry
)

// Values of the types above.
const (
	NamesByPrefix      = catalog.NamesByPrefix
	NamesBySound       = catalog.NamesBySound
	LevelPatient       = catalog.LevelPatient
	LevelStudy         = catalog.LevelStudy
	LevelSeries        = catalog.LevelSeries
	LevelImage         = catalog.LevelImage
	PrincipalAE        = catalog.PrincipalAE
	PrincipalToken     = catalog.PrincipalToken
	PrincipalSystem    = catalog.PrincipalSystem
	PrincipalAnonymous = catalog.PrincipalAnonymous
)
