package sql_test

import (
	"maps"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
)

// If this fails, the beans of a Spring application write without their thread's token, commit what
// should roll back, or commit after a takeover.
func TestSpringOnPostgres(t *testing.T) {
	t.Parallel()
	all := maps.Clone(ways)
	maps.Copy(all, forgetfulPoolers)
	for name, way := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			s.owner.must(`CREATE TABLE others (id int); CREATE TABLE drafts (id int);` + pgguard.Protect("others", "others"))
			checkSpring(s, javaURL(way(t, s.place)), []string{stale}, s.checkReport)
		})
	}
}

// The application's account is the runner. If this fails, the same goes wrong on MariaDB.
func TestSpringOnMariaDB(t *testing.T) {
	t.Parallel()
	m, url := javaMaria(t, startMaria(t))
	s := &stage{t: t, server: m.store, store: m.store.Client()}
	refusals := []string{"08", "28000", "70100"} // the account is gone
	if realMySQL != nil {
		refusals = append(refusals, "HY000") // see checkDropped
	}
	checkSpring(s, url, refusals, func(want string) { m.expect(want, `SELECT body FROM reports`) })
}

func checkSpring(s *stage, url string, refusals []string, checkReport func(want string)) {
	a, b := javaRun(s, "SpringWorker", url), javaRun(s, "SpringWorker", url)
	a.must("checkTransactions", "checkWithoutLease", "checkTransactionBeforeLock", "checkTransactionAfterLease")
	a.must("checkFirstErrorAfterLease")
	a.must("checkRunOnce", "checkNestedLocks", "checkOtherThreads", "checkUnrelatedLock", "checkEndedLease")

	a.must("fence", "begin", update)
	javaTakeOver(s, a, b)
	a.expect("commit", javaEnded...)
	checkReport("report of B")
	a.expect("release", "LeaseLostException")
	b.must("release")

	a.must("short timeout") // HikariCP retries a refused login until its timeout
	a.must("fence", update, "forget errors")
	javaTakeOver(s, a, b)
	b.must("begin", `SELECT 1`) // a token for the session would now lie in a pooler
	for _, late := range []string{update, "transaction", "batch"} {
		a.expect(late, refusals...)
	}
	a.must("checkErrorCodes")
	b.must("commit", "release")
	checkReport("report of B")

	// This job is frozen before it has touched the database.
	a.expect("release", "LeaseLostException")
	a.must("fence")
	javaTakeOver(s, a, b)
	a.expect("transaction", stale)
	checkReport("report of B")
	b.must("release", "checkShutdown")
}
