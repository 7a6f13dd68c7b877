//go:build linux

package system

import (
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If TestHowTo fails, a recipe that people copy does not work, or lets a late worker through.
func TestHowTo(t *testing.T) {
	for file, tools := range map[string][]string{
		"how-to/cron": nil, examples + "task-queue/README": {"jq"}, examples + "elected/README": nil,
	} {
		name := path.Base(strings.TrimSuffix(file, "/README"))
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			needTools(t, tools...)
			// The test may run at midnight, which matters only without --at.
			text := strings.NewReplacer("--once-per 1d --at", "--once-per 1d --at", "--once-per 1d", "--once-per 366d").Replace(readPage(t, file))
			followText(t, text+deaths[name], saveSlowScript)
		})
	}
}

// If TestRolloutsPage fails, a bad change stays in the store, or a paused pipeline overwrites a hotfix.
func TestRolloutsPage(t *testing.T) {
	t.Parallel()
	needTools(t, "nginx", "curl")
	followText(t, readPage(t, "../examples/nginx/README")+consoleBlock(`
$ echo 'timeout: 20s' >shop.yaml
$ fencekv diff shop.target.yaml --out plan
…
$ fencekv apply plan --reason slower --check 'curl -sf --unix-socket web1/http.sock shop'
…
update shop/timeout (v3 -> shop.yaml:1)
-10s
+20s

plan: 0 to add, 1 to update, 0 to delete
1 change applied
warning: if this job dies, its rollout may stay stuck, because the leader can't run --check
stage 1 of 3: one consumer of each service
1 of 1 consumer in this stage healthy, 1 in later stages, baking for 1s
with the change: web…
…
2 of 2 affected consumers healthy, baking for 1s
with the change: web1, web2
rolled out: 2 of 2 consumers healthy
$ echo 'timeout: 30s' >shop.yaml
$ fencekv apply shop.target.yaml --stages= --bake 1h --unattended=false --reason paused
…
2 of 2 affected consumers healthy, baking for 1h0m0s
…
<Ctrl-Z>
$ echo 'timeout: 40s' >shop.yaml
$ fencekv apply shop.target.yaml --wait 1m --reason hotfix
…
$ fg   # fails
…
nothing was undone, because somebody else has taken over shop/
…
$ fencekv get shop/timeout
40s
`), "")
}

// deaths continues recipes with a holder that is killed or frozen.
var deaths = map[string]string{
	"cron": consoleBlock(`
$ fencekv lock cron/sum/ --once-per 1d --ttl 3s --on-lost keep -- sh slow.sh fencekv put cron/sum/out A
Press Enter
<Ctrl-Z>
$ fencekv lock cron/sum/ --once-per 1d -- fencekv put cron/sum/out B
…
$ fg   # fails
<Enter>
…
fencekv: stale owner: token … is stale on "cron/sum/out": …
$ fencekv get cron/sum/out
B
`),
	"task-queue": consoleBlock(`
$ fencekv put queue/5 '{"n":5}' --if-absent
…
$ fencekv lock queue/5 --ttl 3s -- sh task.sh sh -c 'echo working >&2; exec sleep 600'
working
<Ctrl-Z>
$ kill -9 %%
…
`) + "```sh\nsh worker.sh jq '.n * 2' 2>d.log\nfencekv get done/5\n```\n```\n10\n```\n",
	"elected": consoleBlock(`
# Terminal B
<Ctrl-Z>
$ kill -9 %%
…
# Terminal A
a leads under token 3
<Ctrl-C>
$ fencekv watch elected/leader --after 0 --limit 6
… elected/leader  "a"
… elected/leader  deleted
… elected/leader  "b"
… elected/leader  deleted
… elected/leader  "a"
… elected/leader  deleted
`),
}

// If TestMoveCluster fails, the steps of docs/operate/members.md#move-a-whole-cluster lose the store or repeat a token.
func TestMoveCluster(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("testdata/move.sh")
	if err != nil {
		t.Fatal(err)
	}
	runPage(t, t.TempDir(), withFreePorts(t, string(script)))
}

