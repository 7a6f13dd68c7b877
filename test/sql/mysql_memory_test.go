package sql_test

import (
	"flag"
	"strconv"
	"testing"
)

var mariaRuns = flag.Int("mysql-runs", 10, "how many holders run in each half of the test of the server's memory")

// If this fails, each run takes memory from the server without a warning, or the advice doesn't end that.
func TestMySQLMemory(t *testing.T) {
	t.Parallel()
	server := startMariaWith(t, "--performance-schema") // these are the defaults of MySQL
	t.Run("frozen job", func(t *testing.T) { mariaFrozenJob(t, newMaria(t, server)) })
	m, token := newMaria(t, server), uint64(0)
	run := func(count int) {
		for range count {
			token++
			holder := m.pool(m.register(token))
			_, err := holder.Exec(update)
			check(t, err)
			check(t, holder.Close())
			check(t, m.runner.Retire(t.Context(), m.holder(token), patience))
		}
	}
	growth := func() (rows, schemaBytes int) {
		run(2)
		before := m.memory()
		run(*mariaRuns)
		after := m.memory()
		t.Logf("%d runs add %d rows, %d KiB to the Performance Schema, and %d KiB elsewhere",
			*mariaRuns, after.rows-before.rows, (after.schemaBytes-before.schemaBytes)>>10, (after.otherBytes-before.otherBytes)>>10)
		return after.rows - before.rows, after.schemaBytes - before.schemaBytes
	}
	if rows, _ := growth(); rows < *mariaRuns {
		t.Errorf("by default, the server keeps only %d rows, so the warning is wrong", rows)
	}
	const advice = "performance_schema_accounts_size = 0 and performance_schema_users_size = 0"
	m.fencekv(m.name, 8, advice, "mysql", "status", "--exit-code")
	m.fencekv("root", 0, advice, "mysql", "protect", "reports", "--lock", m.name)
	m.must("CREATE TABLE others (id INT)")
	m.fencekv("root", 0, "", "mysql", "protect", "others", "--lock", "other", "--runner", m.name)
	m.job("other", 0, advice, "TRUNCATE others")

	restartMaria(t, server, advisedLimits...)
	m.fencekv(m.name, 0, "", "mysql", "status", "--exit-code")
	if rows, bytes := growth(); rows != 0 || bytes != 0 {
		t.Errorf("with the advice, the Performance Schema grows by %d rows and %d bytes", rows, bytes)
	}

	// The guard still sees who is inside a trigger, and need not wait.
	m.must("UPDATE fencekv.fences SET max_token = 0; UPDATE reports SET body = 'empty'")
	old, leave := m.hide(mariaTrigger, update)
	m.register(2)
	leave()
	_, _ = old.ExecContext(t.Context(), "COMMIT")
	m.expect("empty", "SELECT body FROM reports")
}

type mariaMemory struct{ rows, schemaBytes, otherBytes int }

func (m *maria) memory() (used mariaMemory) {
	number := func(query string) int {
		n, err := strconv.Atoi(m.read(query))
		check(m.t, err)
		return n
	}
	used.rows = number("SELECT COUNT(*) + (SELECT COUNT(*) FROM performance_schema.users) FROM performance_schema.accounts")
	used.otherBytes = number(either("SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'MEMORY_USED'",
		"SELECT SUM(current_number_of_bytes_used) FROM performance_schema.memory_summary_global_by_event_name WHERE event_name NOT LIKE 'memory/performance%'"))
	rows, err := m.root.Query("SHOW ENGINE PERFORMANCE_SCHEMA STATUS")
	check(m.t, err)
	defer rows.Close()
	for rows.Next() {
		var engine, name string
		var value int
		check(m.t, rows.Scan(&engine, &name, &value))
		if name == "performance_schema.memory" {
			used.schemaBytes = value
		}
	}
	if check(m.t, rows.Err()); used.schemaBytes == 0 {
		m.t.Fatal("the Performance Schema reports no memory")
	}
	return used
}
