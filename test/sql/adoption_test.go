package sql_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
)

func nameOf(token uint64) string { return fmt.Sprint("fencekv:", token) }

// use returns the statement that shows the token for one transaction.
func (h holder) use() string { return fmt.Sprintf(`SELECT fencekv_use('%d');`, h.lease.Token()) }

// If this fails, a trial of the guard refuses a write, or doesn't tell who would be refused.
func TestWarn(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		checkHas(t, s.protect("postgres", "reports", "--warn"), "everybody")
		a := s.takeOver(daily)
		a.must(`BEGIN;` + update)
		b := s.takeOver(daily)
		a.must(update + `; COMMIT`)
		for name, want := range map[string]int{"cron": 1, a.ApplicationName(): 1, b.ApplicationName(): 0} {
			name += "," + s.name + "."
			s.session(t, name).must(update + ";" + update)
			if got := strings.Count(serverLog(t), `would refuse the role app (application "`+name); got != want {
				t.Errorf("the log has %d warnings for %s, want %d", got, name, want)
			}
		}
		s.owner.must(swap)
		s.fencekv(s.place, 8, "reports refuses nothing", "postgres", "status", "--exit-code")
		s.protect("app", "reports")
		s.owner.expect(noToken, update)
	})
}

// If this fails, a job can't share its table with an application, or a late holder passes for that.
func TestSharedTable(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.owner.must(`GRANT ALL ON reports TO other; CREATE TABLE others ();` + pgguard.Protect("others", "others"))
		s.fencekv(s.place, 1, `"web" does not exist`, "postgres", "protect", "reports", "--lock", daily, "--shared-with", "web")
		s.protect("postgres", "reports", "--shared-with", "other")
		web := s.as("other").session(t, "web")
		web.must(`BEGIN;` + update)
		unrelated, a, b := s.takeOver("others"), s.takeOver(daily), s.takeOver(daily)
		web.must(`COMMIT`)
		b.must(swap + `; GRANT ALL ON reports TO other`)
		for name, want := range map[string]string{
			"": accepted, a.ApplicationName(): stale, b.ApplicationName(): accepted, unrelated.ApplicationName(): accepted,
			unrelated.ApplicationName() + "," + a.ApplicationName(): stale,
		} {
			s.as("other").session(t, name).expect(want, update)
		}
		a.must(`SET application_name = 'job'`)
		a.expect(noToken, update)

		s.protect("app", "reports", "--shared-with", "public")
		s.owner.must(update)
		s.locked(s.place, 0, "reports is shared with your role app", "true")
		s.at(sharedPostgres.Address).session(t, a.ApplicationName()).expect(noToken, `SET application_name = 'job';`+update)
	})
}

// If this fails, a program with its own application_name can't show a token, or leaves it to others.
func TestOtherCarriers(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.protect("app", "reports")
		a, b := s.takeOver(daily), s.takeOver(daily)
		program := s.session(t, "dbt")
		program.must(b.use() + update)
		program.expect(noToken, update)
		program.expect(stale, a.use()+update)
		program.expect(noToken, `SELECT fencekv_use('')`)
		program.expect(noToken, `SET fencekv.token = '`+b.ApplicationName()+`';`+update) // a pooler would pass that on
		for name, want := range map[string]string{a.ApplicationName(): "stale_owner", fmt.Sprint(b.lease.Token()): "UPDATE 1"} {
			output, _ := s.command(s.at(sharedPostgres.Address), "PGOPTIONS=-c fencekv.token="+name, "psql", "-Xc", `DISCARD ALL`, "-c", update).CombinedOutput()
			checkHas(t, string(output), want)
		}
	})
}
