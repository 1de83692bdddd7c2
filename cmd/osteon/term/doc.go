// Package term holds what all commands share when they write to a terminal: escaping of users'
// text, sizes and counts in words, progress bars, and the error kinds that choose an exit code.
package term
