//go:build linux

package system

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
	"github.com/fencekv/fencekv/test/kit/rawclient"
)

// urlTool is a tool that reads its configuration from a URL.
type urlTool struct {
	name, page string
	binary     *string               // empty to use the script in testdata/replay
	observe    func(*toolRun) string // returns text with the region that the real tool uses
}

var urlTools = []urlTool{
	{"prometheus", "prometheus", flag.String("prometheus", "prometheus", "path of Prometheus"), (*toolRun).targets},
	{"telegraf", "telegraf", flag.String("telegraf", "", "path of Telegraf"), (*toolRun).output},
	{"traefik", "traefik", flag.String("traefik", "", "path of Traefik"), (*toolRun).forwardedRegion},
	{"otelcol", "opentelemetry", flag.String("otelcol", "", "path of the OpenTelemetry Collector"), (*toolRun).forwardedRegion},
}

// If this fails, a tool that is set up as in examples/tools gets no configuration, or misses a change.
// Each page stores a configuration with the region north, and changes that to south.
func TestToolPages(t *testing.T) {
	needTools(t, "curl") // the replays use it
	for _, tool := range urlTools {
		sections := []string{"Start", "With access control and TLS"}
		if tool.name == "otelcol" {
			sections = append(sections, "With a secret")
		}
		for _, section := range sections {
			t.Run(tool.name+"/"+section, func(t *testing.T) {
				t.Parallel()
				r := newToolRun(t, tool, section != "Start")
				r.runAsAdmin(r.commands("Store the configuration")...)
				stored := time.Now()
				commands := r.commands(section)
				setup, start := commands[:len(commands)-1], commands[len(commands)-1]
				r.runAsAdmin(setup...)
				r.start(start)
				r.awaitRegion("north")

				// Last-Modified shows a write in the same second only after a minute. The real Telegraf
				// needs that minute anyway, because the change comes before its first poll.
				if tool.name == "telegraf" {
					harness.Await(t, "the next second", func() bool { return time.Now().Unix() > stored.Unix() })
				}
				r.runAsAdmin(r.commands("Change the configuration")...)
				if tool.name == "otelcol" && !strings.Contains(start, "--watch") {
					r.check(r.process.Signal(syscall.SIGHUP))
				}
				r.awaitRegion("south")
			})
		}
	}
}

// toolRun is one tool with its node, and a backend to which it can forward requests.
type toolRun struct {
	t       *testing.T
	dir     string
	page    string // with the addresses of this run
	env     string // shell commands that prepare for the page
	process local.Process
	tool    rawclient.Client // for the port on which the tool listens
	observe func(*toolRun) string
	region  atomic.Value // X-Region of the last request to the backend
}

func newToolRun(t *testing.T, tool urlTool, protected bool) *toolRun {
	r := &toolRun{t: t, dir: t.TempDir(), observe: tool.observe}
	if *tool.binary == "" {
		r.observe = (*toolRun).output
	}
	if *tool.binary == "prometheus" {
		needTools(t, "prometheus")
	}
	binary, err := exec.LookPath(cmp.Or(*tool.binary, "testdata/replay/"+tool.name))
	r.check(err)
	r.install(tool.name, binary)
	r.install("fencekv", os.Getenv(harness.BinaryVariable))
	r.env = fmt.Sprintf("cd '%s'\nPATH=$PWD:$PATH\n", r.dir)
	node := r.startNode(protected)

	backend := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		r.region.Store(request.Header.Get("X-Region"))
	}))
	t.Cleanup(backend.Close)
	free, err := local.FreeAddresses(1)
	r.check(err)
	r.tool = rawclient.New("http://"+free[0], harness.Patience)
	r.page = strings.NewReplacer(
		"127.0.0.1:8700", node.Flag("--http"),
		"127.0.0.1:8080", backend.Listener.Addr().String(), "127.0.0.1:9100", backend.Listener.Addr().String(),
		"127.0.0.1:9090", free[0], "127.0.0.1:8000", free[0], "127.0.0.1:4318", free[0],
		"refresh_interval: 15s", "refresh_interval: 2s",
	).Replace(readPage(t, examples+"tools/"+tool.page))
	return r
}

