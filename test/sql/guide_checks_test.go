//go:build linux

package sql_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/page"
	"github.com/fencekv/fencekv/test/kit/servers"
)

var (
	runGuides = flag.Bool("guides", false, "run the guides' health checks with the machine's PostgreSQL")
	guideTime = flag.Duration("guides.time", 3*time.Minute, "how long the guides' health checks run, apart from the outage")
)

const guideCallers = 2 // requests at a time, for each program

// guideService is a web service around a health check from a guide.
//
// Its program gets FENCEKV_ADDR, the variables of libpq, PORT and CHECKED. It follows the layer app/,
// and has the check unless CHECKED is empty. For GET /?n=7, it responds with the result of SELECT 7.
type guideService struct {
	command      func() *exec.Cmd
	spareThreads int // by how many the threads of its runtime vary
	parentsPool  int // connections that a parent keeps, and that its children inherit but don't use
}

func needGuideChecks(t *testing.T) {
	if !*runGuides && counterparts.Chosen(t, "postgresql") == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
}

// guideExamples finds each example by its page in docs/develop, and by a text that no other one there has.
var guideExamples = map[string]struct{ page, text string }{
	"go":            {"client.md", "db.PingContext"},
	"java":          {"java.md", "withHealth"},
	"boot bean":     {"spring-boot.md", "HealthCheck"},
	"boot settings": {"spring-boot.md", "health-bean:"},
	"javascript":    {"javascript.md", "health: (signal)"},
	"fastapi":       {"python.md", "FastAPI("},
}

// If this fails, a change to a guide has broken a test that only the matrix runs.
func TestGuideExamples(t *testing.T) {
	for name := range guideExamples {
		t.Run(name, func(t *testing.T) { guideExample(t, name) })
	}
}

// guideExample returns one of guideExamples.
func guideExample(t *testing.T, name string) string {
	t.Helper()
	place := guideExamples[name]
	guide, err := os.ReadFile("../../docs/develop/" + place.page)
	check(t, err)
	var examples []string
	prose := string(guide)
	for _, block := range page.Blocks(prose) {
		examples = append(examples, block.Text)
		prose = strings.Replace(prose, block.Text, "", 1)
	}
	for _, indented := range regexp.MustCompile(`\n(\n+    .*)+`).FindAllString(prose, -1) {
		examples = append(examples, strings.TrimSpace(strings.ReplaceAll(indented, "\n    ", "\n"))+"\n")
	}
	examples = slices.DeleteFunc(examples, func(example string) bool { return !strings.Contains(example, place.text) })
	if len(examples) != 1 {
		t.Fatalf("%s has %d examples with %q, want one", place.page, len(examples), place.text)
	}
	return examples[0]
}

// compareWithUnchecked runs each service with and without its check, and restarts their database
// halfway. The check must notice the outage and its end, and must use up nothing.
func compareWithUnchecked(t *testing.T, services map[string]guideService) {
	database := startServer(t, servers.PostgreSQL)
	check(t, prepareServer(database))
	var running, beforeOutage, sick sync.WaitGroup
	restarted := make(chan struct{})
	for name, service := range services {
		beforeOutage.Add(1)
		sick.Add(1)
		running.Go(func() {
			reachOutage, reachSickness := sync.OnceFunc(beforeOutage.Done), sync.OnceFunc(sick.Done)
			defer reachSickness() // a service that fails must not hold up the others
			defer reachOutage()
			t.Run(name, func(t *testing.T) {
				checked, unchecked := startTwins(t, service, database.Address)
				serveAndCompare(t, service, checked, unchecked)
				reachOutage()
				beforeOutage.Wait()
				checked.await("a sickness", func() bool { return slices.ContainsFunc(checked.reports(), isSick) })
				reachSickness()
				<-restarted
				serveAndCompare(t, service, checked, unchecked)
			})
		})
	}
	beforeOutage.Wait()
	database.Stop()
	sick.Wait()
	if err := database.Start(); err != nil {
		t.Error(err)
	}
	close(restarted)
	running.Wait()
}

// guideStarts lets services start in turn. Together, they would starve each other's first checks.
var guideStarts sync.Mutex

func startTwins(t *testing.T, service guideService, databaseAddress string) (checked, unchecked *guideProgram) {
	guideStarts.Lock()
	defer guideStarts.Unlock()
	checked = startGuideProgram(t, service, databaseAddress, "1")
	unchecked = startGuideProgram(t, service, databaseAddress, "")
	checked.await("a first report", func() bool { return len(checked.reports()) > 0 })
	return checked, unchecked
}

func isSick(report wire.ConsumerReport) bool { return report.Sick }

