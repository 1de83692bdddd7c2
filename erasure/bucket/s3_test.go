package bucket

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/minio/minio-go/v7"
)

// credentialsFile writes one as the AWS command line has it.
func credentialsFile(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(path, []byte("[default]\naws_access_key_id = osteon\naws_secret_access_key = not a secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func openTest(t *testing.T, endpoint string) *Bucket {
	t.Helper()
	b, err := Open(Config{To: "s3://copies/of/ring/", Endpoint: endpoint, Region: "us-east-1", Credentials: credentialsFile(t)})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestS3(t *testing.T) {
	for _, versioned := range []bool{false, true} {
		t.Run(fmt.Sprint("versioned=", versioned), func(t *testing.T) {
			server := httptest.NewServer(gofakes3.New(s3mem.New()).Server())
			defer server.Close()
			b := openTest(t, server.URL)
			client := b.store.(*s3).client
			if err := client.MakeBucket(t.Context(), "copies", minio.MakeBucketOptions{}); err != nil {
				t.Fatal(err)
			}
			if versioned {
				if err := client.EnableVersioning(t.Context(), "copies"); err != nil {
					t.Fatal(err)
				}
			}
			conform(t, b)
			for o := range client.ListObjects(t.Context(), "copies", minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
				if strings.Contains(o.Key, "abcd-0") {
					t.Errorf("version %s of a removed object is left", o.VersionID)
				}
			}
		})
	}
}

func TestOpenRefuses(t *testing.T) {
	good := credentialsFile(t)
	for name, cfg := range map[string]Config{
		"want s3://":                   {To: "s3://", Credentials: good},
		"want a URL":                   {To: "s3://copies", Endpoint: "s3.example:9000", Credentials: good},
		"credentials file is required": {To: "s3://copies"},
	} {
		if _, err := Open(cfg); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%+v: got %v, want %q", cfg, err, name)
		}
	}
}
