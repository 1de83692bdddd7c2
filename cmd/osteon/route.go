package main

type routeCmd struct {
	Rules routeRuleCmds  `embed:""`
	Queue routeQueueCmds `embed:""`
	Host  routeHostCmd   `cmd:"" help:"Manage the hosts that webhooks may call."`
}
