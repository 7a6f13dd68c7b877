package sql_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/jackc/pgx/v5"
)

const (
	nodePath    = "NODE_PATH=../../bin/node-pg/usr/share/nodejs" // .ci/run unpacks node-pg there
	jdbcJar     = "/usr/share/java/postgresql.jar"
	addHost     = "application_name_add_host = 1"
	alwaysReset = "server_reset_query_always = 1"
)

// python is empty if its libraries are missing. skipIfMissing then says how to install them.
var python, _ = counterparts.PythonTool("python3")

// driver is a program that knows nothing about locks. It writes each line of its input to the report,
// and prints the SQLSTATE.
type driver struct {
	line      []string
	installed []string // a command that fails if the driver is missing. Those for Python are pinned, and have none
	format    string   // of a line of input
}

var drivers = map[string]driver{
	"psql":       {[]string{"psql", "-Xq"}, []string{"psql", "--version"}, "UPDATE reports SET body = '%s'; \\echo :SQLSTATE\n"},
	"psycopg2":   {[]string{python, "testdata/with_psycopg2.py"}, nil, "%s\n"},
	"Django":     {[]string{python, "testdata/with_django.py"}, nil, "%s\n"},
	"asyncpg":    {[]string{python, "testdata/with_asyncpg.py"}, nil, "%s\n"},
	"SQLAlchemy": {[]string{python, "testdata/with_sqlalchemy.py"}, nil, "%s\n"},
	"node-pg":    {[]string{"env", nodePath, "node", "testdata/with_node.cjs"}, []string{"env", nodePath, "node", "-e", "require('pg')"}, "%s\n"},
	"pgx":        {[]string{os.Args[0], "with-pgx"}, []string{"true"}, "%s\n"},
	"JDBC": {
		[]string{"sh", "-c", `exec java -XX:TieredStopAtLevel=1 -cp ` + jdbcJar + ` testdata/WithJDBC.java \
			"jdbc:postgresql://$PGHOST:$PGPORT/$PGDATABASE?user=$PGUSER&ApplicationName=$PGAPPNAME"`},
		[]string{"sh", "-c", "command -v javac && test -f " + jdbcJar},
		"%s\n",
	},
}

func writeWithPgx() {
	conn, err := pgx.Connect(context.Background(), "default_query_exec_mode=exec")
	if err != nil {
		panic(err)
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		_, err := conn.Exec(context.Background(), `UPDATE reports SET body = $1`, input.Text())
		fmt.Println(stateOf(err))
	}
}

func (d driver) skipIfMissing(t *testing.T) {
	if d.line[0] == python {
		counterparts.PythonWithLibraries(t)
		return
	}
	if err := exec.Command(d.installed[0], d.installed[1:]...).Run(); err != nil {
		t.Skipf("not installed: %q: %v", d.installed, err)
	}
}

// start runs the driver under the lock. Only the database can stop it. write returns the SQLSTATE.
func (d driver) start(t *testing.T, s *stage, p place) (write func(body string) string) {
	cmd := s.command(p, append([]string{
		"fencekv", "lock", daily, "--postgres", "--ttl=1h", "--on-lost=keep", "--timeout=" + patience.String(), "--",
	}, d.line...)...)
	var stderr strings.Builder
	cmd.Cancel, cmd.Stderr = nil, &stderr // it ends with its input
	input, err := cmd.StdinPipe()
	check(t, err)
	stdout, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() {
		input.Close()
		io.Copy(io.Discard, stdout)
		if err := cmd.Wait(); t.Failed() {
			t.Logf("%s: %v\n%s", d.line[0], err, &stderr)
		}
	})
	output := bufio.NewReader(stdout)
	return func(body string) string {
		fmt.Fprintf(input, d.format, body)
		state, _ := output.ReadString('\n')
		return strings.TrimSpace(state)
	}
}

