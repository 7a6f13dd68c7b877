package buckets_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/fsouza/fake-gcs-server/fakestorage"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"gocloud.dev/blob/memblob"

	"github.com/fencekv/fencekv/client/buckets"
)

// stores are the providers there is something to test against, each with how to
// have an empty bucket.
var stores = map[string]func(t *testing.T) *buckets.Bucket{
	"file": func(t *testing.T) *buckets.Bucket { return openBucket(t, "file://"+t.TempDir()) },
	"mem": func(t *testing.T) *buckets.Bucket {
		b := buckets.New(memblob.OpenBucket(nil))
		t.Cleanup(func() { b.Close() })
		return b
	},
	"s3":  func(t *testing.T) *buckets.Bucket { return openBucket(t, startAmazon(t).url) },
	"gcs": func(t *testing.T) *buckets.Bucket { return openBucket(t, startGoogle(t)) },
}

// each runs a test on a bucket of each provider.
func each(t *testing.T, test func(t *testing.T, b *buckets.Bucket)) {
	for name, start := range stores {
		t.Run(name, func(t *testing.T) { test(t, start(t)) })
	}
}

func openBucket(t *testing.T, url string) *buckets.Bucket {
	t.Helper()
	b, err := buckets.Open(context.Background(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b
}

// amazon is a server that speaks S3, with the one thing the fake lacks: to
// complete a multi-part upload only if there is no such object.
type amazon struct {
	url     string // of the bucket, for buckets.Open
	address string // of the bucket, for HTTP
	fake    http.Handler
	backend gofakes3.Backend

	mu          sync.Mutex
	completions int // of multi-part uploads, with the condition
}

// isolateAmazon gives the SDK fixed credentials, and keeps it from looking for others.
func isolateAmazon(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
}

func startAmazon(t *testing.T) *amazon {
	isolateAmazon(t)
	backend := s3mem.New()
	if err := backend.CreateBucket("test"); err != nil {
		t.Fatal(err)
	}
	a := &amazon{backend: backend, fake: gofakes3.New(backend).Server()}
	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	a.address = server.URL + "/test"
	a.url = "s3://test?region=us-east-1&use_path_style=true&endpoint=" + server.URL
	return a
}

func (a *amazon) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost || !r.URL.Query().Has("uploadId") || r.Header.Get("If-None-Match") != "*" {
		a.fake.ServeHTTP(w, r)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.completions++
	if _, err := a.backend.HeadObject("test", strings.TrimPrefix(r.URL.Path, "/test/")); err == nil {
		w.WriteHeader(http.StatusPreconditionFailed)
		fmt.Fprint(w, "<Error><Code>PreconditionFailed</Code></Error>")
		return
	}
	a.fake.ServeHTTP(w, r)
}

// unfinished returns how many multi-part uploads hold parts.
func (a *amazon) unfinished(t *testing.T) int {
	t.Helper()
	response, err := http.Get(a.address + "?uploads")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s, %v: %s", response.Status, err, page)
	}
	return strings.Count(string(page), "<UploadId>")
}

func startGoogle(t *testing.T) string {
	server, err := fakestorage.NewServerWithOptions(fakestorage.Options{Scheme: "http", Host: "127.0.0.1", PublicHost: "127.0.0.1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Stop)
	server.CreateBucketWithOpts(fakestorage.CreateBucketOpts{Name: "test"})
	t.Setenv("STORAGE_EMULATOR_HOST", strings.TrimPrefix(server.URL(), "http://"))
	return "gs://test?anonymous=true"
}