func serveAndCompare(t *testing.T, service guideService, checked, unchecked *guideProgram) {
	both := []*guideProgram{checked, unchecked}
	for _, p := range both {
		p.awaitService()
	}
	checked.await("health", checked.isHealthy)
	for end := time.Now().Add(*guideTime / 2); time.Now().Before(end); time.Sleep(time.Second) {
		for _, p := range both {
			check(t, p.request())
		}
	}
	if !checked.isHealthy() {
		t.Errorf("the check fails: %+v", checked.reports())
	}

	got, without := checked.leastUsage(), unchecked.leastUsage()
	t.Logf("with a check %+v, without %+v", got, without)
	// A process may have a thread for its checks, and a pool may keep a connection for them.
	spareConnections := max(got.processes, guideCallers) + service.parentsPool
	for what, amount := range map[string]struct{ got, limit int }{
		"processes":             {got.processes, without.processes},
		"threads":               {got.threads, without.threads + got.processes + service.spareThreads},
		"descriptors":           {got.descriptors, without.descriptors + 2*spareConnections + got.processes*service.parentsPool},
		"connections":           {got.connections, without.connections + spareConnections},
		"open transactions":     {got.transactions, 0},
		"inherited connections": {got.inherited, service.parentsPool},
	} {
		if amount.got > amount.limit {
			t.Errorf("with a check, the service has %d %s. Want at most %d", amount.got, what, amount.limit)
		}
	}
}

// guideProgram is a running guideService, with a store and a database of its own.
type guideProgram struct {
	t        *testing.T
	group    int // of its processes
	url      string
	database place
	store    *client.Client
	requests atomic.Int64
}

func startGuideProgram(t *testing.T, service guideService, databaseAddress, checked string) *guideProgram {
	store := clienttest.New(t)
	p := &guideProgram{t: t, database: newDatabaseAt(t, databaseAddress), store: store.Client()}
	_, err := p.store.Put(t.Context(), "app/greeting", []byte("hello"))
	check(t, err)
	addresses, err := local.FreeAddresses(1)
	check(t, err)
	_, port, err := net.SplitHostPort(addresses[0])
	check(t, err)
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	check(t, err)
	defer log.Close()

	cmd := service.command()
	cmd.Env = slices.Concat(cmd.Environ(), p.database.variables(), []string{"FENCEKV_ADDR=" + store.URL, "PORT=" + port, "CHECKED=" + checked})
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, local.ChildAttributes()
	check(t, cmd.Start())
	p.group, p.url = cmd.Process.Pid, "http://"+addresses[0]
	t.Cleanup(func() {
		_ = syscall.Kill(-p.group, syscall.SIGKILL) // fails if all have ended
		_ = cmd.Wait()
		if output, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("the output with CHECKED=%s ends with:\n%s", checked, output[max(len(output)-3000, 0):])
		}
	})
	return p
}

// await polls slowly, because many programs share the machine with it.
func (p *guideProgram) await(what string, met func() bool) {
	p.t.Helper()
	for end := time.Now().Add(2 * patience); !met(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(end) {
			p.t.Fatalf("waited in vain for %s. The reports are %+v", what, p.reports())
		}
	}
}

// awaitService returns when the program listens, and its pools have dropped their dead connections.
func (p *guideProgram) awaitService() {
	p.t.Helper()
	p.await("responses", func() bool {
		for range 20 {
			if p.request() != nil {
				return false
			}
		}
		return true
	})
}

// request sends some requests at once, and returns one of their errors.
func (p *guideProgram) request() (err error) {
	results := make(chan error, guideCallers)
	for range guideCallers {
		go func() { results <- p.selectNumber(fmt.Sprint(p.requests.Add(1))) }()
	}
	for range guideCallers {
		if result := <-results; result != nil {
			err = result
		}
	}
	return err
}

func (p *guideProgram) selectNumber(n string) error {
	web := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := web.Get(p.url + "/?n=" + n)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %.200s", response.Status, body)
	}
	if got := strings.TrimSpace(string(body)); got != n {
		p.t.Errorf("the request for %s got %q", n, got)
	}
	return nil
}

func (p *guideProgram) reports() (reports []wire.ConsumerReport) {
	tree, err := p.store.Tree(p.t.Context(), "rollouts/app/@consumers/")
	check(p.t, err)
	for _, key := range tree.Keys {
		var report wire.ConsumerReport
		check(p.t, json.Unmarshal(key.Value, &report))
		reports = append(reports, report)
	}
	return reports
}

// isHealthy reports whether all processes are healthy, and one of them really runs the check.
func (p *guideProgram) isHealthy() bool {
	var passes bool
	for _, report := range p.reports() {
		if report.State != wire.ConsumerHealthy {
			return false
		}
		if report.HasCheck && !report.OnlyForks {
			passes = true
		}
	}
	return passes
}
