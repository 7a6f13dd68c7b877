package sql_test

import (
	"database/sql"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/jvm"
)

const bootExample = "examples/spring-boot"

// bootBuild builds the client, the starter and the example, and returns their folder.
var bootBuild = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(sharedDir, "maven")
	return dir, jvm.BuildStarter("../..", dir, bootExample)
})

// bootStage is a cluster with TLS and access control, and a folder in which its administrator works.
type bootStage struct {
	t       *testing.T
	boot    *counterparts.Counterpart
	built   string
	classes jvm.ClassPath // Boot and the starter
	cluster *harness.Cluster
	dir     string
	env     []string
	db      *sql.DB

	runsWith *regexp.Regexp // the jars that cases get, or nil for all
	released string         // the source of the release whose example runs, or empty for today's
}

func newBootStage(t *testing.T, nodes int) *bootStage {
	boot := counterparts.Chosen(t, "spring-boot")
	if boot == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	built, err := bootBuild()
	check(t, err)
	bin, err := binaryOnce()
	check(t, err)
	t.Setenv(harness.BinaryVariable, bin+"/fencekv")

	s := &bootStage{t: t, boot: boot, built: built, dir: t.TempDir(), env: []string{"PATH=" + bin + ":" + os.Getenv("PATH")}}
	s.classes = append(jvm.Starter(built), boot.Jars...)
	s.shell("fencekv tls init tls --node n1=127.0.0.1 --client web --client next")
	files, ca := s.dir+"/tls/nodes/n1/", s.dir+"/tls/ca.pem"
	s.cluster = harness.StartProtected(t, nodes, harness.Steady,
		"--tls-cert", files+"cert.pem", "--tls-key", files+"key.pem", "--tls-ca", ca, "--tls-client-ca", ca)
	var urls []string
	for _, node := range s.cluster.Nodes {
		urls = append(urls, node.Endpoint())
	}
	s.env = append(s.env, "FENCEKV_ADDR="+strings.Join(urls, ","), "FENCEKV_CACERT="+ca, "FENCEKV_AUTH_TOKEN="+s.cluster.Nodes[0].Secret)
	return s
}

// addPostgres makes an empty database, and returns its URL without an account.
func (s *bootStage) addPostgres() string {
	p := newDatabase(s.t)
	s.db = openSQL(s.t, "pgx", p.url())
	s.env = append(s.env, p.variables()...)
	return "jdbc:postgresql://" + p.address + "/" + p.name
}

// addMySQL is like addPostgres. The account shop may only read.
func (s *bootStage) addMySQL() string {
	address := startMaria(s.t).Address
	s.db = openSQL(s.t, "mysql", "root@tcp("+address+")/?multiStatements=true")
	s.must("CREATE DATABASE shop; CREATE USER shop; GRANT SELECT ON shop.* TO shop")
	s.db = openSQL(s.t, "mysql", "root@tcp("+address+")/shop?multiStatements=true")
	host, port, _ := net.SplitHostPort(address)
	s.env = append(s.env, "MYSQL_HOST="+host, "MYSQL_TCP_PORT="+port, "MYSQL_USER=root")
	return "jdbc:mysql://" + address + "/shop"
}

func (s *bootStage) must(statements string) {
	s.t.Helper()
	_, err := s.db.Exec(statements)
	check(s.t, err)
}

func (s *bootStage) command(script string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), "bash", append([]string{"-ec", script, "bash"}, args...)...)
	cmd.Dir, cmd.Env = s.dir, slices.Concat(os.Environ(), s.env)
	return cmd
}

func (s *bootStage) shell(script string, args ...string) string {
	s.t.Helper()
	output, err := s.command(script, args...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return string(output)
}

func bootFile(t *testing.T, name string) string {
	text, err := os.ReadFile(name)
	check(t, err)
	return string(text)
}

func bootGuide(t *testing.T) string { return bootFile(t, "../../docs/develop/spring-boot.md") }
