//go:build linux

package network

import (
	"flag"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/test/kit/proxy/balancer"
)

var withProxies = flag.Bool("proxies", false, "also run the table through nginx and HAProxy")

// headerProtocol tells a node what the client speaks with a real proxy.
const headerProtocol = "Client-Protocol"

// edit replaces the matches of a regular expression.
type edit struct{ pattern, replacement string }

// shippedProxies has the files in deploy, and how a site changes them.
var shippedProxies = map[string]struct {
	file                            string
	clientsAtOnce                   int
	always, withoutHTTP2, plaintext []edit
}{
	"nginx": {
		file: "nginx/fencekv.conf", clientsAtOnce: 3,
		always:       []edit{{"listen 8443", "listen LISTEN"}, {"proxy_http_version", "proxy_set_header " + headerProtocol + " $$server_protocol; $0"}},
		withoutHTTP2: []edit{{" http2;", ";"}},
		plaintext:    []edit{{"LISTEN .*", "LISTEN;"}, {".*ssl_.*", ""}, {"https:", "http:"}},
	},
	"haproxy": {
		file: "haproxy/haproxy.cfg", clientsAtOnce: 1, // its health checks cost six handshakes a second for each case
		always:       []edit{{"bind :443", "http-request set-header " + headerProtocol + " %HV\nbind LISTEN"}, {"\nglobal", "$0\nmaxconn 200"}},
		withoutHTTP2: []edit{{"alpn h2,", "alpn "}},
		plaintext:    []edit{{" ssl .*", ""}},
	},
}

// If this fails, a program behind a configuration from deploy loses its lock, although its cluster is healthy.
func TestThroughShippedProxies(t *testing.T) {
	if !*withProxies {
		t.Skip("make suite NAME=proxies runs this")
	}
	w := newWorld(t)
	for program, shipped := range shippedProxies {
		cases := slices.DeleteFunc(allCases(), func(c testCase) bool { return !c.front.hasProxy() || c.fault.onlyUnlucky })
		for i := range cases {
			cases[i].program = program
		}
		t.Run(program, func(t *testing.T) {
			for kinds := range slices.Chunk(clientKinds, shipped.clientsAtOnce) {
				w.run(t, kinds, cases)
			}
		})
	}
}

// startShipped starts the nodes and a real proxy. The entrance passes bytes on to that, and so plays the NAT.
func (s *site) startShipped(program string) {
	dir := s.t.TempDir()
	certificate := s.issueCertificate()
	for i, port := range s.nodes {
		s.serve(port, s.entrance(s.node(i)), certificate)
	}
	if certificate != nil {
		cert, key := s.read(s.tlsFiles.Cert), s.read(s.tlsFiles.Key)
		for name, text := range map[string]string{"ca": s.read(s.caFile), "cert": cert, "key": key, "cert-and-key": cert + key} {
			must(s.t, os.WriteFile(filepath.Join(dir, name+".pem"), []byte(text), 0o600))
		}
	}
	address := s.nextHost.String()
	s.nextHost = netip.AddrPortFrom(s.nextHost.Addr().Next(), s.nextHost.Port())
	process := balancer.Start(s.t, program, s.configOf(program), address, dir)
	go func() {
		defer process.Signal(syscall.SIGKILL)
		for {
			conn, err := s.entrances[0].Accept()
			if err != nil {
				return
			}
			go relay(conn, address)
		}
	}()
}

func (s *site) configOf(program string) string {
	shipped := shippedProxies[program]
	edits := append([]edit{{`kv\.example`, s.name}, {"/etc/fencekv/proxy/", "DIR/"}}, shipped.always...)
	for i, node := range s.nodes {
		edits = append(edits, edit{fmt.Sprintf(`10\.0\.0\.%d:8700`, i+1), node.Addr().String()})
	}
	if s.protocol == http1 {
		edits = append(edits, shipped.withoutHTTP2...)
	}
	if s.scheme == "http" {
		edits = append(edits, shipped.plaintext...)
	}
	config := s.read("../../../../deploy/" + shipped.file)
	for _, e := range edits {
		pattern := regexp.MustCompile(e.pattern)
		if !pattern.MatchString(config) {
			s.t.Fatalf("%s has no %q", shipped.file, e.pattern)
		}
		config = pattern.ReplaceAllString(config, e.replacement)
	}
	return config
}

func (s *site) read(file string) string {
	text, err := os.ReadFile(file)
	must(s.t, err)
	return string(text)
}

// relay connects a client to address until either side ends.
func relay(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	}()
	_, _ = io.Copy(client, server)
}
