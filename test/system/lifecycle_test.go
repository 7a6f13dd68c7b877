//go:build linux

package system

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

// lifeJob is the lock and the key of the worker in TestLifeCycle.
const lifeJob = "app/billing/job"

// TestLifeCycle follows the manual through the life of a cluster. If it fails, an operator who does
// the same gives errors to plain HTTP callers, gives a lock two holders, or loses the store.
func TestLifeCycle(t *testing.T) {
	needTools(t, "jq", "openssl")
	t.Parallel()
	l := &life{t: t, Production: harness.StartProduction(t, harness.Steady, "--backup-interval=5s")}
	l.goToProduction()
	l.changeConfiguration()
	token := l.takeLock()
	l.write(token, "first")

	stopCallers := l.startCallers()
	l.restartInTurn()
	l.renewCertificates()
	l.reinstall(l.Nodes[0])
	l.write(token, "last") // the worker has had its lock all the time
	stopCallers()

	l.awaitBackupOf("last")
	l.loseEverything()
	l.restore()
	l.checkRestored(token, "last")
}

// life is the cluster of TestLifeCycle, with a plain caller at each node.
type life struct {
	*harness.Production
	t       *testing.T
	callers map[*harness.Node]*plainCaller
}

// operate runs a step of the manual on the operator's computer.
func (l *life) operate(page, text string) {
	l.t.Helper()
	l.Operator.Run(patient.Replace(l.Step(page, text)))
}

// awaitOutput repeats a script of the operator until it prints a text.
func (l *life) awaitOutput(script, want string) {
	l.t.Helper()
	var printed string
	defer func() {
		if !strings.Contains(printed, want) {
			l.t.Log(printed)
		}
	}()
	pace := time.Tick(250 * time.Millisecond) // each try starts several programs
	harness.Await(l.t, fmt.Sprintf("%q from %s", want, script), func() bool {
		<-pace
		printed, _ = l.Operator.Try(script)
		return strings.Contains(printed, want)
	})
}

// awaitHealthy waits until the doctor has no complaint for the person on call. The disk is that of
// whoever runs the test, so it doesn't count.
func (l *life) awaitHealthy() {
	l.t.Helper()
	const complaints = ` -o json | jq -c '{complaints: [.checks[] | select(.result != "pass" and (.name | startswith("disk") | not))]}'`
	l.awaitOutput(strings.TrimSpace(l.Step("setup/production", "fencekv doctor"))+complaints, `{"complaints":[]}`)
}

// call sends one request of the service billing.
func (l *life) call(n *harness.Node, method, path string, header harness.Header, body any) harness.Answer {
	l.t.Helper()
	a, err := l.Caller(n, l.Secret("billing")).Call(method, path, header, body)
	if err != nil {
		l.t.Fatal(err)
	}
	return a
}

func (l *life) goToProduction() {
	l.operate("setup/install", "put greeting")
	l.operate("setup/production", "access grant")
	l.operate("setup/production", "writeOnly")
	l.operate("setup/production", "--retention")
	l.awaitHealthy()
	for _, n := range l.Nodes {
		if a, err := l.Caller(n, "").Call("GET", harness.KV("greeting"), nil, nil); a.Status != http.StatusUnauthorized {
			l.t.Errorf("without a credential, %s says %s, %v", n.Name, a, err)
		}
	}
}

// changeConfiguration needs the grants and the schema of production.md: a plan hides passwords, the service
// reports, and the person on call rolls a change back.
func (l *life) changeConfiguration() {
	plan := l.Operator.Run(`fencekv put secrets/billing/password hunter1 --timeout 1m
echo 'password: hunter2' | fencekv apply - secrets/billing/ --timeout 1m 2>&1`)
	if strings.Contains(plan, "hunter") || !strings.Contains(plan, "value hidden") {
		l.t.Errorf("the plan doesn't hide the passwords:\n%s", plan)
	}

	l.Operator.Run(`for size in small huge; do echo "size: $size" | fencekv apply - app/billing/ --timeout 1m; done
fencekv exec --prefix app/billing/ --prefix secrets/billing/ --watch --auth-token-file billing.secret -- sleep 600 >billing.log 2>&1 &
echo $! >billing.pid`)
	defer l.Operator.Try("kill $(cat billing.pid)")
	for _, prefix := range []string{"app/billing/", "secrets/billing/"} {
		l.awaitOutput("cat billing.log; fencekv rollout status "+prefix+" -o json", `"healthy":1`)
	}

	l.Operator.Run("fencekv rollback app/billing/ --yes --timeout 1m --auth-token-file alice.secret")
	l.awaitOutput("fencekv get app/billing/size", "small")
}

