//go:build linux

package system

import "testing"

// deployInBake shows that a deployment under the lock waits for a rollout.
const deployInBake = `
$ fencekv rollout status cfg/prod/web/   # repeat until it is healthy
state  healthy: 1 of 1 consumer healthy
…
$ echo 'rps: 200' >config/web.yaml; fencekv apply prod.target.yaml >apply.log 2>&1 &
…
$ cat apply.log   # repeat until the rollout has begun
…
stage 1 of 3: one consumer of each service
…
$ fencekv lock cfg/prod/web/ --wait 30m -- sh deploy.sh 42
…
POOL=8 RPS=200
…
$ wait $!; tail -n 1 apply.log
…
rolled out: …
`

// renameKey has the first and the last of the page's three steps.
const renameKey = `$ fencekv rollout status cfg/prod/web/   # repeat until it is healthy
state  healthy: 1 of 1 consumer healthy
…
$ echo '{rps: 200, rate: 200}' >config/web.yaml; fencekv apply prod.target.yaml
…
rolled out: 1 of 1 consumer healthy
$ echo 'rate: 200' >config/web.yaml; fencekv apply prod.target.yaml --yes   # step 3
…
rolled out: 1 of 1 consumer healthy
$ cat running
POOL=8 RATE=200
`

const stopService = `$ rm release; kill $(cat pid); wait
…
`

// If this fails, code goes back without its settings, or a deployment undoes a good change.
func TestReleasesPage(t *testing.T) {
	t.Parallel()
	const retire = "## Retire a service\n"
	text := editedPage(t, "how-to/your-service", retire, consoleBlock(deployInBake+renameKey+stopService)+retire)
	text = between(t, text, releasesHeading, "")
	followText(t, guideFile(t, "releases.md")+text+consoleBlock(`
$ fencekv export cfg/prod/ --typed
worker:
  threads: 2
$ fencekv exec --prefix releases/prod/web/42/ --prefix cfg/prod/worker/ -- true   # fails
…releases/prod/web/42/…
`), "")
}
