//go:build unix

package compat

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

const guardedLock = "reports/daily"

// guard is a database in which a release has protected the table reports with guardedLock.
type guard struct {
	*desk
	command       string   // postgres or mysql
	admin, runner string   // URLs
	jdbc          string   // the runner's URL for Java
	upgrade       []string // the subcommand that upgrades the guard
	client        string   // for sh: runs the SQL that follows it, as the holder
	identity      string   // for sh: assignments of the variables that make a program the holder
	refusal       string   // what a late holder gets
}

// upgradeGuard runs this build's holders on the release's guard, upgrades that, and then runs the last
// release's holders on it. A holder of the last release keeps writing through the upgrade.
func upgradeGuard(g guard) {
	old := Last().Binary(g.t)
	withOldJar, withNewJar := Last().javaPrograms(g.t)
	command := func(binary string) []string { return append([]string{binary}, g.locked(g.insert())...) }

	former := []string{"--addr", harness.Start(g.t, 1).Nodes[0].Endpoint()}
	g.run(old, slices.Concat(former, g.locked(g.insert()))...)
	g.start()
	g.refused("wrong_cluster", thisBuild(), g.locked("true")...)
	g.administer(thisBuild(), "adopt", guardedLock)
	g.takeOver(g.abandonLock(old), command(thisBuild())...)
	g.takeOver(g.abandonLock(old), withNewJar.Command("Fence", guardedLock, g.jdbc).Args...)

	holder := g.abandonLock(old)
	g.write("tables.json", g.tables(old))
	g.sameFields(g.tables(thisBuild()), "tables.json")
	g.administer(thisBuild(), g.upgrade...)
	g.sameFields(g.tables(thisBuild()), "tables.json")
	g.refused("wrong_cluster", thisBuild(), slices.Concat(former, g.locked("true"))...)
	g.takeOver(holder, command(thisBuild())...)
	g.takeOver(g.abandonLock(thisBuild()), command(old)...)
	g.takeOver(g.abandonLock(thisBuild()), withOldJar.Command("Fence", guardedLock, g.jdbc).Args...)
}

// abandonLock kills a holder, so that its token stays registered, and frees the lock. It returns the
// arguments with which env writes as that holder.
func (g guard) abandonLock(binary string) (write []string) {
	holder := exec.CommandContext(g.t.Context(), binary, g.locked(`echo "`+g.identity+`"; exec cat`)...)
	holder.Env, holder.Stderr = append(os.Environ(), g.env...), g.t.Output()
	stdin, err := holder.StdinPipe()
	check(g.t, err)
	stdout, err := holder.StdoutPipe()
	check(g.t, err)
	check(g.t, holder.Start())
	identity, err := bufio.NewReader(stdout).ReadString('\n')
	_, _, _ = holder.Process.Kill(), stdin.Close(), holder.Wait() // err says if it had failed before
	if err != nil {
		g.t.Fatalf("%s did not start its command: %v", binary, err)
	}
	harness.Decode[json.RawMessage](g.t, g.node.Send(g.t, "POST", wire.RouteRevoke+guardedLock, nil, nil))
	return append(strings.Fields(identity), "sh", "-c", g.insert())
}

// takeOver checks that a write passes until the next holder has run.
func (g guard) takeOver(write []string, next ...string) {
	g.t.Helper()
	g.run("env", write...)
	g.run("env", next...)
	g.refused(g.refusal, "env", write...)
}

func (g guard) insert() string { return g.client + ` "INSERT INTO reports VALUES ('done')"` }

// locked returns the arguments that run a script under the lock.
func (g guard) locked(script string) []string {
	return []string{"lock", guardedLock, "--" + g.command + "=" + g.runner, "--", "sh", "-c", script}
}

func (g guard) administer(binary string, args ...string) string {
	g.t.Helper()
	return g.run(binary, slices.Concat([]string{g.command}, args, []string{"--url", g.admin})...)
}

// tables returns the rules and tokens in the status, as JSON.
func (g guard) tables(binary string) string {
	return string(decode[map[string]json.RawMessage](g.t, []byte(g.administer(binary, "status", "-o", "json")))["tables"])
}
