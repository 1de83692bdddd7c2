package main

type migrateCmd struct {
	Checks migrateCheckCmds `embed:""`
}
