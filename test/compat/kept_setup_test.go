//go:build unix

package compat

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/issuer"
	"github.com/fencekv/fencekv/test/kit/provider"
)

// writeContexts also writes the files that go with access control: secrets, and the grants.
func writeContexts(d *desk) {
	d.write("admin.secret", wire.NewSecret().Text+"\n")
	d.start("--admin-secret-file", d.path("admin.secret"))
	asAdmin := func(args ...string) string { return d.fencekv(append(args, "--auth-token-file", "admin.secret")...) }
	asAdmin("put", "app/greeting", "hello")
	asAdmin("access", "grant", "bill", "app/", "read,write")
	asAdmin("access", "secret", "bill", "bill.secret", "--ttl", "0")
	d.write("access.json", asAdmin("access", "ls", "-o", "json"))

	d.env = []string{"FENCEKV_CONTEXT_FILE=" + d.path("contexts.yaml")}
	d.fencekv("tls", "init", "tls", "--node", "n1=127.0.0.1", "--client", "web")
	d.fencekv("context", "set", "prod", "--addr", noCluster, "--auth-token-file", "bill.secret", "--production")
	d.fencekv("context", "set", "secure", "--addr", "https://127.0.0.1:0", "--cacert", "tls/ca.pem",
		"--cert", "tls/clients/web/cert.pem", "--key", "tls/clients/web/key.pem")
	d.fencekv("context", "use", "prod")
	d.write("contexts.json", d.fencekv("context", "ls", "-o", "json"))
}

func useContexts(d *desk) {
	d.start()
	d.relocate("contexts.yaml", "contexts.json")
	d.env = []string{"FENCEKV_CONTEXT_FILE=" + d.path("contexts.yaml")}
	d.sameFields(d.fencekv("context", "ls", "-o", "json"), "contexts.json")
	d.fencekv("context", "set", "prod", "--addr", d.node.Endpoint())
	d.refused("--yes", d.binary, "put", "app/greeting", "in production")

	admin := []string{"--addr", d.node.Endpoint(), "--auth-token-file", "admin.secret", "--yes"}
	d.fencekv(append(admin, "access", "grant", "bill", "other/", "read")...)
	d.fencekv(append(admin, "access", "apply", "access.json")...)
	d.refused("forbidden", d.binary, "get", "other/key")
	d.same("the greeting", strings.TrimSpace(d.fencekv("get", "app/greeting")), "hello")
}

// writeLogins writes a context for each source of tokens, and a file of grants with an issuer.
func writeLogins(d *desk) {
	d.write("admin.secret", wire.NewSecret().Text+"\n")
	d.start("--admin-secret-file", d.path("admin.secret"))
	asAdmin := func(args ...string) string { return d.fencekv(append(args, "--auth-token-file", "admin.secret")...) }
	const url = "https://127.0.0.1:0"
	i := issuer.Start(d.t)
	d.write("keys", i.Keys())
	d.write("token", i.Token("job", time.Now().AddDate(150, 0, 0), map[string]any{"iss": url}))
	asAdmin("put", "app/greeting", "hello")
	asAdmin("access", "grant", "deploy", "app/", "read,rollout")
	asAdmin("access", "issuer", "set", "ci", url, "--audience", issuer.Audience, "--keys", "keys", "--max-ttl", "6h")
	asAdmin("access", "issuer", "map", "ci", "job", "deploy")
	d.write("access.json", asAdmin("access", "ls", "-o", "json"))
	asAdmin("access", "issuer", "rm", "ci")

	d.env = []string{"FENCEKV_CONTEXT_FILE=" + d.path("contexts.yaml")}
	for source, value := range map[string]string{"token-file": "token", "token-command": "cat token", "github": issuer.Audience} {
		d.fencekv("context", "set", source, "--addr", noCluster, "--login-"+source, value)
	}
	d.write("contexts.json", d.fencekv("context", "ls", "-o", "json"))
}

func useLogins(d *desk) {
	d.start()
	d.fencekv("access", "apply", "access.json", "--auth-token-file", "admin.secret")
	d.fencekv("access", "login", "--login-token-file", "token", "--ttl", "5h")
	d.relocate("contexts.yaml", "contexts.json")
	d.env = []string{"FENCEKV_CONTEXT_FILE=" + d.path("contexts.yaml")}
	d.sameFields(d.fencekv("context", "ls", "-o", "json"), "contexts.json")
	for _, source := range []string{"token-file", "token-command"} {
		d.fencekv("context", "set", source, "--addr", d.node.Endpoint())
		d.same("the greeting with "+source, strings.TrimSpace(d.fencekv("get", "app/greeting", "--context", source)), "hello")
	}
}

