package credential

import (
	"context"
	"fmt"
	"io"
	"strings"

	"osteon/node/config"
)

// passwordFileBytesMax has room for the longest password in UTF-16.
const passwordFileBytesMax = 4 << 10

// ReadPassword returns the one line in a file, without its line break. The path "-" stands for
// standard input. Errors: config.ErrUsage.
func ReadPassword(path string) (string, error) {
	text, err := readText(path, passwordFileBytesMax)
	if err != nil {
		return "", fmt.Errorf("%w: --password-file: %w", config.ErrUsage, err)
	}
	password := TrimBlankLines(string(text))
	if password == "" || strings.Contains(password, "\n") {
		return "", fmt.Errorf("%w: --password-file %s: want the password on one line, and nothing else", config.ErrUsage, path)
	}
	return password, nil
}

// NewPassword reads a password from a file. Without a path, it asks twice on the terminal.
func NewPassword(ctx context.Context, w io.Writer, path string) (string, error) {
	if path != "" {
		password, err := ReadPassword(path)
		WarnOfSpaces(w, path, password)
		return password, err
	}
	if !OnTerminal() {
		return "", fmt.Errorf("%w: there is no terminal on which to ask for the password: give --password-file", config.ErrUsage)
	}
	password, err := Ask(ctx, w, "New password: ", true)
	if err != nil {
		return "", err
	}
	again, err := Ask(ctx, w, "The same again: ", true)
	if err == nil && again != password {
		err = fmt.Errorf("%w: the two passwords differ; nothing was changed", config.ErrUsage)
	}
	return password, err
}
