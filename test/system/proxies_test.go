//go:build linux

package system

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, programs that offer HTTP/2 without TLS can't use a node.
func TestClientsThatOfferAnUpgrade(t *testing.T) {
	t.Parallel()
	node := harness.Start(t, 1).Nodes[0]
	for program, args := range map[string][]string{
		"curl": {"-s", "--http2", "-XPUT", "-dv", "-o", os.DevNull, "-w", "%{http_code}"},
		"java": {"-XX:TieredStopAtLevel=1", "testdata/proxies/Put.java"},
	} {
		t.Run(program, func(t *testing.T) {
			if needPrograms(t, program); program == "java" {
				needPrograms(t, "javac")
			}
			if status := printedBy(t, program, append(args, node.URL+harness.KV(program))...); !strings.HasSuffix(status, "201") {
				t.Error(status)
			}
		})
	}
}

// shippedFiles has each program's configuration in deploy.
var shippedFiles = map[string]string{"nginx": "nginx/fencekv.conf", "haproxy": "haproxy/haproxy.cfg"}

// If this fails, our file keeps nginx from starting beside a site that sets options of the socket.
func TestShippedNginxBesideSite(t *testing.T) {
	t.Parallel()
	config, err := os.ReadFile("../../deploy/" + shippedFiles["nginx"])
	if err != nil {
		t.Fatal(err)
	}
	// Only the ports and the certificates are replaced. The usual port is that of the other site.
	free, err := local.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	plain := regexp.MustCompile(`(?m)^.*ssl_.*$| ssl\b`).ReplaceAllString(string(config), "")
	plain = strings.NewReplacer("listen 443", "listen LISTEN", "listen 8443", "listen "+free[0], "10.0.0.", "127.0.0.").Replace(plain)
	startBalancer(t, "nginx", "server { listen LISTEN reuseport backlog=1024; return 204; }\n"+plain)
}

// If this fails, somebody who copies a configuration from deploy can't use a part of the API through it, or
// loses the service with one node.
func TestShippedProxies(t *testing.T) {
	t.Parallel()
	for program, file := range shippedFiles {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			p := startShipped(t, program, "../../deploy/"+file)
			p.checkBodies()
			p.checkLargeToken()
			p.checkStreams()
			p.checkClientAddress()

			p.cluster.Nodes[0].Kill()
			harness.Await(t, "a leader", p.cluster.Nodes[1].Ready)
			harness.Await(t, "writes in a row", func() bool {
				for range 6 {
					if status, _ := p.try("PUT", "/v1/kv/after", "v"); status/100 != 2 {
						return false
					}
				}
				return true
			})
			p.cluster.Nodes[1].Kill()
			harness.Await(t, "the last node to have no leader", func() bool { return !p.cluster.Nodes[2].Ready() })
			harness.Await(t, "a stale read", func() bool {
				status, _ := p.try("GET", "/v1/kv/k?consistency=stale", "")
				return status == http.StatusOK
			})
		})
	}
}

// shipped is a configuration from deploy in front of three nodes with TLS.
type shipped struct {
	t       *testing.T
	cluster *harness.Production
	url     string
	web     *http.Transport
}

func startShipped(t *testing.T, program, file string) *shipped {
	needPrograms(t, program)
	cluster := harness.StartProduction(t, "--allow-hosts=kv.example,127.0.0.77", "--trusted-proxies=10.0.0.0/8")
	certify := "fencekv tls init tls --node proxy=127.0.0.77"
	edits := []string{
		"listen 8443", "listen LISTEN", "bind :443", "bind LISTEN",
		"/etc/fencekv/proxy", filepath.Join(cluster.Operator.Home, "tls/nodes/proxy"),
	}
	for i, n := range cluster.Nodes {
		certify += fmt.Sprintf(" --node %s=%s,kv.example", n.Name, n.Machine.HostName)
		edits = append(edits, fmt.Sprint("10.0.0.", i+1), n.Machine.Address)
	}
	cluster.Operator.Run(certify + "; cd tls/nodes/proxy; cat cert.pem key.pem >cert-and-key.pem")
	installCertificates(t, cluster)

	config, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	b := startBalancer(t, program, strings.NewReplacer(edits...).Replace(string(config)))
	trust, err := certs.Files{CA: cluster.CA()}.Load(nil)
	if err != nil {
		t.Fatal(err)
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 79)}}
	web := &http.Transport{TLSClientConfig: trust.ClientConfig(), DialContext: dialer.DialContext, ForceAttemptHTTP2: true}
	t.Cleanup(web.CloseIdleConnections)
	return &shipped{t, cluster, "https://" + b.address, web}
}

