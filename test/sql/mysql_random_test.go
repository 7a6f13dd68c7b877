package sql_test

import (
	"bufio"
	"database/sql"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
)

var mariaHolders = flag.Int64("mysql-holders", 15, "how many holders must write in the test with random pauses")

// mariaRace has real wrappers that take the lock from each other, and are stopped or killed at random.
// Their programs never notice that the lock is lost.
type mariaRace struct {
	*maria
	locks      *client.Client
	holders    atomic.Int64 // that have checked the table
	lateWrites atomic.Int64 // that were refused
}

// If this fails, an older holder's row is committed after its successor has emptied the table.
func mariaRandomPauses(t *testing.T, m *maria) {
	// Writers spend most of their time in the trigger, and would keep the role's rights in their sessions.
	m.must(fmt.Sprintf(`ALTER TABLE reports MODIFY id INT AUTO_INCREMENT, ADD token BIGINT;
		CREATE USER %[1]s_owner; GRANT TRIGGER ON reports TO %[1]s_owner; GRANT ALL ON %[1]s.* TO %[2]s;
		CREATE DEFINER = %[1]s_owner TRIGGER audit AFTER INSERT ON reports FOR EACH ROW DO SLEEP(0.02)`, m.name, mysqlguard.Role(m.name)))
	r := &mariaRace{maria: m, locks: m.store.Client()}
	var wrappers sync.WaitGroup
	for seed := range uint64(3) {
		wrappers.Go(func() {
			random := rand.New(rand.NewPCG(seed, 0))
			for !r.over() {
				r.runWrapper(random)
			}
		})
	}
	wrappers.Wait()
	r.revoke()
	m.job(m.name, 0, "", "DO 0")
	m.expect("0", m.accounts())
	if t.Logf("%d holders, %d refused writes", r.holders.Load(), r.lateWrites.Load()); r.lateWrites.Load() == 0 {
		t.Error("no write was late")
	}
}

func (r *mariaRace) over() bool { return r.holders.Load() >= *mariaHolders || r.t.Failed() }

func (r *mariaRace) revoke() {
	_, _ = r.locks.Revoke(r.t.Context(), r.name) // it may be free
}

func (r *mariaRace) runWrapper(random *rand.Rand) {
	pause := func(most time.Duration) { <-time.After(time.Duration(random.Int64N(int64(most)))) }
	pause(time.Second)
	r.revoke()
	wrapper := r.command(r.name, "fencekv", "lock", r.name, "--mysql", "--ttl=1h", "--wait=0", "--on-lost=keep", "--",
		"sh", "-c", `echo $FENCEKV_FENCE_TOKEN $MYSQL_USER $MYSQL_PWD; read -r _`)
	end, _ := wrapper.StdinPipe()
	output, _ := wrapper.StdoutPipe()
	if err := wrapper.Start(); err != nil {
		r.t.Error(err)
		return
	}
	var program sync.WaitGroup
	seed := random.Uint64()
	program.Go(func() {
		defer end.Close()
		var token uint64
		var a mysqlguard.Account
		if _, err := fmt.Fscanln(bufio.NewReader(output), &token, &a.User, &a.Password); err == nil {
			r.runProgram(r.pool(a), token, seed)
		}
	})
	for range 2 {
		pause(100 * time.Millisecond)
		_ = wrapper.Process.Signal(syscall.SIGSTOP)
		pause(400 * time.Millisecond)
		_ = wrapper.Process.Signal(syscall.SIGCONT)
	}
	if random.IntN(4) == 0 {
		_ = wrapper.Process.Kill()
	}
	program.Wait()
	_ = wrapper.Wait()
}

// runProgram empties the table and fills it. As long as it can read, all rows must be its own.
func (r *mariaRace) runProgram(db *sql.DB, token, seed uint64) {
	defer db.Close()
	if _, err := db.Exec([]string{"TRUNCATE reports", "DELETE FROM reports"}[seed%2]); err != nil {
		return
	}
	r.holders.Add(1)
	insert := fmt.Sprintf("INSERT INTO reports (token) VALUES (%d)", token)
	var writers sync.WaitGroup
	defer writers.Wait()
	for i := range uint64(4) {
		writers.Go(func() {
			random := rand.New(rand.NewPCG(seed, i))
			conn, err := db.Conn(r.t.Context())
			if err != nil {
				return
			}
			defer conn.Close()
			for n := 0; !r.over() && (n < 12 || seed%5 > 0); n++ { // one program in five finishes its work
				statement := []string{insert, "BEGIN", insert, "COMMIT"}[n%4]
				if random.IntN(40) == 0 {
					<-time.After(500 * time.Millisecond)
				}
				if _, err := conn.ExecContext(r.t.Context(), statement); err != nil {
					r.lateWrites.Add(1)
					return
				}
				var other uint64
				if conn.QueryRowContext(r.t.Context(), fmt.Sprint("SELECT token FROM reports WHERE token <> ", token)).Scan(&other) == nil {
					r.t.Errorf("the holder of token %d sees a row of token %d", token, other)
					return
				}
			}
		})
	}
}
