package main

type routeRuleCmds struct{}
