//go:build linux

package system

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
)

// These headings begin the later parts of docs/how-to/your-service.md, which have their own tests.
const (
	companyHeading  = "Environments and promotion"
	releasesHeading = "Ship settings with the code"
)

// between returns a page from one heading of the second level to another, or with "" to its end.
func between(t *testing.T, text, first, next string) string {
	t.Helper()
	start, end := strings.Index(text, "\n## "+first+"\n"), len(text)
	if next != "" {
		end = strings.Index(text, "\n## "+next+"\n")
	}
	if start < 0 || end < start {
		t.Fatalf("the page has no part from %q to %q", first, next)
	}
	return text[start:end]
}

// saveService creates the reader's service and its tests.
const saveService = `
printf '#!/bin/sh\n%s\n' 'test "$DB_POOL" -gt 0 && echo $DB_POOL $DB_HOST >running && exec sleep 600' >web
printf '#!/bin/sh\n%s\n' 'test "$DB_POOL" = 4' >run-tests
chmod +x web run-tests
`

// servicePromises tries what the page says without showing it.
const servicePromises = `
$ cat running   # repeat until the rollback has arrived
4 db1
$ export FENCEKV_AUTH_TOKEN=$(cat credentials/ci.secret)
$ echo 'db: {pool: 4}' >web.yaml; fencekv apply web.target.yaml --yes
…
$ cat running
4
$ echo 'db: {pool: 0}' >web.yaml; fencekv apply web.target.yaml --yes   # fails
…
rolled back: 1 of 1 consumer healthy
$ fencekv put app/web/db/pool 1 --auth-token-file credentials/web.secret   # fails
fencekv: forbidden: …
`

// If TestYourService fails, a newcomer needs another page or right to test, roll out and undo a change.
func TestYourService(t *testing.T) {
	t.Parallel()
	var checked atomic.Bool
	endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { checked.Store(true) }))
	defer endpoint.Close()
	text := editedPage(t, "how-to/your-service",
		"http://localhost:8080", endpoint.URL,
		"source: web.yaml\n", "source: web.yaml\nbake: 0s\n",
		"--watch", "--watch --wait 0s --healthy-after 2s")
	text = between(t, text, "Three files", companyHeading)
	if commands := regexp.MustCompile(`(?m)^(\$ )?fencekv .*`).FindAllString(text, -1); len(commands) != 8 {
		t.Errorf("the page promises eight commands, and has these:\n%s", strings.Join(commands, "\n"))
	}
	followText(t, patient.Replace(protectedCluster(t)+text+consoleBlock(servicePromises)), saveService)
	if !checked.Load() {
		t.Error("nothing has asked the service's health endpoint")
	}
}
