package node

import (
	"io"
	"log/slog"

	"osteon/node/config"
)

type AE = config.AE
type AETLS = config.AETLS
type AEView = config.AEView
type AckConfig = config.AckConfig
type CatalogConfig = config.CatalogConfig
type CodecConfig = config.CodecConfig
type CommitConfig = config.CommitConfig
type Config = config.Config
type CopyConfig = config.CopyConfig
type DIMSEConfig = config.DIMSEConfig
type DIMSETLSConfig = config.DIMSETLSConfig
type DrillConfig = config.DrillConfig
type Duration = config.Duration
type Env = config.Env

var ErrNotFound = config.ErrNotFound
var ErrRing = config.ErrRing
var ErrToken = config.ErrToken
var ErrUsage = config.ErrUsage

type HTTPConfig = config.HTTPConfig
type JournalConfig = config.JournalConfig
type LinkConfig = config.LinkConfig
type LogConfig = config.LogConfig

func NewLog(w io.Writer, cfg LogConfig) (*slog.Logger, error) { return config.NewLog(w, cfg) }

const Off = config.Off

func ParseToken(s string) (Token, error) { return config.ParseToken(s) }

type QuarantineConfig = config.QuarantineConfig
type RepairConfig = config.RepairConfig
type ScrubConfig = config.ScrubConfig
type SealConfig = config.SealConfig
type SearchConfig = config.SearchConfig
type Token = config.Token
type UserIdentityConfig = config.UserIdentityConfig

const clientsRequired = config.ClientsRequired

var keyTexts = config.FormatViewKeys
var listed = config.AEFromRecord

type listening = config.Port

var loopback = config.IsLoopback
var prefixOf = config.ParsePrefix
var serviceWords = config.ServiceNames
var viewKeys = config.ParseViewKeys
var zoneNamed = config.LoadZone
