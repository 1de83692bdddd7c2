package credential

import (
	"fmt"
	"io"
	"os"
	"strings"

	"osteon/dicomsvc/textfile"
	"osteon/node/config"
)

// tokenFileBytesMax has room for the longest access token in UTF-16.
const tokenFileBytesMax = 80 << 10

// readText reads a file, or standard input if the path is "-".
func readText(path string, limit int64) ([]byte, error) {
	if path == "-" {
		return textfile.Read(os.Stdin, limit)
	}
	return textfile.ReadFile(path, limit)
}

// TrimBlankLines removes the lines before and after a text that hold only white space.
func TrimBlankLines(text string) string {
	lines := strings.Split(text, "\n")
	for len(lines) > 0 && strings.TrimSpace(lines[0]) == "" {
		lines = lines[1:]
	}
	for len(lines) > 0 && strings.TrimSpace(lines[len(lines)-1]) == "" {
		lines = lines[:len(lines)-1]
	}
	return strings.Join(lines, "\n")
}

// WarnOfSpaces warns if a secret begins or ends with white space, which an editor does not show.
func WarnOfSpaces(w io.Writer, path, secret string) {
	if secret != strings.TrimSpace(secret) {
		fmt.Fprintf(w, "warning: the line in %q begins or ends with a space, which counts as part of "+
			"the password; if that is a mistake, remove the space and give the password again\n", path)
	}
}

// ReadAccessToken returns the token in a file, or nothing if path is empty. The token may be pasted
// from an Authorization header, and may be wrapped. Errors: config.ErrUsage.
func ReadAccessToken(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	text, err := readText(path, tokenFileBytesMax)
	if err != nil {
		return "", fmt.Errorf("%w: read the access token: %w", config.ErrUsage, err)
	}
	words := strings.Fields(string(text))
	for _, prefix := range []string{"Authorization:", "Bearer"} {
		if len(words) > 0 && strings.EqualFold(words[0], prefix) {
			words = words[1:]
		}
	}
	token := strings.Trim(strings.Join(words, ""), `"`)
	if token == "" || strings.HasPrefix(token, "{") {
		return "", fmt.Errorf("%w: %s: want the access token, and nothing else", config.ErrUsage, path)
	}
	return token, nil
}