// If this fails, an unmodified program can't write under its lock, or can still write after it.
func TestDrivers(t *testing.T) {
	t.Parallel()
	for name, d := range drivers {
		for _, way := range []string{"direct", "PgBouncer"} {
			t.Run(name+"/"+way, func(t *testing.T) {
				t.Parallel()
				d.skipIfMissing(t)
				s := newStage(t)
				p := s.place
				if way == "PgBouncer" {
					p = s.pooled(addHost, alwaysReset)
				}
				writeAsA := d.start(t, s, p)
				if got := writeAsA("draft of A"); got != accepted {
					t.Fatalf("the holder's write: got %q", got)
				}
				s.checkReport("draft of A")
				p.session(t, "").expect(noToken, update)

				_, err := s.store.Revoke(t.Context(), daily)
				check(t, err)
				if got := drivers["psql"].start(t, s, p)("report of B"); got != accepted {
					t.Fatalf("the next holder's write: got %q", got)
				}
				if got := writeAsA("report of A"); got != stale {
					t.Errorf("the late write: got %q", got)
				}
				s.checkReport("report of B")
			})
		}
	}
}

// PgBouncer sets the application_name of a pooled connection only for clients that have one. If this
// fails, the others write with the holder's token, or the page's remedy is wrong.
func TestPoolerLeaksNames(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	leaking, safe := s.pooled(), s.pooled(addHost, alwaysReset)
	for p, want := range map[place]string{leaking: accepted, safe: noToken, s.place: noToken} {
		for refusal, args := range map[int][]string{
			8: {"postgres", "status", "--exit-code"}, 1: {"postgres", "protect", "reports", "--lock", daily},
			125: {"lock", daily, "--postgres", "--ttl=1h", "--", "true"},
		} {
			if p == leaking {
				s.fencekv(p, refusal, addHost, args...)
			} else if output := s.fencekv(p, 0, "", args...); strings.Contains(output, addHost) {
				t.Errorf("%q prints without a leak:\n%s", args, output)
			}
		}
		a, b := s.takeOver(daily), s.takeOver(daily)
		nameless, named, late, current := p.session(t, ""), p.session(t, "job"), p.session(t, a.ApplicationName()), p.session(t, b.ApplicationName())
		for other, want := range map[session]string{nameless: want, named: noToken, late: stale} {
			current.must(update)
			other.expect(want, update)
		}
		check(t, b.lease.Release(t.Context()))
	}
}

// If this fails, an old holder that resets its session gets its successor's token.
func TestPoolerAndReset(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	leaking, safe := s.pooled(addHost), s.pooled(addHost, alwaysReset)
	s.fencekv(leaking, 8, alwaysReset, "postgres", "status", "--exit-code")
	s.locked(leaking, 125, alwaysReset, "true")
	s.fencekv(safe, 0, "", "postgres", "status", "--exit-code")
	a, b := s.takeOver(daily), s.takeOver(daily)
	for p, want := range map[place]string{leaking: accepted, safe: noToken, s.place: stale} {
		for _, reset := range []string{`RESET ALL`, `DISCARD ALL`} {
			late, current := p.session(t, a.ApplicationName()), p.session(t, b.ApplicationName())
			late.must(reset)
			current.must(update)
			late.expect(want, update)
			late.expect(stale, a.use()+update)
		}
	}

	// The page's other remedy leaves no name empty.
	s.owner.must(`ALTER DATABASE ` + s.name + ` SET application_name = 'unnamed'`)
	named := s.pooled(addHost)
	s.fencekv(named, 0, "", "postgres", "status", "--exit-code")
	late := named.session(t, a.ApplicationName())
	late.must(`RESET ALL`)
	named.session(t, b.ApplicationName()).must(update)
	late.expect(noToken, update)
	s.locked(named, 0, "", "true")
}

// If this fails, the Python call doesn't do what fencekv lock --postgres does.
func TestPython(t *testing.T) {
	t.Parallel()
	drivers["psycopg2"].skipIfMissing(t)
	s := newStage(t)
	if output, err := s.command(s.place, "PYTHONPATH=../../clients/python/src", python, "-B", "testdata/register.py").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	s.fencekv(s.place, 0, "postgres:"+s.name+":", "locks", "show", daily)
}
