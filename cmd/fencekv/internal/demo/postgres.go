package demo

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// postgresDemo is the story of a late worker that is a psql script.
type postgresDemo struct {
	*demo
	db      *pgguard.Database
	schema  string   // has the table and its guard
	environ []string // of psql and of fencekv lock

	scriptA *lateScript
}

func (d *demo) playPostgres(ctx context.Context) (err error) {
	p := &postgresDemo{demo: d, schema: "fencekv_demo_" + strings.ToLower(rand.Text()[:6])}
	p.environ = slices.Concat(d.app.Environ, d.app.Flags.Variables(d.store.AuthToken()), []string{
		"PGOPTIONS=" + d.app.Env("PGOPTIONS") + " -c search_path=" + p.schema, "PGAPPNAME=psql",
	})
	settings := "search_path=" + p.schema
	if d.app.Env("PGHOST") == "" && d.app.Env("PGDATABASE") == "" && d.app.Env("PGSERVICE") == "" {
		server, err := startPostgres(ctx)
		if err != nil {
			return err
		}
		defer server.remove()
		d.story.tell(term.Green, "No database is named, so the demo starts a temporary one", "%s", server.dir)
		p.environ, settings = append(p.environ, server.variables()...), settings+" "+server.settings()
	}
	connecting, cancel := context.WithTimeout(ctx, d.app.Flags.Timeout)
	defer cancel()
	if p.db, err = pgguard.Connect(connecting, settings, nil); err != nil {
		return err
	}
	defer p.db.Close()
	if err := p.protect(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	defer p.cleanUp(context.WithoutCancel(ctx))
	return d.story.play(ctx, p.writeWithoutLock, p.startA, p.freezeA, p.runB, p.wakeA, p.readReport)
}

func (p *postgresDemo) protect(ctx context.Context) error {
	err := p.db.Run(ctx, "CREATE SCHEMA "+p.schema+"; CREATE TABLE reports AS SELECT text 'empty' AS body;\n"+
		pgguard.InstallApart()+pgguard.Protect(p.key, "reports"))
	if err == nil {
		p.story.tell(term.Green, "A table is protected, once", "%s", shell.Command("fencekv postgres protect reports --lock %s", p.key))
	}
	return err
}

func (p *postgresDemo) writeWithoutLock(ctx context.Context) error {
	output, err := p.command(ctx, psql("-c", update("a slip"))).CombinedOutput()
	return p.tellRefusal("Somebody runs psql without the lock", "FK428", output, err)
}

func (p *postgresDemo) startA(ctx context.Context) (err error) {
	// With keep, only the database stops A. The shell tells us which process psql is.
	line, err := p.underLock("worker A", "--ttl", demoLease.String(), "--on-lost", "keep", "--", "sh", "-c", `echo $$ "$FENCEKV_FENCE_TOKEN"; exec "$@"`, "sh")
	if err != nil {
		return err
	}
	if p.scriptA, err = startScript(p.command(ctx, append(line, psql()...)), update("the draft of A")); err != nil {
		return err
	}
	p.story.tell(term.Green, "Worker A, a plain psql script, takes the lock and writes", "%s\n%s with token %d: accepted",
		shell.Command("fencekv lock %s --postgres -- psql", p.key), update("the draft of A"), p.scriptA.token)
	return nil
}

func (p *postgresDemo) freezeA(context.Context) error {
	if err := p.scriptA.freeze(); err != nil {
		return fmt.Errorf("stop worker A: %w", err)
	}
	p.story.tell(term.Red, "A freezes, and its lease expires", "SIGSTOP to psql, process %d, and to its fencekv lock", p.scriptA.psql.Pid)
	return nil
}

func (p *postgresDemo) runB(ctx context.Context) error {
	line, err := p.underLock("worker B", "--")
	if err != nil {
		return err
	}
	if output, err := p.command(ctx, append(line, psql("-c", update(reportOfB))...)).CombinedOutput(); err != nil {
		return fmt.Errorf("worker B: %w\n%s", err, output)
	}
	p.story.tell(term.Green, "Worker B takes over and writes its report", "%s: accepted", update(reportOfB))
	return nil
}

func (p *postgresDemo) wakeA(context.Context) error {
	output, err := p.scriptA.finish(update(reportOfA))
	return p.tellRefusal("A wakes up and writes, as if it still held the lock", "FK409", output, err)
}

func (p *postgresDemo) readReport(ctx context.Context) error {
	var report string
	if err := p.db.QueryRowContext(ctx, "SELECT body FROM reports").Scan(&report); err != nil {
		return fmt.Errorf("read the report: %w", err)
	}
	if report != reportOfB {
		return p.story.fail("B's report is lost", "SELECT body: %q", report)
	}
	p.story.tell(term.Green, "B's report is safe", "SELECT body: %q", report)
	return nil
}

func (p *postgresDemo) cleanUp(ctx context.Context) {
	if p.scriptA != nil {
		p.scriptA.kill()
	}
	ctx, cancel := context.WithTimeout(ctx, p.app.Flags.Timeout)
	defer cancel()
	drop := "DROP SCHEMA " + p.schema + " CASCADE"
	if err := p.db.Run(ctx, pgguard.Unprotect("reports")+drop); err != nil {
		fmt.Fprintf(p.app.Stderr, "fencekv: the demo could not remove the schema %s: %q\n", p.schema, err.Error())
		return
	}
	p.story.tell(term.Green, "The demo cleans up", "%s", drop)
}

// tellRefusal tells a step in which psql must fail with a SQLSTATE.
func (p *postgresDemo) tellRefusal(step, state string, output []byte, err error) error {
	if err == nil {
		return p.story.fail("PostgreSQL accepts the write", "it should respond with %s", state)
	}
	refusal := regexp.MustCompile(`(` + state + `: \w+): (.*)`).FindSubmatch(output)
	if refusal == nil {
		return fmt.Errorf("psql: %w\n%s", err, output)
	}
	p.story.tell(term.Red, step, "UPDATE reports: REFUSED by PostgreSQL, %s\n%s", refusal[1], refusal[2])
	return nil
}

// underLock returns the start of a command line that runs a worker under the lock.
func (p *postgresDemo) underLock(holder string, args ...string) ([]string, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this binary: %w", err)
	}
	return append([]string{self, "lock", p.key, "--postgres", "--holder", holder, "--timeout", p.app.Flags.Timeout.String(), "--yes"}, args...), nil
}

