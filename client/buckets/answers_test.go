package buckets_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/client/buckets"
)

// providers are those whose answers come over HTTP, each with the URL of a bucket
// at a server and the header of a request that must create. Azure's is an
// emulator's address, which has the account in its path.
var providers = map[string]struct{ url, header, value string }{
	"s3":    {"s3://test?region=us-east-1&use_path_style=true&endpoint=http://%s", "If-None-Match", "*"},
	"gcs":   {"gs://test?anonymous=true", "", ""}, // it is in the query
	"azure": {"azblob://test?localemu=true&protocol=http&domain=%s", "If-None-Match", "*"},
}

// server answers everything with one status and code, and keeps what the last
// request that makes an object was.
type server struct {
	status int
	code   string

	mu   sync.Mutex
	made *http.Request
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch query := r.URL.Query(); {
	case r.Method == http.MethodPut && query.Get("comp") == "block":
		w.WriteHeader(http.StatusCreated) // the blocks of an Azure object, which are none yet
		return
	case r.Method == http.MethodPut, r.Method == http.MethodPost:
		s.made = r
	}
	w.Header().Set("x-ms-error-code", s.code)
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(s.status)
	if r.Method != http.MethodHead {
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", s.code)
	}
}

func openAt(t *testing.T, provider string, handler http.Handler) *buckets.Bucket {
	listening := httptest.NewServer(handler)
	t.Cleanup(listening.Close)
	address := listening.Listener.Addr().String()
	isolateAmazon(t)
	for name, value := range map[string]string{
		"AZURE_STORAGE_ACCOUNT": "account", "AZURE_STORAGE_KEY": "a2V5",
		"STORAGE_EMULATOR_HOST": address,
	} {
		t.Setenv(name, value)
	}
	url := providers[provider].url
	if strings.Contains(url, "%s") {
		url = fmt.Sprintf(url, address)
	}
	return openBucket(t, url)
}

// TestAnswers holds the errors to what providers answer: only what says that
// there is an object, or none, is told as that. A bucket that is forbidden, or
// stands elsewhere, is not an object that does not exist.
func TestAnswers(t *testing.T) {
	for _, answer := range []struct {
		provider string
		status   int
		code     string
		exists   bool // what it says to Create
		missing  bool // what it says to Open and Delete
	}{
		{"s3", 404, "NoSuchKey", false, true},
		{"s3", 412, "PreconditionFailed", true, false},
		{"s3", 409, "ConditionalRequestConflict", false, false},
		{"s3", 403, "AccessDenied", false, false},
		{"s3", 403, "ObjectNotInActiveTierError", false, false},
		{"s3", 301, "PermanentRedirect", false, false},
		{"gcs", 404, "notFound", false, true},
		{"gcs", 412, "conditionNotMet", true, false},
		{"gcs", 403, "forbidden", false, false},
		{"azure", 404, "BlobNotFound", false, true},
		{"azure", 409, "BlobAlreadyExists", true, false},
		{"azure", 412, "ConditionNotMet", true, false},
		{"azure", 409, "LeaseIdMissing", false, false},
		{"azure", 403, "AuthenticationFailed", false, false},
	} {
		t.Run(fmt.Sprintf("%s %d %s", answer.provider, answer.status, answer.code), func(t *testing.T) {
			b := openAt(t, answer.provider, &server{status: answer.status, code: answer.code})
			err := b.Create(t.Context(), "a", 4, strings.NewReader("text"))
			if err == nil || errors.Is(err, fs.ErrExist) != answer.exists || errors.Is(err, fs.ErrNotExist) {
				t.Errorf("create: %v", err)
			}
			_, err = b.Open(t.Context(), "a")
			if err == nil || errors.Is(err, fs.ErrNotExist) != answer.missing || errors.Is(err, fs.ErrExist) {
				t.Errorf("open: %v", err)
			}
			err = b.Delete(t.Context(), "a")
			if err == nil || errors.Is(err, fs.ErrNotExist) != answer.missing || errors.Is(err, fs.ErrExist) {
				t.Errorf("delete: %v", err)
			}
		})
	}
}

// TestCondition looks for the condition in the request that makes an object, a
// small one and one that is sent in blocks before: without it, all else is void.
func TestCondition(t *testing.T) {
	for name, provider := range providers {
		for _, size := range []int64{0, 4, 20 << 20} {
			if name == "s3" && size > 16<<20 {
				continue // in many steps: TestParts
			}
			t.Run(fmt.Sprintf("%s/%d", name, size), func(t *testing.T) {
				s := &server{status: http.StatusPreconditionFailed, code: "ConditionNotMet"}
				_ = openAt(t, name, s).Create(t.Context(), "a", size, content(1, size))
				s.mu.Lock()
				defer s.mu.Unlock()
				if s.made == nil {
					t.Fatal("no request to make the object")
				}
				if s.made.Header.Get(provider.header) != provider.value {
					t.Errorf("%s without %s: %s", s.made.URL, provider.header, provider.value)
				}
				if name == "gcs" && s.made.URL.Query().Get("ifGenerationMatch") != "0" {
					t.Errorf("%s without the generation 0", s.made.URL)
				}
			})
		}
	}
}
