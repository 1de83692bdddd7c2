// Package docs embeds the manual, so that a node can show it in a hospital without internet.
package docs

import (
	"embed"

	"osteon/internal/manual"
)

//go:embed *.md guide/*.md
var pages embed.FS

func init() { manual.Pages = pages }