// startNode starts a cluster of one node. A protected one is set up as in docs/setup/access.md.
func (r *toolRun) startNode(protected bool) *local.Node {
	if !protected {
		node := harness.Start(r.t, 1).Nodes[0]
		r.env += "export FENCEKV_ADDR=" + node.URL + "\n"
		return node.Node
	}
	r.runAsAdmin("fencekv tls init tls --node n1=127.0.0.1")
	files := filepath.Join(r.dir, "tls", "nodes", "n1")
	cluster, err := local.New(local.Options{Dir: r.dir, Nodes: 1, Binary: os.Getenv(harness.BinaryVariable), Flags: []string{
		"--tls-cert", files + "/cert.pem", "--tls-key", files + "/key.pem",
		"--tls-ca", files + "/ca.pem", "--tls-client-ca", files + "/ca.pem",
	}})
	r.check(err)
	r.t.Cleanup(cluster.Kill)
	ctx, cancel := context.WithTimeout(r.t.Context(), harness.Patience)
	defer cancel()
	r.check(cluster.Start(ctx))
	r.env += "export FENCEKV_CACERT=tls/ca.pem FENCEKV_ADDR=" + cluster.Nodes[0].Endpoint() + "\n"
	r.runAsAdmin("fencekv access enable --data n1")
	return cluster.Nodes[0]
}

// commands saves the files in a section of the page, and returns its sh blocks.
func (r *toolRun) commands(section string) (commands []string) {
	for _, block := range page.Blocks(page.Section(r.page, section)) {
		if saveAs, language, text := block.SaveAs, block.Language, block.Text; saveAs != "" {
			r.check(os.WriteFile(filepath.Join(r.dir, saveAs), []byte(text), 0o600))
		} else if language == "sh" {
			commands = append(commands, text)
		}
	}
	if len(commands) == 0 {
		r.t.Fatalf("the page has no commands under %q", section)
	}
	return commands
}

func (r *toolRun) runAsAdmin(commands ...string) {
	r.t.Helper()
	const beAdmin = "[ ! -e n1/admin.secret ] || export FENCEKV_AUTH_TOKEN=$(cat n1/admin.secret)\n"
	script := r.env + beAdmin + strings.Join(commands, "\n")
	if output, err := exec.Command("bash", "-ec", script).CombinedOutput(); err != nil {
		r.t.Fatalf("%s\n%v\n%s", script, err, output)
	}
}

// start starts the tool, which doesn't get the secret of the administrator.
func (r *toolRun) start(command string) {
	r.process = local.Process{Binary: "bash", Args: []string{"-ec", r.env + "exec env " + command}, Log: filepath.Join(r.dir, "tool.log")}
	r.check(r.process.Start())
	r.t.Cleanup(func() {
		r.process.Kill()
		if r.t.Failed() {
			r.t.Logf("%sprinted:\n%s", command, r.output())
		}
	})
}

func (r *toolRun) awaitRegion(region string) {
	r.t.Helper()
	harness.Await(r.t, "the tool to use the region "+region, func() bool {
		if !r.process.Runs() {
			r.t.Fatal("the tool has ended")
		}
		return strings.Contains(r.observe(r), region)
	})
}

func (r *toolRun) output() string { return r.process.LogEnd() }

// targets returns the targets of Prometheus with their labels.
func (r *toolRun) targets() string {
	answer, _ := r.tool.Do(r.t.Context(), "GET", "/api/v1/targets?state=active", nil, nil) // fails until it listens
	return string(answer.Body)
}

// forwardedRegion sends a log record through the tool, and returns the last region that the backend got.
func (r *toolRun) forwardedRegion() string {
	const record = `{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"body":{"stringValue":"hello"}}]}]}]}`
	_, _ = r.tool.Do(r.t.Context(), "POST", "/v1/logs", harness.Header{"Content-Type": "application/json"}, record) // fails until it listens
	region, _ := r.region.Load().(string)
	return region
}

// install makes a program available to the page under a name.
func (r *toolRun) install(name, path string) {
	path, err := filepath.Abs(path)
	r.check(err)
	r.check(os.Symlink(path, filepath.Join(r.dir, name)))
}

func (r *toolRun) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}
