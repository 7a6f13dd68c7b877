package sql_test

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"
)

// If this fails, each job takes more of the database's connections than the manual says.
func TestLockHoldsOneConnection(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	if got := drivers["psql"].start(t, s, s.place)("begun"); got != accepted {
		t.Fatalf("the holder's write: got %q", got)
	}
	s.owner.await(`SELECT count(*) = 1 AND bool_and(query LIKE '%fencekv_unblock%') FROM pg_stat_activity
		WHERE datname = current_database() AND application_name = 'fencekv'`)
}

// If this fails, a command that was frozen together with its fencekv lock commits a row after a takeover.
func TestFrozenCommand(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.protect("app", "reports")
		const insert = `INSERT INTO reports VALUES (2, 'late');`
		for _, c := range []struct{ before, after, refusal string }{
			{`DELETE FROM reports;`, insert, "stale_owner"},
			{`BEGIN;` + insert, `COMMIT;`, "connection to server was lost"},
		} {
			cmd := s.command(s.place, "fencekv", "lock", daily, "--postgres", "--ttl=1h", "--on-lost=keep", "--timeout="+patience.String(),
				"--", "sh", "-c", `exec psql -Xq -v ON_ERROR_STOP=1 -v pid=$$`)
			var stderr strings.Builder
			cmd.Stderr = &stderr
			input, err := cmd.StdinPipe()
			check(t, err)
			output, err := cmd.StdoutPipe()
			check(t, err)
			check(t, cmd.Start())
			fmt.Fprintln(input, c.before, `\echo :pid`)
			var psql int
			_, err = fmt.Fscan(bufio.NewReader(output), &psql)
			check(t, err)

			func() {
				for _, pid := range []int{cmd.Process.Pid, psql} {
					check(t, syscall.Kill(pid, syscall.SIGSTOP))
					defer syscall.Kill(pid, syscall.SIGCONT)
				}
				s.locked(s.place, 0, "", "psql", "-Xc", `DELETE FROM reports; INSERT INTO reports VALUES (1, 'report of B')`)
				_, err = io.WriteString(input, c.after+"\n")
				check(t, err)
			}()
			input.Close()
			if cmd.Wait() == nil {
				t.Error("the late command has succeeded")
			}
			checkHas(t, stderr.String(), c.refusal)
			s.checkReport("report of B") // and no second row
		}
	})
}