// takeLock asks every node for the lock. Only the first may grant it.
func (l *life) takeLock() (token uint64) {
	l.t.Helper()
	for i, n := range l.Nodes {
		a := l.call(n, "POST", "/v1/acquire/"+lifeJob, nil, wire.Acquire{Holder: "worker at " + n.Name, TTLMs: 600_000})
		if i == 0 {
			token = harness.Decode[wire.Granted](l.t, a).Token
		} else if a.Problem().Code != wire.CodeLockHeld {
			l.t.Fatalf("the lock is held, but %s says %s", n.Name, a)
		}
	}
	return token
}

// write writes the worker's key through every node.
func (l *life) write(token uint64, value string) {
	l.t.Helper()
	for _, n := range l.Nodes {
		harness.Decode[wire.Written](l.t, l.call(n, "PUT", harness.KV(lifeJob), harness.Header{"Fence-Token": fmt.Sprint(token)}, value))
	}
}

func (l *life) restartInTurn() {
	l.t.Log("a rolling restart, which rotates the key")
	key := l.rotateKeyFile()
	for _, n := range l.Nodes {
		l.takeDown(n, func() { n.Machine.Run(l.Step("setup/production", "systemctl restart")) })
	}
	l.awaitOutput(l.Step("setup/encryption", "encryptedTo"), fmt.Sprintf("n1 %s\nn2 %[1]s\nn3 %[1]s\n", key))
}

// rotateKeyFile gives all machines a key file with a new key, and returns its public key.
func (l *life) rotateKeyFile() (public string) {
	l.operate("setup/encryption", "new-key next.key")
	l.operate("setup/encryption", "scp")
	l.OnMachines(l.Step("setup/encryption", "sudo install"))
	return regexp.MustCompile(`age1\w+`).FindString(l.Operator.Read("data.key"))
}

func (l *life) renewCertificates() {
	l.t.Log("certificates that expire in two days")
	l.Operator.Run(`for node in tls/nodes/*; do
  openssl x509 -x509toreq -copy_extensions copy -in $node/cert.pem -key $node/key.pem -out request
  openssl x509 -req -copy_extensions copy -in request -CA tls/ca.pem -CAkey tls/ca-key.pem -days 2 -out $node/cert.pem
done`)
	installCertificates(l.t, l.Production)
	l.awaitOutput("fencekv doctor", "fencekv tls renew")
	l.operate("setup/tls", "tls renew")
	installCertificates(l.t, l.Production)
	l.awaitHealthy()
}

// reinstall erases a machine, and brings it back with the settings of its first day.
func (l *life) reinstall(n *harness.Node) {
	l.t.Log("a reinstalled machine")
	l.takeDown(n, func() {
		n.Machine.Run("sudo systemctl stop fencekv")
		n.Machine.Reinstall()
		// Whoever repeats the first installation must not get a second cluster.
		l.Operator.Run(l.Step("setup/install", "scp"))
		n.Machine.Try(l.WithSettings(l.Step("setup/install", "systemctl enable")))
		if code, said := n.AwaitEnd(); code == 0 {
			l.t.Errorf("without a join secret, the empty node exits with 0:\n%s", said)
		}

		l.operate("setup/install", "join-secret")
		n.Machine.Run(l.WithSettings(l.Step("setup/install", "fencekv.yaml join.secret")))
		n.AwaitReady()
		n.AwaitVoter(l.t, n.Name)
	})
	l.awaitHealthy()
}

// awaitBackupOf waits until a scheduled backup with the worker's value has left the machines.
func (l *life) awaitBackupOf(value string) {
	l.awaitOutput(`cd "$REMOTE/fencekv"; fencekv get `+lifeJob+` --from-backup "$(ls -t | sed -n 1p)"`, value)
}

