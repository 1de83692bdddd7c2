package main

// migrateCheckCmds are the commands of osteon migrate that only examine the old archive.
type migrateCheckCmds struct{}
