package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/textfile"
)

// secretFileMax bounds what is read of a file with a passphrase, an identity or a join token.
const secretFileMax = 64 << 10

// readPassphrase returns the first line of a file as text. It also returns raw, the bytes before the
// first line feed, even if they are not text: earlier releases encrypted backups under those bytes.
func readPassphrase(path string) (passphrase, raw string, err error) {
	from := os.Stdin
	if path != "-" {
		if from, err = os.Open(path); err != nil {
			return "", "", fmt.Errorf("%w: %w", term.ErrUsage, err)
		}
		defer from.Close()
	}
	data, err := io.ReadAll(io.LimitReader(from, secretFileMax))
	if err != nil {
		return "", "", fmt.Errorf("%w: %w", term.ErrUsage, err)
	}
	first, _, ended := bytes.Cut(data, []byte("\n"))
	if !ended && len(data) == secretFileMax {
		return "", "", fmt.Errorf("%w: the first line of %s is too long for a passphrase; the limit is 64 KiB", term.ErrUsage, path)
	}
	raw = strings.TrimSuffix(string(first), "\r")
	text, err := io.ReadAll(textfile.NewReader(bytes.NewReader(data)))
	passphrase, _, ended = strings.Cut(string(text), "\n")
	switch {
	case err != nil && !ended: // a fault in a later line does not matter
		return "", raw, fmt.Errorf("%w: %s: %w", term.ErrUsage, path, err)
	case passphrase == "":
		return "", raw, fmt.Errorf("%w: the first line of %s is empty; put the passphrase there", term.ErrUsage, path)
	}
	return passphrase, raw, nil
}

// recipientsOf returns the public keys in arguments that were typed, or pasted from recipient files.
// It drops byte order marks, line ends and comment lines.
func recipientsOf(args []string) (recipients []string, err error) {
	for _, arg := range args {
		// A shell drops the zero bytes of a UTF-16 file, and leaves its byte order mark.
		arg = strings.TrimPrefix(strings.TrimPrefix(arg, "\xff\xfe"), "\xfe\xff")
		for line := range strings.Lines(arg) {
			if line = parse.Trim(line); !strings.HasPrefix(line, "#") {
				recipients = append(recipients, strings.Fields(line)...)
			}
		}
	}
	if len(args) > 0 && len(recipients) == 0 {
		return nil, fmt.Errorf("%w: no recipient was found; give a public key (age1...)", term.ErrUsage)
	}
	return recipients, nil
}