const (
	absentProvider = "https://127.0.0.1:0"
	providerSecret = "hunter#2"
	consoleAddress = "https://kv.test/ui/"
)

// writePeople writes the files for sign-on: grants with roles for groups, and the secret for the provider.
func writePeople(d *desk) {
	d.write("admin.secret", wire.NewSecret().Text+"\n")
	d.write("client-secrets", "# corp\n"+absentProvider+" "+provider.ClientID+" "+providerSecret+"\n")
	d.start("--admin-secret-file", d.path("admin.secret"), "--client-secrets-file", d.path("client-secrets"))
	asAdmin := func(args ...string) string { return d.fencekv(append(args, "--auth-token-file", "admin.secret")...) }
	asAdmin("put", "app/greeting", "hello")
	d.write("access.yaml", fmt.Sprintf(`principals:
  - name: reviewer
    grants: [{prefix: "", rights: [audit]}, {prefix: app/, rights: [read]}]
issuers:
  - name: corp
    url: %s
    audience: %s
    signOn: {returnUrls: [%q], groupsClaim: teams}
    groups: [{group: On Call, principal: reviewer}]
`, absentProvider, provider.ClientID, consoleAddress))
	asAdmin("access", "apply", "access.yaml")
	d.write("access.json", asAdmin("access", "ls", "-o", "json"))
}

// usePeople moves the issuer to a provider that runs, with each file of grants, and signs in there.
func usePeople(d *desk) {
	p := provider.Start(d.t, providerSecret)
	p.SetUser("kim", provider.Claims{"teams": "On Call"})
	for _, file := range []string{"client-secrets", "access.yaml", "access.json"} {
		d.write(file, strings.ReplaceAll(d.read(file), absentProvider, p.URL))
	}
	d.start("--client-secrets-file", d.path("client-secrets"))
	for _, file := range []string{"access.yaml", "access.json"} {
		d.fencekv("access", "apply", file, "--auth-token-file", "admin.secret")
		begin := wire.SignOnBegin{Issuer: "corp", ReturnURL: consoleAddress}
		begun := harness.Decode[wire.SignOnBegun](d.t, d.node.Send(d.t, "POST", wire.RouteSignOnBegin, nil, begin))
		finish := wire.SignOnFinish{SignOnBegin: begin, Verifier: begun.Verifier, Response: p.SignIn(d.t, begun.URL, "kim").Encode()}
		d.write("kim.secret", harness.Decode[wire.LoggedIn](d.t, d.node.Send(d.t, "POST", wire.RouteSignOnFinish, nil, finish)).Secret)
		d.same("the greeting", strings.TrimSpace(d.fencekv("get", "app/greeting", "--auth-token-file", "kim.secret")), "hello")
		d.fencekv("access", "apply", file, "--dry-run", "--auth-token-file", "kim.secret")
		d.refused("forbidden", d.binary, "put", "app/greeting", "bye", "--auth-token-file", "kim.secret")
		d.fencekv("access", "issuer", "rm", "corp", "--auth-token-file", "admin.secret")
	}
}

// sampleSettings has a value for the settings of a node. The others are texts, and stay empty.
func sampleSettings(d *desk) map[string]string {
	return map[string]string{
		"name": "n1", "data": d.path("data"), "http": "127.0.0.1:0", "raft": "127.0.0.1:0", "role": "voter",
		"max-connections": "500", "max-per-address": "400", "insecure-allow-plaintext": "false",
		"allow-hosts": "[kv.example, 192.0.2.1]", "trusted-proxies": "192.0.2.0/24",
		"revocation-limit": "4m", "terraform-lock-ttl": "2h", "raft-rtt": "12ms", "stop-wait": "1m",
		"snapshot-interval": "2s", "snapshot-entries": "5000", "storage-low": "1048576",
		"backup-dir": d.path("backups"), "backup-interval": "1s", "backup-keep": "1", "backup-command": "cp {} " + d.path("copy"),
		"backup-recipient": "[age1fww68evgwfnxgdzmhtwd4kzdnyw5kxxynjlsw70mdlttlxjjtp7seqrk6j]",

		"request-retention": "20m", "max-requests": "3000000", "history": "3", "max-value": "200000", "max-size": "100000000",
		"log-level": "debug", "log-json": "true", "audit-log": d.path("audit.log"), "audit-reads": "[secrets/, terraform/]",
	}
}

