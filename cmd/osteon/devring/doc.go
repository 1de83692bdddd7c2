// Package devring runs a ring of child processes on this machine, for osteon dev and osteon demo.
//
// Its doors are Dev.Run and Demo.Run; the fields of the two types are the commands' flags. Each
// child is this same program, started as osteon serve, and listens on loopback only.
package devring