// editedPage returns a page in which a test has replaced some steps. edits has pairs of old and new text.
func editedPage(t *testing.T, name string, edits ...string) string {
	t.Helper()
	text := readPage(t, name)
	for edit := range slices.Chunk(edits, 2) {
		if !strings.Contains(text, edit[0]) {
			t.Fatalf("%s lacks %q", name, edit[0])
		}
		text = strings.Replace(text, edit[0], edit[1], 1)
	}
	return text
}

// If TestDeployPage fails, an older or frozen run of CI overwrites a newer one.
func TestDeployPage(t *testing.T) {
	t.Parallel()
	followText(t, readPage(t, "how-to/deploy")+consoleBlock(`
$ echo 'image: v43' >43.yaml; echo 'image: v44' >44.yaml
$ fencekv lock web/ --ttl 3s --on-lost keep --run 43 -- sh slow.sh fencekv apply 43.yaml web/live/
Press Enter
<Ctrl-Z>
$ fencekv lock web/ --run 44 -- fencekv apply 44.yaml web/live/
…
1 change applied
$ fg   # fails
<Enter>
…
fencekv: stale owner: token 2 is stale on "web/live/image": …
$ fencekv get web/live/image
v44
`), saveSlowScript)
}

// saveSlowScript creates slow.sh, which runs its arguments after Enter.
const saveSlowScript = `echo 'echo Press Enter >&2; read line </dev/tty; exec "$@"' >slow.sh` + "\n"

// consoleBlock formats steps that a test adds to a page.
func consoleBlock(steps string) string {
	return "\n```console\n" + strings.TrimSpace(steps) + "\n```\n"
}

// If TestReplicasPage fails, the steps that save a store after the loss of a site don't work.
func TestReplicasPage(t *testing.T) {
	t.Parallel()
	const put, get = "fencekv put greeting hello\n", "fencekv get greeting\n"
	followText(t, editedPage(t, "operate/replicas",
		put, put+"OLD=$(fencekv lock job -- printenv FENCEKV_FENCE_TOKEN)\n",
		get, get+"fencekv put job late --fence-token $OLD 2>/dev/null # fails\n",
	), "")
}

// If TestAccessPage fails, people can't protect a cluster, or lock themselves out.
func TestAccessPage(t *testing.T) {
	t.Parallel()
	needTools(t, "curl")
	followText(t, patient.Replace(readPage(t, "setup/access")), "")
}

// If TestMembersPage fails, people can't add, remove, restart, move or replace a node. The cluster
// is the one from docs/setup/access.md, and this machine plays all others.
func TestMembersPage(t *testing.T) {
	t.Parallel()
	members := strings.NewReplacer(
		"10.0.0.4:870", "127.0.0.1:873", "10.0.0.4", "127.0.0.1", "10.0.0.1", "127.0.0.1",
		"$ fencekv serve", "$ unset ${!FENCEKV_@}; mkdir new; cp n4.secret new; cp -r tls/nodes/n4 new/tls; cd new\n$ fencekv serve",
	).Replace(readPage(t, "operate/members"))
	members = strings.ReplaceAll(members, "n4", "fourth") // the names n1 to n9 all match each other
	prose, err := os.ReadFile("testdata/members.sh")
	if err != nil {
		t.Fatal(err)
	}
	followText(t, patient.Replace(protectedCluster(t)+members+"```sh\n"+string(prose)+"```\n"), "")
}

// protectedCluster returns the steps that start the cluster of docs/setup/access.md, and become its admin.
func protectedCluster(t *testing.T) string {
	steps, _, _ := strings.Cut(readPage(t, "setup/access"), "**4. ")
	return steps + "```sh\nexport FENCEKV_AUTH_TOKEN=$(cat n1/admin.secret)\n```\n"
}

// patient prepares the commands of a page for a busy machine.
var patient = strings.NewReplacer(
	"fencekv serve ", "fencekv serve "+harness.Steady+" ",
	"fencekv access ", "fencekv access --timeout 1m ",
	"fencekv members ", "fencekv members --timeout 1m ",
	"fencekv put ", "fencekv put --timeout 1m ",
	"fencekv get ", "fencekv get --timeout 1m ",
)

func needTools(t *testing.T, tools ...string) {
	t.Helper()
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed. .ci/run names its Debian package", tool)
		}
	}
}
