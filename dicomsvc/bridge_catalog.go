package dicomsvc

import "osteon/raft/catalog"

type Principal = catalog.Principal
type PrincipalKind = catalog.PrincipalKind
type Query = catalog.Query
type Key = catalog.Key
type Match = catalog.Match
type Level = catalog.Level
type Study = catalog.Study
type Extended = catalog.Extended
type NameMatching = catalog.NameMatching
type AE = catalog.AE
type Notices = catalog.Notices
type QueryStats = catalog.Stats

const NamesByPrefix = catalog.NamesByPrefix
const NamesBySound = catalog.NamesBySound
const LevelPatient = catalog.LevelPatient
const LevelStudy = catalog.LevelStudy
const LevelSeries = catalog.LevelSeries
const LevelImage = catalog.LevelImage
const PrincipalAE = catalog.PrincipalAE
const PrincipalToken = catalog.PrincipalToken
const PrincipalPerson = catalog.PrincipalPerson
const PrincipalNode = catalog.PrincipalNode
const PrincipalSystem = catalog.PrincipalSystem
const PrincipalAnonymous = catalog.PrincipalAnonymous
const NoticeIAN = catalog.NoticeIAN
const NoticeMPPS = catalog.NoticeMPPS
const NoticeRejection = catalog.NoticeRejection
const NoticeStudies = catalog.NoticeStudies
const NoticeCommitment = catalog.NoticeCommitment

// The catalog's words for the change feed that front ends use.
type (
	ChangeEntry = catalog.ChangeEntry
	ChangeKind  = catalog.ChangeKind
)
