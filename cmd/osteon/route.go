package main

type routeCmd struct {
	Rules routeRuleCmds  `embed:""`
	Queue routeQueueCmds `embed:""`
}
