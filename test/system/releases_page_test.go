//go:build linux

package system

import "testing"

// If this fails, code is rolled back without its settings, or a deployment undoes a good change.
func TestReleasesPage(t *testing.T) {
	t.Parallel()
	followText(t, readPage(t, "how-to/releases")+consoleBlock(`
$ fencekv export cfg/prod/ --typed
worker:
  threads: 2
$ fencekv exec --prefix releases/prod/web/42/ --prefix cfg/prod/worker/ -- true   # fails
…releases/prod/web/42/…
`), "")
}
