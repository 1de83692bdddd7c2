package credential

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func fileWith(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestPasswordFiles(t *testing.T) {
	for text, want := range map[string]string{
		"a b\n": "a b", "\r\na b\r\n  \r\n": "a b", "a b \n": "a b ", "a\nb\n": "", " \n": "",
	} {
		var warning strings.Builder
		got, err := NewPassword(t.Context(), &warning, fileWith(t, text))
		if got != want || (err != nil) != (want == "") || (warning.Len() > 0) != (want == "a b ") {
			t.Errorf("%q: got %q, %v, warning %q", text, got, err, &warning)
		}
	}
}

func TestTokenFiles(t *testing.T) {
	for text, want := range map[string]string{
		"a.b.c\r\n": "a.b.c", "Authorization: Bearer a.\nb.c": "a.b.c", `"a.b.c"`: "a.b.c",
		`{"access_token":"a"}`: "", "Bearer\n": "",
	} {
		if got, err := ReadAccessToken(fileWith(t, text)); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}