func (l *life) loseEverything() {
	l.t.Log("a total loss")
	for _, n := range l.Nodes {
		n.Machine.Reinstall()
	}
}

// restore follows the steps that docs/operate/backup.md gives in prose. It fetches the backups after the
// bootstrap, when the new nodes have had their chance to add misleading ones.
func (l *life) restore() {
	steps := codeSpans(page.Section(readPage(l.t, "operate/backup"), "If everything is lost"))
	command := func(start string) string {
		i := slices.IndexFunc(steps, func(step string) bool { return strings.HasPrefix(step, start) })
		if i < 0 {
			l.t.Fatalf("the steps after a total loss lack %s", start)
		}
		return strings.Replace(steps[i], "DIR", "backups", 1)
	}
	l.Bootstrap()
	l.operate("setup/production", "--dry-run")
	l.Operator.Run(command("fencekv verify"))
	l.Operator.Run(command("fencekv restore") + " --yes")
	l.awaitHealthy()
}

// checkRestored expects the worker's value, and that its token from before the loss is refused.
func (l *life) checkRestored(old uint64, value string) {
	for _, n := range l.Nodes {
		late := l.call(n, "PUT", harness.KV(lifeJob), harness.Header{"Fence-Token": fmt.Sprint(old)}, "late")
		if late.Problem().Code != wire.CodeStaleOwner {
			l.t.Errorf("to a token from before the loss, %s says %s", n.Name, late)
		}
		if a := l.call(n, "GET", harness.KV(lifeJob), nil, nil); string(a.Body) != value {
			l.t.Errorf("%s has %s, want %s", n.Name, a, value)
		}
	}
	token := l.takeLock()
	if token <= old {
		l.t.Errorf("token %d follows %d, so a database would accept the old one", token, old)
	}
	l.write(token, "new")
}

// plainCaller keeps using one node. In each round it asks for the worker's lock, writes and reads.
type plainCaller struct {
	harness.Caller
	node    string
	outages atomic.Int64 // counts their beginnings and ends, so it is odd while the node may be down
	rounds  atomic.Int64
}

// startCallers gives the callers the administrator's secret, which a second cluster would accept, too.
func (l *life) startCallers() (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	l.callers = map[*harness.Node]*plainCaller{}
	for _, n := range l.Nodes {
		c := &plainCaller{Caller: l.Caller(n, l.Secret("admin")), node: n.Name}
		l.callers[n] = c
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				c.round(l.t)
			}
		})
	}
	stop = func() { cancel(); running.Wait() }
	l.t.Cleanup(stop)
	return stop
}

// takeDown allows calls to one node to fail during some work. Then it waits for a whole round at each node.
func (l *life) takeDown(n *harness.Node, work func()) {
	l.callers[n].outages.Add(1)
	work()
	l.callers[n].outages.Add(1)
	for _, c := range l.callers {
		enough := c.rounds.Load() + 2
		harness.Await(l.t, "calls to "+c.node, func() bool { return c.rounds.Load() >= enough })
	}
}

func (c *plainCaller) round(t *testing.T) {
	outages := c.outages.Load()
	failed := func(call string, a harness.Answer, err error) {
		if outages%2 == 0 && outages == c.outages.Load() {
			t.Errorf("%s is up, but %s gets %s, %v", c.node, call, a, err)
		}
	}
	key, value := harness.KV("callers/"+c.node), fmt.Sprint(c.rounds.Add(1))
	if a, err := c.Call("POST", "/v1/acquire/"+lifeJob, nil, wire.Acquire{Holder: "rival", TTLMs: 1000}); a.Status/100 == 2 {
		t.Errorf("%s has given the lock a second holder: %s", c.node, a)
	} else if a.Problem().Code != wire.CodeLockHeld {
		failed("an acquire", a, err)
	}
	if a, err := c.Call("PUT", key, nil, value); a.Status/100 != 2 {
		failed("a PUT", a, err)
	} else if a, err := c.Call("GET", key, nil, nil); string(a.Body) != value {
		failed("a GET of "+value, a, err)
	}
}
