package sql_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
	"github.com/fencekv/fencekv/internal/local"
)

// guarded is a database of either kind. Its tables are a, b, c and unused.
type guarded struct {
	engine, url string
	client      string // a command line that takes SQL
	fencekv     func(code int, part string, args ...string) string
	db          interface {
		Fences(context.Context, func(lock, storeID string, token uint64)) error
		Inherit(ctx context.Context, lock, previous, storeID string, token uint64) error
	}
}

// If this fails, jobs stay down after a disaster, or bringing them back stops those of another cluster.
func TestAdoptAfterRecover(t *testing.T) {
	t.Parallel()
	const tables = `CREATE TABLE a (n int); CREATE TABLE b (n int); CREATE TABLE c (n int); CREATE TABLE unused (n int)`
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		s := unprotectedStage(t, newDatabase(t))
		s.owner.must(tables)
		s.fencekv(s.place, 1, "the guard is not in this database", "postgres", "adopt", "--all")
		db, err := pgguard.Connect(t.Context(), s.url(), nil)
		check(t, err)
		defer db.Close()
		run := func(code int, part string, args ...string) string { return s.fencekv(s.place, code, part, args...) }
		guarded{"postgres", s.url(), "psql -Xc", run, db}.loseCluster(t)

		// Holders of guard 1 leave such fences.
		s.owner.must(`DELETE FROM fencekv_fences WHERE resource LIKE '/fencekv/cluster/%'`)
		run(0, "the fence of neighbor names no cluster", "postgres", "adopt", "--all")
	})
	t.Run("mysql", func(t *testing.T) {
		t.Parallel()
		m := newMaria(t, startMaria(t)) // --all would see the locks of other tests
		m.must(tables)
		m.fencekv(m.name, 1, "administrator", "mysql", "adopt", "--all")
		url := "mysql://root@" + m.address
		db, err := mysqlguard.Connect(t.Context(), url, os.Getenv, nil)
		check(t, err)
		defer db.Close()
		run := func(code int, part string, args ...string) string { return m.fencekv("root", code, part, args...) }
		guarded{"mysql", url, mariaClient + " -e", run, db}.loseCluster(t)
	})
}

// lockOfTable has two locks that overlap, so nobody can hold them all at once.
var lockOfTable = map[string]string{"a": "jobs/", "b": "jobs/o'clock", "c": "neighbor", "unused": "unused"}

func (g guarded) job(addr, table string, code int, part string) {
	g.fencekv(code, part, "--addr", addr, "lock", lockOfTable[table], "--ttl=1h", "--"+g.engine, "--",
		"sh", "-c", g.client+" 'INSERT INTO "+table+" VALUES (1)'")
}

func (g guarded) adopt(addr string, code int, part string, flags ...string) {
	g.fencekv(code, part, append([]string{"--addr", addr, g.engine, "adopt", "--all"}, flags...)...)
}

func (g guarded) loseCluster(t *testing.T) {
	dir, err := binaryOnce()
	check(t, err)
	cluster, err := local.New(local.Options{Dir: t.TempDir(), Nodes: 2, Binary: filepath.Join(dir, "fencekv")})
	check(t, err)
	defer cluster.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	check(t, cluster.Start(ctx))
	left, neighbor := cluster.Nodes[0], clienttest.New(t).URL
	addr := left.Endpoint()
	for table, lock := range lockOfTable {
		g.fencekv(0, "", g.engine, "protect", table, "--lock", lock)
	}
	g.job(addr, "a", 0, "")
	g.job(addr, "b", 0, "")

	// A cluster for tests has low tokens, and so stands for one whose clock is behind.
	g.adopt(neighbor, 1, "add --yes")
	g.adopt(neighbor, 1, "0 locks adopted, and 2 failed", "--yes")
	g.job(neighbor, "c", 0, "")
	g.checkLateInherit(t)

	cluster.Kill()
	advice := g.fencekv(0, "", "recover", "--name", left.Name, "--data", left.Data(), "--yes")
	check(t, left.Start())
	check(t, left.AwaitReady(ctx))
	g.job(addr, "a", 125, "wrong_cluster")
	g.adopt(addr, 1, "several clusters", "--yes")
	g.adopt(addr, 1, "no lock belongs", "--from", mariaStore)
	step := g.stepOfPage(t, addr, advice)
	g.fencekv(0, "2 locks adopted", step...)
	g.job(addr, "a", 0, "")
	g.job(addr, "b", 0, "")

	// A second run disturbs neither a holder nor the neighbor.
	g.fencekv(1, "adopted already, or the ID is wrong", append([]string{"--addr", addr, "lock", lockOfTable["a"], "--ttl=1h", "--", "fencekv"}, step...)...)
	g.adopt(addr, 1, "several clusters", "--yes")
	g.job(neighbor, "c", 0, "")

	// A restore needs the step only in another cluster.
	backup, replacement := filepath.Join(t.TempDir(), "backup"), clienttest.New(t).URL
	g.fencekv(0, "", "--addr", addr, "backup", backup)
	if output := g.fencekv(0, "", "--addr", addr, "restore", backup, "--yes"); strings.Contains(output, "adopt") {
		t.Errorf("a restore into the same cluster says:\n%s", output)
	}
	advice = g.fencekv(0, "", "--addr", replacement, "restore", backup, "--yes")
	g.fencekv(1, "is the store of this cluster", g.stepOfPage(t, addr, advice)...)
	g.fencekv(0, "2 locks adopted", g.stepOfPage(t, replacement, advice)...)
	g.job(replacement, "a", 0, "")
	g.job(replacement, "unused", 0, "")
	g.job(addr, "b", 125, "wrong_cluster")
}

// checkLateInherit does what an adopt does that was paused after it had listed the fences.
func (g guarded) checkLateInherit(t *testing.T) {
	count := 0
	check(t, g.db.Fences(t.Context(), func(lock, storeID string, token uint64) {
		count++
		checkHas(t, fmt.Sprint(g.db.Inherit(t.Context(), lock, storeID, mariaStore, token)), "has moved the fence")
		checkHas(t, fmt.Sprint(g.db.Inherit(t.Context(), lock, "00000000000000bb", mariaStore, token+1)), "has moved the fence")
	}))
	if count != 3 {
		t.Errorf("%d fences belong to a store, want 3", count)
	}
}

// stepOfPage returns the arguments of the step in docs/operate/recover.md, with the ID that a command has advised.
func (g guarded) stepOfPage(t *testing.T, addr, advice string) []string {
	t.Helper()
	page, err := os.ReadFile("../../docs/operate/recover.md")
	check(t, err)
	pattern := regexp.MustCompile(g.engine + ` adopt --all --from (\w+) --url URL`)
	step, advised := pattern.FindString(string(page)), pattern.FindStringSubmatch(advice)
	if step == "" || advised == nil {
		t.Fatalf("the page has the step %q, and the command says:\n%s", step, advice)
	}
	return append(strings.Fields(strings.NewReplacer("ID", advised[1], "URL", g.url).Replace(step)), "--addr", addr)
}
