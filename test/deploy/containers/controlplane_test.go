//go:build linux

package containers

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// isolate runs the test again in new namespaces, and reports whether this is that second run. There
// it can reach no other host, all ports are free, and no process outlives it. The flags are for that run.
func isolate(t *testing.T, flags ...string) bool {
	const marker = "FENCEKV_TEST_ISOLATED"
	if os.Getenv(marker) != "" {
		if os.Getpid() != 1 {
			t.Fatalf("%s is set, but the test has no namespaces of its own", marker)
		}
		machine.Run(t, "sh", "-ec", "ip link set lo up; ip link add pods up type bridge; ip address add "+subnet+"1/24 dev pods")
		return true
	}
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--pid", "--mount-proc", "--kill-child",
		os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=20m", fmt.Sprint("-test.v=", testing.Verbose()))
	cmd.Args = append(cmd.Args, flags...)
	cmd.Env = append(cmd.Environ(), marker+"=1")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	check(t, cmd.Run())
	return false
}

// controlPlane is a real etcd, API server and controller manager. Call isolate first.
type controlPlane struct {
	t          *testing.T
	dir, token string
	client     *http.Client
}

const (
	apiServer    = "https://127.0.0.1:6443"
	serviceRange = "198.19.88.0/24"
)

func startControlPlane(t *testing.T, kubernetes *counterparts.Counterpart) *controlPlane {
	c := startAPIServer(t, kubernetes, "")
	c.start(kubernetes.Program("kube-controller-manager"), `--kubeconfig=config --secure-port=0 --leader-elect=false
		--controllers=statefulset,garbagecollector,namespace,serviceaccount,pvc-protection,endpointslice`)
	harness.Await(t, "the controllers", func() bool {
		return c.call(http.MethodGet, "/api/v1/namespaces/default/serviceaccounts/default", nil, nil) == nil
	})
	return c
}

// startAPIServer starts no controllers. The flags override those of the API server.
func startAPIServer(t *testing.T, kubernetes *counterparts.Counterpart, flags string) *controlPlane {
	c := &controlPlane{t: t, dir: t.TempDir(), token: rand.Text()}
	machine.Run(t, os.Getenv(harness.BinaryVariable), "tls", "init", c.dir, "--node", "api=localhost", "--client", "accounts")
	check(t, os.WriteFile(filepath.Join(c.dir, "tokens"), []byte(c.token+",admin,admin,system:masters\n"), 0o600))
	check(t, os.WriteFile(c.config(), fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: test,
  clusters: [{name: test, cluster: {server: %q, certificate-authority: ca.pem}}],
  users: [{name: test, user: {token: %q}}], contexts: [{name: test, context: {cluster: test, user: test}}]}`, apiServer, c.token), 0o600))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(readFile(t, filepath.Join(c.dir, "ca.pem"))))
	c.client = &http.Client{Timeout: harness.Patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}

	c.start("etcd", "--data-dir=etcd --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379")
	c.start(kubernetes.Program("kube-apiserver"), `--etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1
		--advertise-address=`+subnet+`1 --endpoint-reconciler-type=none --service-cluster-ip-range=`+serviceRange+`
		--tls-cert-file=nodes/api/cert.pem --tls-private-key-file=nodes/api/key.pem
		--token-auth-file=tokens --authorization-mode=RBAC --service-account-issuer=https://kubernetes.default.svc.cluster.local
		--service-account-key-file=clients/accounts/cert.pem --service-account-signing-key-file=clients/accounts/key.pem `+flags)
	harness.Await(t, "the API server", func() bool { return c.call(http.MethodGet, "/readyz", nil, nil) == nil })
	var running struct{ GitVersion string }
	check(t, c.call(http.MethodGet, "/version", nil, &running))
	kubernetes.Met(t, running.GitVersion)
	return c
}

// config returns the file for KUBECONFIG.
func (c *controlPlane) config() string { return filepath.Join(c.dir, "config") }

func (c *controlPlane) start(program, args string) {
	var log bytes.Buffer
	cmd := exec.Command(program, strings.Fields(args)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, &log, &log
	check(c.t, cmd.Start())
	c.t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
		if c.t.Failed() {
			c.t.Logf("%s:\n%s", program, tail(log.String()))
		}
	})
}

// call sends a request to the API server. body and result may be nil.
func (c *controlPlane) call(method, path string, body, result any) error {
	var content io.Reader
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			return err
		}
		content = bytes.NewReader(text)
	}
	request, err := http.NewRequest(method, apiServer+path, content)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	request.Header.Set("Content-Type", "application/json")
	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s", method, path, text)
	}
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(text, result)
}

// tail returns the end of a log.
func tail(log string) string { return log[max(0, len(log)-2000):] }
