//go:build linux

package system

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

var (
	replicas = flag.Int("replicas", 3, "replicas of the service in TestFleet")
	outage   = flag.Duration("outage", 2*time.Second, "how long each outage in TestFleet lasts")
)

// TestFleet runs a service with several replicas under fencekv exec --watch, and lets happen to it
// what goes wrong with configurations. If this fails, a mistake or an outage takes down more than
// one replica at a time, some replicas keep an old configuration, or see half a transaction.
func TestFleet(t *testing.T) {
	t.Parallel()
	f := startFleet(t)
	var table bytes.Buffer
	columns := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(columns, "case\tconfigurations\trestarts\tfewest that served\tall up to date after")
	defer func() {
		columns.Flush()
		t.Logf("%d replicas, outages of %s\n%s", *replicas, *outage, &table)
	}()
	for _, c := range []struct {
		name   string
		happen func()
	}{
		{"a value is too long for a variable", f.writeLongValue},
		{"the command does not start with a value", f.writeBadValue},
		{"the same with values that skip the canary", f.writeBadValuesNow},
		{"a typo in the prefix, and all keys deleted", f.loseKeys},
		{"leaders killed while five writers work", f.killLeaders},
		{"the whole cluster away during a rollout", func() { f.startRollout(f.write); f.stopCluster() }},
		{"the same with a value that never serves", func() { f.startHanging(); f.stopCluster(); f.writeNow("") }},
		{"the credential refused for a while", f.refuseCredential},
		{"a replica killed during its turn", f.killReplica},
	} {
		t.Logf("%s …", c.name)
		f.begin()
		written, starts := f.countWritten(), len(f.starts())
		c.happen()
		harness.Await(t, "all replicas have the last good configuration", f.upToDate)
		took := time.Since(f.goodSince)
		fewest := f.fewestServing()
		fmt.Fprintf(columns, "%s\t%d\t%d\t%d of %d\t%.1f s\n",
			c.name, f.countWritten()-written, len(f.starts())-starts, fewest, *replicas, took.Seconds())
		if fewest < *replicas-1 {
			t.Errorf("%s: only %d of %d replicas served", c.name, fewest, *replicas)
		}
	}
	f.checkConfigurations()
}

// writeLongValue expects that nothing restarts.
func (f *fleet) writeLongValue() {
	starts := len(f.starts())
	f.writeNow("long", client.PutOp("fleet/long", bytes.Repeat([]byte("x"), 200_000), client.Condition{}))
	f.awaitLogged("fleet/long is too long for a variable", *replicas)
	f.checkStarts(starts)
	f.write("", client.DeleteOp("fleet/long", client.Condition{}))
}

// writeBadValue writes a value with which the command fails. Only the canary may try it.
func (f *fleet) writeBadValue() {
	starts := len(f.starts())
	f.write("bad")
	harness.Await(f.t, "the canary went back", func() bool { return len(f.starts()) >= starts+2 })
	harness.Await(f.t, "all others wait for the failed canary", func() bool {
		status, err := f.store.RolloutStatus(f.t.Context(), "fleet/")
		return err == nil && slices.ContainsFunc(status.Canaries, func(c wire.Canary) bool {
			return c.HasFailed() && c.Waiting == int64(*replicas-1)
		})
	})
	f.checkStarts(starts + 2)
	f.write("")
}

// writeBadValuesNow gives all replicas two values with which the command fails. One replica may try each.
func (f *fleet) writeBadValuesNow() {
	starts := len(f.starts())
	for try := range 2 {
		f.writeNow("bad")
		harness.Await(f.t, "a replica went back", func() bool { return len(f.starts()) >= starts+2*(try+1) })
		f.awaitLogged("new values wait for their turn", *replicas-1)
	}
	f.checkStarts(starts + 4)
	f.write("")
}

// loseKeys starts a replica with a typo in its prefix, and then deletes all keys of the others.
func (f *fleet) loseKeys() {
	typo := exec.Command(os.Getenv(harness.BinaryVariable), "exec", "--addr", strings.Join(f.endpoints, ","), "--watch",
		"--prefix", "flet/", "--", "true")
	output, _ := typo.CombinedOutput()
	if want := "no keys begin with \"flet/\"\nCheck --prefix"; typo.ProcessState.ExitCode() != 125 || !strings.Contains(string(output), want) {
		f.t.Errorf("with a typo in the prefix: %s\n%s", typo.ProcessState, output)
	}
	starts := len(f.starts())
	f.transact(func() []client.Op {
		return []client.Op{client.DeleteOp("fleet/first", client.Condition{}), client.DeleteOp("fleet/nested/second", client.Condition{})}
	}, client.Now())
	f.awaitLogged(`no keys begin with "fleet/"`, *replicas)
	f.checkStarts(starts)
	f.write("")
}

