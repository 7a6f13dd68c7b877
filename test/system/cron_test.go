//go:build linux

package system

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

const cronPeriod = 4 * time.Second

// cronJob suffers the next line of the file "faults" in each attempt.
const cronJob = `#!/bin/sh
echo $FENCEKV_RUN >>started
read fault <faults; sed -i 1d faults
case $fault in
  fail) echo 'the disk is full' >&2; exit 3;;
  hang) exec sleep 600;;
  freeze) echo $HOST_PID $PPID $$ >frozen; kill -STOP $(cat frozen); fencekv put cron/report/late x || exit;;
  leader) touch running; until [ -e killed ]; do sleep 0.05; done;;
esac
echo $FENCEKV_RUN >>finished
`

// If this fails, machines with the crontab of docs/how-to/cron.md repeat or miss a run when something breaks.
func TestTwelveHostsWithOneCrontab(t *testing.T) {
	t.Parallel()
	p := harness.StartProduction(t)
	p.Operator.Run("fencekv access grant cron cron/report/ read,write,lock; fencekv access secret cron cron.secret")
	p.Operator.Write("report", cronJob)
	p.Operator.Run("chmod +x report")
	line := regexp.MustCompile(`0 3 \* \* \* (.*)`).FindStringSubmatch(readPage(t, "how-to/cron"))[1]
	c := &crontab{T: t, shell: p.Operator, line: strings.NewReplacer("1d", cronPeriod.String(), "30m", "3s --ttl 3s").Replace(line)}

	c.fire("fail", "hang")
	if printed := c.finish(3, 122); !strings.Contains(printed, "the disk is full\n") || strings.Count(printed, "\n") != 2 {
		t.Errorf("cron would mail %q, want one line for each failure", printed)
	}

	leader := p.Leader()
	c.fire("freeze", "leader")
	harness.Await(t, "a host has taken over from the frozen one", func() bool {
		_, err := os.Stat(filepath.Join(p.Operator.Home, "running"))
		return err == nil
	})
	leader.Kill()
	p.Operator.Write("killed", "")
	harness.Await(t, "all but the frozen host have exited", func() bool {
		return len(slices.DeleteFunc(slices.Clone(c.hosts), (*local.Process).Runs)) >= len(c.hosts)-1
	})
	p.Operator.Run("kill -CONT $(cat frozen)")
	c.finish(123)

	if shown := p.Operator.Run("fencekv locks ls --jobs; fencekv list cron/"); !strings.Contains(shown, " done ") || strings.Contains(shown, "late") {
		t.Errorf("the operator sees:\n%s", shown)
	}
}

// crontab plays cron for twelve hosts.
type crontab struct {
	*testing.T
	shell *harness.Shell
	line  string
	hosts []*local.Process // of the newest period
	last  time.Time        // the start of the newest period that has finished
}

// fire starts the line on all hosts when the next period begins. They are in three time zones. Their shells
// start earlier and wait at a pipe, because that takes long on a busy machine.
func (c *crontab) fire(faults ...string) {
	c.shell.Write("faults", strings.Join(faults, "\n")+"\n")
	c.shell.Run("rm -f tick; mkfifo tick; : >ready")
	tick, err := os.OpenFile(filepath.Join(c.shell.Home, "tick"), os.O_RDWR, 0)
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() { tick.Close() })
	c.hosts = nil
	for i := range 12 {
		zone := []string{"UTC", "Europe/Berlin", "Asia/Kolkata"}[i%3]
		argv := c.shell.Argv("sh", "-c", "export TZ="+zone+" HOST_PID=$$ FENCEKV_AUTH_TOKEN=$(cat cron.secret)\n"+
			"echo >>ready; read line <tick; exec "+c.line)
		host := &local.Process{Binary: argv[0], Args: argv[1:], Log: filepath.Join(c.shell.Home, fmt.Sprint(faults[0], i, ".log"))}
		if err := host.Start(); err != nil {
			c.Fatal(err)
		}
		c.Cleanup(host.Kill)
		c.hosts = append(c.hosts, host)
	}
	lines := strings.Repeat("\n", len(c.hosts))
	harness.Await(c, "all shells are ready", func() bool { return c.shell.Read("ready") == lines })
	due := time.Now().Truncate(cronPeriod).Add(cronPeriod)
	if !due.After(c.last) { // a slow host has counted as early for it
		due = due.Add(cronPeriod)
	}
	<-time.After(time.Until(due))
	if _, err := tick.WriteString(lines); err != nil {
		c.Fatal(err)
	}
}

// finish waits for the hosts, and returns their output. All exit codes but the failures must be 0. Each
// period that has started must have finished once. On a busy machine, a slow host may start one more.
func (c *crontab) finish(failures ...int) (printed string) {
	c.Helper()
	harness.Await(c, "all hosts have exited", func() bool { return !slices.ContainsFunc(c.hosts, (*local.Process).Runs) })
	var codes []int
	for _, host := range c.hosts {
		codes, printed = append(codes, host.State().ExitCode()), printed+c.shell.Read(filepath.Base(host.Log))
	}
	slices.Sort(codes)
	started, finished := slices.CompactFunc(c.periodsIn("started"), time.Time.Equal), c.periodsIn("finished")
	if diff := cmp.Diff(append(make([]int, len(codes)-len(failures)), failures...), codes) + cmp.Diff(started, finished); diff != "" {
		c.Fatalf("exit codes and finished periods (-want +got):\n%s\nThe hosts printed:\n%s", diff, printed)
	}
	c.last = finished[len(finished)-1]
	return printed
}

func (c *crontab) periodsIn(file string) (starts []time.Time) {
	for id := range strings.FieldsSeq(c.shell.Read(file)) {
		from, err := time.Parse(time.RFC3339, id)
		if err != nil {
			c.Fatal(err)
		}
		starts = append(starts, from)
	}
	slices.SortFunc(starts, time.Time.Compare)
	return starts
}
