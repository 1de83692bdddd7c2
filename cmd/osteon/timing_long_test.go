//go:build long

package main

const judgesTime = true