func (p *postgresDemo) command(ctx context.Context, line []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env, cmd.SysProcAttr = p.environ, local.ChildAttributes()
	return cmd
}

func psql(args ...string) []string {
	return append([]string{"psql", "--no-psqlrc", "--no-password", "--set=ON_ERROR_STOP=1", "--set=VERBOSITY=verbose"}, args...)
}

func update(body string) string { return "UPDATE reports SET body = '" + body + "'" }

// lateScript is worker A: psql under fencekv lock, which reads its statements from a pipe.
type lateScript struct {
	lock   *exec.Cmd
	psql   *os.Process
	token  uint64
	input  io.WriteCloser
	stderr bytes.Buffer
}

// startScript returns when psql has run the first statement.
func startScript(lock *exec.Cmd, first string) (s *lateScript, err error) {
	s = &lateScript{lock: lock}
	lock.Stderr = &s.stderr
	if s.input, err = lock.StdinPipe(); err != nil {
		return nil, err
	}
	stdout, err := lock.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := lock.Start(); err != nil {
		return nil, fmt.Errorf("start worker A: %w", err)
	}
	var pid, rows int
	if _, err = fmt.Fprintf(s.input, "%s;\n", first); err == nil {
		_, err = fmt.Fscanf(bufio.NewReader(stdout), "%d %d\nUPDATE %d\n", &pid, &s.token, &rows)
	}
	if err == nil {
		s.psql, err = os.FindProcess(pid)
	}
	if err != nil {
		s.kill()
		return nil, fmt.Errorf("worker A: %w\n%s", err, s.stderr.String())
	}
	return s, nil
}

func (s *lateScript) freeze() error {
	return errors.Join(platform.Freeze(s.lock.Process), platform.Suspend(s.psql))
}

// finish lets the script continue with its last statement, and returns its errors.
func (s *lateScript) finish(last string) ([]byte, error) {
	_, err := fmt.Fprintf(s.input, "%s;\n", last)
	if err = errors.Join(err, s.input.Close(), platform.Thaw(s.psql), platform.Thaw(s.lock.Process)); err != nil {
		return nil, err
	}
	err = s.lock.Wait()
	return s.stderr.Bytes(), err
}

// kill ends the script, if it still runs. Its fencekv lock can release the lock.
func (s *lateScript) kill() {
	if s.lock.ProcessState != nil {
		return
	}
	if s.psql != nil {
		_ = s.psql.Kill()
	}
	_ = s.lock.Process.Signal(syscall.SIGTERM)
	_ = platform.Thaw(s.lock.Process)
	_ = s.lock.Wait()
}
