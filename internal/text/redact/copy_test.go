package redact

import (
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// If this fails, the errors of buckets show credentials that other messages hide.
func TestCopyInBuckets(t *testing.T) {
	const path = "../../../client/buckets/internal/redact/credentials.go"
	original, err := os.ReadFile("credentials.go")
	if err != nil {
		t.Fatal(err)
	}
	copied, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(original), string(copied)); diff != "" {
		t.Errorf("copy credentials.go to %s:\n%s", path, diff)
	}
}
