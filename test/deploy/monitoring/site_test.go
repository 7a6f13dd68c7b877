//go:build linux

package monitoring

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// site is three nodes with TLS and access control, and a Prometheus that is set up as the docs say.
type site struct {
	dir        string
	env        []string // for the command line
	prometheus string   // base URL
}

func startSite(t *testing.T) *site {
	s := &site{dir: t.TempDir()}
	s.run(t, "tls", "init", "tls", "--node", "all=127.0.0.1")
	s.run(t, "access", "new-secret", "admin.secret")
	c, err := local.New(local.Options{Dir: s.dir, Nodes: 3, Binary: os.Getenv(harness.BinaryVariable), Flags: []string{
		"--tls-cert", s.path("tls/nodes/all/cert.pem"), "--tls-key", s.path("tls/nodes/all/key.pem"), "--tls-ca", s.path("tls/ca.pem"),
		"--admin-secret-file", s.path("admin.secret"), "--backup-dir", t.TempDir(), "--backup-interval", "1s", "--audit-log", "-",
	}})
	must(t, err)
	t.Cleanup(c.Kill)
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	must(t, c.Start(ctx))
	endpoints := strings.Join(c.Endpoints(), ",")
	admin, err := os.ReadFile(s.path("admin.secret"))
	must(t, err)
	s.env = []string{"FENCEKV_ADDR=" + endpoints, "FENCEKV_CACERT=tls/ca.pem", "FENCEKV_AUTH_TOKEN=" + strings.TrimSpace(string(admin))}
	s.run(t, "access", "grant", "prometheus", "", "metrics")
	s.run(t, "access", "secret", "prometheus", "fencekv.secret")
	issuer := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(issuer.Close)
	s.run(t, "access", "issuer", "set", "ci", issuer.URL, "--audience", "fencekv")
	s.startPrometheus(t, strings.ReplaceAll(endpoints, "https://", ""))
	return s
}

func (s *site) startPrometheus(t *testing.T, targets string) {
	edit := strings.NewReplacer("10.0.0.1:8700, 10.0.0.2:8700, 10.0.0.3:8700", targets, "15s", "1s")
	config := s.path("prometheus.yaml")
	must(t, os.WriteFile(config, []byte(edit.Replace(readFile(t, "deploy/prometheus/prometheus.yaml"))), 0o600))
	must(t, os.Symlink(machine.Path(t, rulesFile), s.path("alerts.yaml")))
	must(t, os.Symlink("tls/ca.pem", s.path("fencekv-ca.pem")))
	machine.Run(t, "promtool", "check", "config", config)

	address, err := local.FreeAddresses(1)
	must(t, err)
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file", config,
		"--storage.tsdb.path", s.path("tsdb"), "--web.listen-address", address[0], "--log.level", "error")
	cmd.SysProcAttr, cmd.Stderr = local.ChildAttributes(), t.Output()
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	s.prometheus = "http://" + address[0]
}

// work uses the cluster as well-behaved clients do. That includes a harmless refusal.
func (s *site) work(t *testing.T) {
	s.run(t, "policy", "set", "app/", "--max-bytes", "1MB", "--max-keys", "1000")
	s.run(t, "put", "rollouts/web/@consumers/1", `{"prefixes":["web/"],"state":"healthy"}`, "--ttl", "1h")
	s.run(t, "lock", "app/", "--", "true")
	s.run(t, "lock", "cron/report/", "--once-per", "1d", "--", "true")
	s.run(t, "put", "app/key", "value")
	s.run(t, "get", "app/key")
	if _, err := machine.Output(s.command("delete", "missing")); err == nil {
		t.Fatal("a missing key was deleted")
	}
}

// scrape returns all series, as soon as Prometheus has read each node again and the nodes agree.
func (s *site) scrape(t *testing.T) (all []sample) {
	expr := fmt.Sprintf(`{job="fencekv"}
		and on () count(timestamp(fencekv_has_leader) > %f and fencekv_has_leader == 1) == 3
		and on () min(fencekv_backup_bytes) > 0
		and on () min(fencekv_raft_applied_index) == max(fencekv_raft_applied_index)`, float64(time.Now().UnixMilli())/1000)
	harness.Await(t, "a scrape of three healthy nodes", func() bool {
		all, _ = s.query(expr) // Prometheus may still be starting
		return len(all) > 0
	})
	return all
}

type sample struct {
	Metric map[string]string
	Value  [2]any // the time as a number, and the value as a string
}

func (s *site) query(expr string) ([]sample, error) {
	answer, err := http.PostForm(s.prometheus+"/api/v1/query", url.Values{"query": {expr}})
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	var body struct {
		Error string
		Data  struct{ Result []sample }
	}
	if err := json.NewDecoder(answer.Body).Decode(&body); err != nil {
		return nil, err
	}
	if body.Error != "" {
		return nil, fmt.Errorf("%s: %s", expr, body.Error)
	}
	return body.Data.Result, nil
}

func (s *site) run(t *testing.T, args ...string) {
	t.Helper()
	_, err := machine.Output(s.command(args...))
	must(t, err)
}

func (s *site) command(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Getenv(harness.BinaryVariable), args...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), s.env...)
	return cmd
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }
