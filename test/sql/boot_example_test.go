package sql_test

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

const shopJar = bootExample + "/target/shop.jar"

// If this fails, the guide shows code that no test runs, or the example is no ordinary application.
func TestBootGuideQuotesExample(t *testing.T) {
	files := map[string]string{"xml": "pom.xml", "yaml": "src/main/resources/application.yaml", "java": "src/main/java/example/InvoiceJob.java"}
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	for language, file := range files {
		checkHas(t, words(bootFile(t, "../../"+bootExample+"/"+file)), words(page.Code(bootGuide(t), language)[0]))
	}
	sources, err := filepath.Glob("../../" + bootExample + "/src/main/java/example/*.java")
	check(t, err)
	for _, source := range sources {
		if strings.Contains(bootFile(t, source), "io.fencekv") {
			t.Errorf("%s uses fencekv", source)
		}
	}
}

// If this fails, a reader of the guide gets two invoices with one number, or can't start during an outage.
func TestBootExample(t *testing.T) { tryShop(t, bootFile(t, "../../"+bootExample+"/README.md"), "") }

// If this fails, an application's tests need a cluster. Maven has run them during the build.
func TestBootExampleTests(t *testing.T) {
	report := bootFile(t, newBootStage(t, 1).built+"/"+bootExample+"/target/surefire-reports/example.ShopTest.txt")
	checkHas(t, report, "Tests run: 2, Failures: 0, Errors: 0, Skipped: 0")
}

// tryShop follows a guide. Its example is in the source of a release, or today's if released is empty.
func tryShop(t *testing.T, guide, released string) {
	steps := page.Code(page.Section(guide, "Try it"), "sh")
	setUp, start, protectPostgres, protectMySQL := steps[0], steps[1], steps[2], steps[3]
	t.Run("postgres", func(t *testing.T) {
		s := newBootStage(t, 3)
		s.released = released
		s.shell("JDBC_URL=$1\n"+setUp, s.addPostgres()+"?user=app")
		s.runShops(start, protectPostgres)
	})
	t.Run("mysql", func(t *testing.T) {
		s := newBootStage(t, 3)
		s.released = released
		s.shell("JDBC_URL=$1\n"+setUp, s.addMySQL()+"?user=shop")
		s.must("GRANT ALL ON shop.* TO shop")
		s.runShops(start, protectMySQL)
	})
}

func (s *bootStage) runShops(start, protect string) {
	const preparing, failed = "preparing invoice", "Unexpected error occurred in scheduled task"
	t := s.t
	frozen := s.startShop(start)
	other := s.startShop(start, "--spring.threads.virtual.enabled=true", "--spring.main.keep-alive=true")
	other.awaitLog("remove it from fencekv.fenced-locks")
	s.shell(protect)

	harness.Await(t, "a job", func() bool {
		frozen, other = other, frozen
		return strings.Contains(frozen.log(), preparing)
	})
	check(t, frozen.Process.Signal(syscall.SIGSTOP))
	other.awaitInvoice()
	failures := strings.Count(frozen.log(), failed)
	check(t, frozen.Process.Signal(syscall.SIGCONT))
	harness.Await(t, "the end of the late job", func() bool {
		return strings.Count(frozen.log(), failed) > failures || frozen.hasInvoice()
	})
	s.checkInvoiceNumbers()
	if strings.Contains(protect, "--shared-with") {
		other.checkPayment()
	}

	check(t, other.Process.Signal(syscall.SIGTERM))
	frozen.awaitInvoice()
	refused := s.shell("! echo 'billing: {amount: 0}' | fencekv apply - cfg/shop/ --rollout")
	checkHas(t, refused, "rolled back: 1 of 1 consumer healthy")

	check(t, frozen.Process.Kill())
	for _, node := range s.cluster.Nodes {
		node.Kill()
	}
	cached := s.startShop(start)
	checkHas(t, cached.log(), "comes from the cache")
	for _, node := range s.cluster.Nodes {
		node.Start()
	}
	cached.awaitInvoice()
	s.checkInvoiceNumbers()
}

func (s *bootStage) checkInvoiceNumbers() {
	s.t.Helper()
	var repeated int
	check(s.t, s.db.QueryRow("SELECT COUNT(*) - COUNT(DISTINCT number) FROM invoices").Scan(&repeated))
	if repeated != 0 {
		s.t.Fatalf("%d invoices repeat a number", repeated)
	}
}

// bootShop is an instance of the example.
type bootShop struct {
	*exec.Cmd
	s       *bootStage
	logFile string
}

// startShop runs the guide's command. Maven's jar has today's example and Boot 4, so other pairs are
// compiled again.
func (s *bootStage) startShop(line string, args ...string) bootShop {
	java := s.classes.Command("-jar", s.built+"/"+shopJar)
	if s.boot.Series != "4" || s.released != "" {
		source := cmp.Or(s.released, s.built) + "/" + bootExample
		java = append(s.classes.Compile(s.t, source+"/src/main/java"), source+"/src/main/resources").Command("example.Shop")
		if !strings.Contains(bootFile(s.t, source+"/pom.xml"), "spring-boot-starter-web") {
			args = append(args, "--spring.main.web-application-type=none")
		}
	}
	log, err := os.CreateTemp(s.dir, "log")
	check(s.t, err)
	defer log.Close()
	line = strings.Replace(line, "java -jar "+shopJar, `exec "$@"`, 1)
	shop := bootShop{s.command(line, slices.Concat(java.Args, args, []string{"--logging.exception-conversion-word=%ex{1}"})...), s, log.Name()}
	shop.Stdout, shop.Stderr = log, log
	check(s.t, shop.Start())
	s.t.Cleanup(func() {
		err := shop.Wait()
		if text := shop.log(); s.t.Failed() {
			s.t.Logf("java: %v, after\n%s", err, text[max(0, len(text)-5000):])
		}
	})
	shop.awaitLog("Starting Shop")
	shop.awaitLog("Started Shop")
	_, reported, _ := strings.Cut(shop.log(), ":: Spring Boot ::")
	s.boot.Met(s.t, reported)
	return shop
}

func (b bootShop) log() string { return bootFile(b.s.t, b.logFile) }

func (b bootShop) awaitLog(part string) {
	b.s.t.Helper()
	harness.Await(b.s.t, part, func() bool { return strings.Contains(b.log(), part) })
}

func (b bootShop) hasInvoice() (found bool) {
	check(b.s.t, b.s.db.QueryRow(fmt.Sprint("SELECT COUNT(*) > 0 FROM invoices WHERE amount = 12 AND pid = ", b.Process.Pid)).Scan(&found))
	return found
}

// checkPayment lets a request change the job's table.
func (b bootShop) checkPayment() {
	t := b.s.t
	port := regexp.MustCompile(`Tomcat started on port (\d+)`).FindStringSubmatch(b.log())[1]
	response, err := http.Post("http://127.0.0.1:"+port+"/invoices/1/payment", "", nil)
	check(t, err)
	defer response.Body.Close()
	var paid int
	check(t, b.s.db.QueryRow("SELECT COUNT(*) FROM invoices WHERE paid").Scan(&paid))
	if paid != 1 {
		t.Errorf("%d invoices are paid after a request that got %s", paid, response.Status)
	}
}

func (b bootShop) awaitInvoice() {
	b.s.t.Helper()
	harness.Await(b.s.t, "an invoice", b.hasInvoice)
}