// writeSettings names every setting of the release in a file, and notes what its node makes of them.
func writeSettings(d *desk) {
	var text strings.Builder
	samples, global := sampleSettings(d), complete(d.t, build{binary: d.binary}, []string{"version"}, "--")
	for _, flag := range complete(d.t, build{binary: d.binary}, []string{"serve"}, "--") {
		if flag == "--config" || slices.Contains(global, flag) {
			continue
		}
		value, ok := samples[flag[2:]]
		if !ok {
			value = `""`
		}
		fmt.Fprintf(&text, "%s: %s\n", flag[2:], value)
	}
	d.write("fencekv.yaml", text.String())
	d.start()
	d.node.Stop()
	d.write("settings.json", startWithSettings(d))
}

// useSettings founds a new cluster, because the old one has the settings in its data. The node is a member before
// it gets the file, as in an upgrade, because a new node refuses the empty settings there.
func useSettings(d *desk) {
	d.relocate("fencekv.yaml")
	for _, name := range []string{"data", "backups", "copy", "audit.log"} {
		check(d.t, os.RemoveAll(d.path(name)))
	}
	d.start()
	d.node.Stop()
	d.sameFields(startWithSettings(d), "settings.json")
	d.same("the response for an allowed host", fmt.Sprint(statusForHost(d, "kv.example")), "200")
	if log := d.node.LogEnd(); !strings.Contains(log, `{"`) || !exists(d.path("audit.log")) {
		d.t.Errorf("want an audit log, and a log in JSON:\n%s", log)
	}
}

// startWithSettings returns the cluster's settings, after the node has made and copied a backup.
func startWithSettings(d *desk) string {
	check(d.t, os.Mkdir(d.path("backups"), 0o700))
	d.node.Args = append(d.node.Args, "--config", d.path("fencekv.yaml"), "--insecure-allow-plaintext") // the file names a proxy
	d.node.Start()
	d.node.AwaitReady()
	d.fencekv("put", "key", "worth a backup")
	harness.Await(d.t, "an automatic backup", func() bool {
		found, _ := filepath.Glob(d.path("backups/*")) // the pattern is valid
		return len(found) > 0 && exists(d.path("copy"))
	})
	status := decode[map[string]json.RawMessage](d.t, d.node.Send(d.t, "GET", wire.RouteStatus, nil, nil).Body)
	return string(status["settings"])
}

func writeTLS(d *desk) { d.fencekv("tls", "init", "tls", "--node", "n1=127.0.0.1", "--client", "web") }

// useTLS issues a certificate with the release's CA, as long as that lasts. Then it replaces the CA, which
// also renews the certificates that have expired, and uses them.
func useTLS(d *desk) {
	certificate := func(name string) *x509.Certificate {
		block, _ := pem.Decode([]byte(d.read(name)))
		c, err := x509.ParseCertificate(block.Bytes)
		check(d.t, err)
		return c
	}
	if ca := certificate("tls/ca.pem"); ca.NotAfter.After(time.Now().AddDate(1, 1, 0)) {
		d.fencekv("tls", "init", "tls", "--client", "new")
		check(d.t, certificate("tls/clients/new/cert.pem").CheckSignatureFrom(ca))
	}
	d.fencekv("tls", "rotate-ca", "tls")
	d.fencekv("tls", "rotate-ca", "tls", "--copied")
	d.start(tlsFlags(d.path("tls"))...)
	d.fencekv("put", "key", "value", "--cacert", "tls/ca.pem")
}

// tlsFlags returns the flags for a node with the certificate of n1 in a directory of fencekv tls init.
func tlsFlags(dir string) []string {
	return []string{"--tls-cert", dir + "/nodes/n1/cert.pem", "--tls-key", dir + "/nodes/n1/key.pem", "--tls-ca", dir + "/ca.pem"}
}

// statusForHost returns the HTTP status for a request to a name of the node.
func statusForHost(d *desk, host string) int {
	r, err := http.NewRequestWithContext(d.t.Context(), "GET", d.node.Endpoint()+wire.RouteStatus, nil)
	check(d.t, err)
	r.Host, r.Close = host, true
	response, err := new(http.Transport).RoundTrip(r)
	check(d.t, err)
	defer response.Body.Close()
	return response.StatusCode
}