// killLeaders kills a leader while a replica has its turn, and then one after the other. Between two
// of them there are at least 20 writes.
func (f *fleet) killLeaders() {
	f.startRollout(f.write)
	working, stop := context.WithTimeout(f.t.Context(), *outage)
	defer stop()
	var writers sync.WaitGroup
	for range 5 {
		writers.Go(func() {
			for working.Err() == nil {
				f.write("")
			}
		})
	}
	for working.Err() == nil {
		before := f.countWritten()
		n := f.cluster.Leader()
		n.Kill()
		f.holdChecks(false)
		f.cluster.Leader()
		n.Start()
		f.cluster.AwaitReady()
		harness.Await(f.t, "the writers go on", func() bool { return f.countWritten() >= before+20 || working.Err() != nil })
	}
	writers.Wait()
}

// stopCluster kills all nodes, and starts them again after the outage.
func (f *fleet) stopCluster() {
	for _, n := range f.cluster.Nodes {
		n.Kill()
	}
	f.holdChecks(false)
	<-time.After(*outage)
	for _, n := range f.cluster.Nodes {
		n.Start()
	}
	f.cluster.AwaitReady()
}

// refuseCredential writes a configuration while the replicas can't read it.
func (f *fleet) refuseCredential() {
	f.refuse(true)
	f.write("")
	f.awaitLogged("got 401", *replicas)
	<-time.After(*outage)
	f.refuse(false)
}

// killReplica kills the replica that has its turn, and starts it again, as a service manager does. The write
// is urgent, so that the others wait for that turn, and not for the place of a killed canary.
func (f *fleet) killReplica() {
	first := f.processes[f.startRollout(f.writeNow)]
	first.Kill()
	f.holdChecks(false)
	if err := first.Start(); err != nil {
		f.t.Fatal(err)
	}
}

// startRollout writes a good configuration, and returns the replica that tries it first. Its check
// does not succeed before holdChecks(false).
func (f *fleet) startRollout(write func(kind string, more ...client.Op)) (first int) {
	f.holdChecks(true)
	write("")
	harness.Await(f.t, "a replica tries the new configuration", func() bool {
		first = f.findUpToDate()
		return first >= 0
	})
	return first
}

// startHanging gives all replicas a configuration with which the command runs but never serves, and
// waits until one tries it.
func (f *fleet) startHanging() {
	starts := len(f.starts())
	f.writeNow("hanging")
	harness.Await(f.t, "a replica tries the new configuration", func() bool { return len(f.starts()) > starts })
}

// checkConfigurations checks what the commands saw. None may see half a transaction, and no replica
// may try a value that does not work after another one has its correction.
func (f *fleet) checkConfigurations() {
	newest := 0
	for _, start := range f.starts() {
		first, second, _ := strings.Cut(start, " ")
		if first != second {
			f.t.Errorf("a command ran on half a transaction: %s", start)
		}
		number, err := strconv.Atoi(strings.TrimLeftFunc(first, unicode.IsLetter))
		if err != nil {
			f.t.Fatal(err)
		}
		if newest = max(newest, number); number < newest && unicode.IsLetter(rune(first[0])) {
			f.t.Errorf("a replica tried %s, although another one had configuration %d already", first, newest)
		}
	}
}

// checkStarts checks how often commands have started since the test began. Call it when every
// replica has reacted.
func (f *fleet) checkStarts(want int) {
	f.t.Helper()
	if starts := f.starts(); len(starts) != want {
		f.t.Errorf("%d starts of the command, want %d; the last ones had %q", len(starts), want, starts[max(0, len(starts)-5):])
	}
}

// awaitLogged waits until so many replicas have logged a text since the case began.
func (f *fleet) awaitLogged(text string, want int) {
	f.t.Helper()
	harness.Await(f.t, fmt.Sprintf("%d replicas log %q", want, text), func() bool {
		found := 0
		for i, p := range f.processes {
			log, err := os.ReadFile(p.Log)
			if err != nil {
				f.t.Fatal(err)
			}
			if bytes.Contains(log[f.logged[i]:], []byte(text)) {
				found++
			}
		}
		return found >= want
	})
}

// starts returns the configuration that each command had, in the order in which they started.
func (f *fleet) starts() []string {
	text, err := os.ReadFile(filepath.Join(f.dir, "starts"))
	if err != nil && !os.IsNotExist(err) {
		f.t.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}
