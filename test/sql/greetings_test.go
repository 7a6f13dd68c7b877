package sql_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
)

// greeters are poolers whose process IDs can make them look like no pooler. The other tests have a random ID.
var greeters = []struct {
	name string
	habits
	hidesFromOne bool // a pool of one connection can't find it, so tables need --per-transaction
	hidesFromTwo bool // nor can two connections that only compare their sessions
}{
	{name: "the server's, as pgagroal 1.6", habits: habits{realPID: true, reuses: true}},
	{name: "the server's, as pgagroal 2.1", habits: habits{realPID: true, sticks: true}, hidesFromOne: true, hidesFromTwo: true},
	{name: "a counter that answers, as ProxySQL", habits: habits{name: "pooler", answersPID: true}},
	{name: "a counter that is right by chance", habits: habits{name: "pooler", realPID: true}, hidesFromOne: true},
}

// If this fails, a pooler's greeting lets a frozen Java holder commit after its successor.
func TestJavaBehindGreeters(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	a, b := javaStart(s, javaURL(s.place)), javaStart(s, javaURL(s.place))
	for _, g := range greeters {
		for _, size := range []int{2, 1} {
			t.Run(fmt.Sprintf("%s/pool of %d", g.name, size), func(t *testing.T) {
				s, a, b := *s, a, b
				s.t, a.t, b.t = t, t, t
				s.owner.must(pgguard.Rule{Lock: daily, PerTransaction: size == 1 && g.hidesFromOne}.Protect("reports"))
				pooler := s.behindForgetfulPooler(t, g.habits)
				pool := fmt.Sprintf("pool %d %s", size, javaURL(pooler.front))
				a.must(pool, "fence", update)
				b.must(pool)
				javaTakeOver(&s, a, b)
				defer b.must("release")
				pooler.busy.Store(true)
				a.expect(update, stale, noToken)
				pooler.front.session(t, "web").expect(noToken, update)
				s.checkReport("report of B")
			})
		}
	}
}

// If this fails, a pooler's greeting lets a command, or a program in Go or Python, write with its successor's token.
func TestOthersBehindGreeters(t *testing.T) {
	t.Parallel()
	drivers["psycopg2"].skipIfMissing(t)
	for _, g := range greeters {
		t.Run(g.name, func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			pooled := s.behindForgetfulPooler(t, g.habits).front
			s.fencekv(pooled, 8, "--per-transaction", "postgres", "status", "--exit-code")
			if g.hidesFromTwo {
				s.owner.must(pgguard.Rule{Lock: daily, PerTransaction: true}.Protect("reports"))
			}

			s.locked(pooled, 1, "token_required", "sh", "-c", `psql -Xc "SET application_name = '$PGAPPNAME'; $0"`, update)
			s.locked(pooled, 0, "UPDATE 1", "sh", "-c", `psql -Xc "SELECT fencekv_use('$PGAPPNAME'); $0"`, update)

			script := []string{"PYTHONPATH=../../clients/python/src", fmt.Sprint("PER_TRANSACTION=", g.hidesFromTwo), python, "-B", "testdata/take_over.py", noToken}
			output, err := s.command(pooled, script...).CombinedOutput()
			if err != nil {
				t.Errorf("Python: %v\n%s", err, output)
			} else if !g.hidesFromTwo {
				checkHas(t, string(output), "--per-transaction")
			}

			db := openSQL(t, "pgx", pooled.url()+"?default_query_exec_mode=exec")
			late, err := fencesql.Register(t.Context(), s.store, takeLock(t, s.store, daily), db)
			check(t, err)
			current, err := fencesql.Register(t.Context(), s.store, takeLock(t, s.store, daily), db)
			check(t, err)
			if got := writeInTransaction(t, current, db); got != accepted {
				t.Errorf("Go's holder gets %s", got)
			}
			if got := writeInTransaction(t, late, db); got != stale {
				t.Errorf("Go's late holder gets %s", got)
			}
			s.session(t, current.ApplicationName()).expect(noToken, update)
		})
	}
}