// open sends a request. headers are "Name: value" lines.
func (p *shipped) open(method, path, body string, headers ...string) *http.Response {
	p.t.Helper()
	r, err := http.NewRequestWithContext(p.t.Context(), method, p.url+path, strings.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+p.cluster.Secret("admin"))
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Set(name, value)
	}
	answer, err := p.web.RoundTrip(r)
	if err != nil {
		p.t.Fatalf("%s %s: %v", method, path, err)
	}
	return answer
}

func (p *shipped) try(method, path, body string, headers ...string) (status int, text string) {
	p.t.Helper()
	answer := p.open(method, path, body, headers...)
	defer answer.Body.Close()
	all, _ := io.ReadAll(answer.Body)
	return answer.StatusCode, string(all)
}

// want repeats a request while there is no leader, and returns an answer that must contain part.
func (p *shipped) want(part, method, path, body string, headers ...string) (text string) {
	p.t.Helper()
	var status int
	harness.Await(p.t, method+" "+path, func() bool {
		status, text = p.try(method, path, body, headers...)
		return status < http.StatusInternalServerError && !strings.Contains(text, `"status":50`)
	})
	if status/100 != 2 || !strings.Contains(text, part) {
		p.t.Fatalf("%s %s: %d %.300s, want %s", method, path, status, text, part)
	}
	return text
}

func (p *shipped) checkBodies() {
	p.want(`"requestId":"own"`, "PUT", "/v1/kv/k", "v", "Idempotency-Key: own", "Origin: "+p.url)
	p.want(`"requestId":"alias"`, "PUT", "/v1/kv/a%2Fb%20c", "v", "Request-Id: alias")
	p.want(`"key":"a/b c"`, "PUT", "/v1/kv/a/b%20c", "v")

	var noise bytes.Buffer
	for noise.Len() < 2<<20 {
		noise.WriteString(rand.Text())
	}
	state := `{"serial":1,"noise":"` + noise.String() + `"}`
	p.want("", "LOCK", "/v1/terraform/shop", `{"ID":"run","Who":"me"}`)
	p.want("", "POST", "/v1/terraform/shop?ID=run", state)
	p.want("", "UNLOCK", "/v1/terraform/shop", `{"ID":"run","Who":"me"}`)
	if p.want("", "GET", "/v1/terraform/shop", "") != state {
		p.t.Error("the Terraform state has changed")
	}
	p.want(`"dryRun":true`, "POST", "/v1/restore?dry-run", p.want("", "GET", "/v1/backup", ""))

	// More than the sockets can buffer. The spaces spare the store the work.
	line := `{"op":"put","key":"batch","value":"v"}` + strings.Repeat(" ", 400_000) + "\n"
	p.want(`"line":40,"status":200`, "POST", "/v1/batch", strings.Repeat(line, 40), "Content-Type: "+wire.TypeLines, "Request-Id: batch")
}

func (p *shipped) checkStreams() {
	t := p.t
	c := dialWith(t, client.Config{
		Endpoints: []string{p.url}, OnlyEndpoints: true, Timeout: harness.Patience,
		TLS: client.TLSFiles{CA: p.cluster.CA()}, AuthToken: p.cluster.Secret("admin"),
	})
	harness.Await(t, "a link", func() bool {
		a, err := c.Do(t.Context(), client.Call{Method: "GET", Path: wire.RouteStatus})
		return err == nil && a.Header.Get("Date") == "" // only answers over HTTP have one
	})
	watch := p.open("GET", "/v1/watch?prefix=news", "")
	defer watch.Body.Close()
	if _, err := c.Put(t.Context(), "news", []byte("today")); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(watch.Body); !strings.Contains(lines.Text(), "today"); {
		if !lines.Scan() {
			t.Fatalf("the watch has ended without the change: %s, %v", watch.Status, lines.Err())
		}
	}
	p.want("today", "GET", "/v1/kv/news?wait=10m", "", `If-None-Match: "1"`)
}

func (p *shipped) checkClientAddress() {
	p.want("", "POST", "/v1/require/audited", "", "X-Forwarded-For: 192.0.2.1")
	harness.Await(p.t, "the client's address in the audit log", func() bool {
		for _, n := range p.cluster.Nodes {
			if log, _ := os.ReadFile(n.Machine.Path("/var/log/fencekv/audit.log")); bytes.Contains(log, []byte(`"address":"127.0.0.79"`)) {
				return true
			}
		}
		return false
	})
}

// checkLargeToken wants the node's own verdict on the largest token that clients send.
func (p *shipped) checkLargeToken() {
	status, text := p.try("POST", "/v1/access/login", "", "Authorization: Bearer "+strings.Repeat("Zx", 32<<10))
	if !strings.Contains(text, "no JSON Web Token") {
		p.t.Errorf("a large token gets %d %s", status, text)
	}
}
