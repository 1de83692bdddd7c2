// Package manual hands the embedded manual to the console. Only a package in the folder of the pages
// can embed them, and this one keeps that package from exporting a name.
package manual

import "embed"

// Pages holds the manual's pages in Markdown. Importing osteon/docs fills it.
var Pages embed.FS
