package sql_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
	"github.com/fencekv/fencekv/test/kit/counterparts"
)

// javaOutput runs a JVM that must succeed, and returns its lines.
func javaOutput(s *stage, url string, line []string) []string {
	s.t.Helper()
	cmd := s.command(s.place, append([]string{"JDBC_URL=" + url}, line...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("java: %v\n%s%s", err, output, &stderr)
	}
	return strings.FieldsFunc(string(output), func(r rune) bool { return r == '\n' })
}

// If this fails, virtual threads don't get their lease, or keep their carrier while they wait under it.
func TestJavaVirtualThreads(t *testing.T) {
	t.Parallel()
	line := javaClasses(t).Command("-Djdk.virtualThreadScheduler.maxPoolSize=1", "VirtualThreads").Args
	for _, perTransaction := range []bool{false, true} {
		s := unprotectedStage(t, newDatabase(t))
		s.owner.must(pgguard.Rule{Lock: daily, PerTransaction: perTransaction}.Protect("reports"))
		driverVersion := javaOutput(s, javaURL(s.place), line)[0]
		counterparts.Chosen(t, "pgjdbc").Met(t, driverVersion)
		s.checkReport("empty!!!!!!")
	}
}

// If this fails, a fenced connection starts work twice, or differs from a bare one in a way that the
// manual doesn't name.
func TestJavaSameAsBare(t *testing.T) {
	t.Parallel()
	const objects = `CREATE SCHEMA @; CREATE TABLE @.items (id int PRIMARY KEY); CREATE SEQUENCE @.starts;
		CREATE PROCEDURE @.work(commits boolean) LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO @.items VALUES (nextval('@.starts'));
			IF commits THEN COMMIT; END IF;
			INSERT INTO @.items VALUES (0);
		END $$`
	inTransactions := []string{
		"COPY: [FK428] rows=0 starts=0",
		"LOCK without a transaction: [00000] rows=0 starts=0",
		"block that commits: [2D000] rows=0 starts=1",
		"long batch: [22012, 0] rows=0 starts=300",
		"prepared procedure: [2D000] rows=0 starts=1",
		"procedure that commits: [2D000] rows=0 starts=1",
		"script in a transaction: [00000, FK428] rows=1 starts=1",
		"script with COMMIT: [FK428] rows=1 starts=1",
	}
	for name, c := range map[string]struct {
		way            func(testing.TB, place) place
		perTransaction bool
		differences    []string
	}{
		"direct":    {ways["direct"], false, []string{}},
		"PgBouncer": {ways["PgBouncer"], false, []string{}},
		"per transaction": {ways["direct"], true, append([]string{
			"BEGIN: [00000, FK428, 00000, 00000, FK428, 00000] rows=0 starts=0",
			"new column: [00000, 0A000] rows=0 starts=0",
		}, inTransactions...)},
		"forgetful pooler": {forgetfulPoolers["own name"], false, append([]string{
			"BEGIN: [0A000, 0A000, 0A000, 0A000, 0A000, 0A000] rows=0 starts=0",
		}, inTransactions...)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := unprotectedStage(t, newDatabase(t))
			s.owner.must(strings.ReplaceAll(objects, "@", "bare"))
			s.owner.must(strings.ReplaceAll(objects, "@", "fenced"))
			s.owner.must(pgguard.Rule{Lock: daily, PerTransaction: c.perTransaction}.Protect("fenced.items"))
			s.owner.must(pgguard.Rule{Lock: "unrelated", PerTransaction: true}.Protect("reports"))
			p := c.way(t, s.place)
			url := javaURL(p)
			if p == s.place {
				url = strings.Replace(url, "prepareThreshold=0&", "", 1)
			}
			got := javaOutput(s, url, javaClasses(t).Command("SameAsBare").Args)
			slices.Sort(got)
			slices.Sort(c.differences)
			if diff := cmp.Diff(c.differences, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// If this fails, a frozen holder's advisory lock, such as that of a migration tool, blocks its successor.
func TestJavaAdvisoryLock(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	a, b := javaStart(s, javaURL(s.place)), javaStart(s, javaURL(s.place))
	for _, perTransaction := range []bool{false, true} {
		s.owner.must(pgguard.Rule{Lock: daily, PerTransaction: perTransaction}.Protect("reports"))
		a.must("fence", `SELECT pg_advisory_lock(7)`)
		javaTakeOver(s, a, b)
		b.must(`SET lock_timeout = '1min'`, `SELECT pg_advisory_xact_lock(7)`, "release")
		a.expect(update, javaEnded...)
	}
}

// Without its two settings, PgBouncer passes a session's name on. If this fails, the client takes a
// change of the server's connection for proof that it doesn't.
func TestJavaBehindLeakingPgBouncer(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	pooled := s.behindPooler(t, "server_round_robin = 1", "default_pool_size = 3")
	nameless := []session{pooled.session(t, ""), pooled.session(t, ""), pooled.session(t, "")}
	for _, statement := range []string{`BEGIN`, `COMMIT`} { // fills the pool
		for _, other := range nameless {
			other.must(statement)
		}
	}
	javaStart(s, javaURL(pooled)).must("fence", `COMMIT`, update)
	for _, other := range nameless {
		other.expect(noToken, update)
	}
}

// If this fails, two clients that try PgBouncer out at once take each other's marks for a reset.
func TestJavaBesideAnotherProbe(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	pooled := s.pooled()
	other, w := pooled.session(t, "other"), javaStart(s, javaURL(pooled))
	func() {
		var probing sync.WaitGroup
		defer probing.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		probing.Go(func() {
			for ctx.Err() == nil { // it keeps the only session so long that the two take turns
				if err := other.run(`SELECT set_config('fencekv.probe', 'other', false), pg_sleep(0.05)`); err != nil {
					t.Error(err)
					return
				}
			}
		})
		w.must("fence")
	}()
	nameless := pooled.session(t, "")
	w.must(update)
	nameless.expect(noToken, update)
}

// If this fails, a late holder passes for a sharer of a table that has begun to ignore names.
func TestJavaWhenNamesStopCounting(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	w := javaStart(s, javaURL(s.place))
	w.must("fence", update)
	s.protect("app", "reports", "--per-transaction", "--shared-with", "app")
	s.takeOver(daily)
	w.expect(update, noToken)
	s.owner.must(update)
}
