//go:build linux

package clients

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/authority"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/issuer"
	"github.com/fencekv/fencekv/test/kit/jvm"
)

const javaPrograms = "io.fencekv.Programs"

// If TestJava fails, the Java client breaks a promise of the other clients. Its parts mostly wait, so
// they run at once.
func TestJava(t *testing.T) {
	javaClasses(t)
	var running sync.WaitGroup
	defer running.Wait()
	for name, part := range map[string]func(*testing.T){
		"JUnit": runJUnit, "frozen": freezeJava, "login": logInFromJava, "environment": useEnvironmentInJava, "ending": endJava,
		"heap": fillHeapOfJava,
	} {
		running.Go(func() { t.Run(name, part) })
	}
}

func javaClasses(t *testing.T) jvm.ClassPath {
	return jvm.Client(t, "junit-jupiter-api", "junit-jupiter-engine", "junit-platform-commons", "junit-platform-console",
		"junit-platform-engine", "junit-platform-launcher", "junit-platform-reporting", "apiguardian-api", "opentest4j", "picocli",
	).Compile(t, "../../clients/java/src/test/java")
}

// java returns a JVM that ends with the test. Its common pool has no threads, and its proxies lead
// nowhere, because the client must depend on neither.
func java(t *testing.T, env []string, args ...string) *exec.Cmd {
	host, port, _ := strings.Cut(webServer(t, nil), ":")
	flags := []string{"-Djava.util.concurrent.ForkJoinPool.common.parallelism=0", "-Dhttp.nonProxyHosts=", "-DsocksNonProxyHosts="}
	for _, proxy := range []string{"-Dhttp.proxy", "-Dhttps.proxy", "-DsocksProxy"} {
		flags = append(flags, proxy+"Host="+host, proxy+"Port="+port)
	}
	words := javaClasses(t).Command(append(flags, args...)...).Args
	cmd := process(t, words[0], words[1:]...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { // the settings of whoever runs the test
		return strings.HasPrefix(v, "FENCEKV_") && !strings.HasPrefix(v, harness.BinaryVariable)
	}), env...)
	return cmd
}

func runJUnit(t *testing.T) {
	t.Log(drive(t, java(t, nil, "org.junit.platform.console.ConsoleLauncher", "--select-package=io.fencekv",
		"--fail-if-no-tests", "--disable-banner", "--disable-ansi-colors", "--details-theme=ascii",
		"--config=junit.jupiter.execution.timeout.default=90s")))
}

// A JVM is stopped until somebody else has its lock. Its first check after that must see the loss.
func freezeJava(t *testing.T) {
	node := harness.Start(t, 1).Nodes[0]
	cmd := java(t, []string{"FENCEKV_ADDR=" + node.URL}, javaPrograms, "freeze")
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	harness.Await(t, "the first write", func() bool { return node.Send(t, "GET", wire.RouteKV+"/frozen", nil, nil).Status == http.StatusOK })
	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	harness.Decode[wire.Granted](t, node.Acquire(t, "frozen", nil, wire.Acquire{Holder: "next", TTLMs: 600_000, WaitMs: 60_000}))
	if err := errors.Join(stdin.Close(), cmd.Process.Signal(syscall.SIGCONT), cmd.Wait()); err != nil {
		t.Error(err)
	}
}

// A JVM's heap stays full until its lease and its registration have expired. G1, the usual collector,
// then leaves not a byte for anybody.
func fillHeapOfJava(t *testing.T) {
	node := harness.Start(t, 1).Nodes[0]
	drive(t, java(t, []string{"FENCEKV_ADDR=" + node.URL},
		"-XX:-UseSerialGC", "-XX:+UseG1GC", "-XX:ParallelGCThreads=1", "-Xmx12m", "io.fencekv.FullHeapProgram"))
}

// These are TestLoginAgain and TestLoginWithFunction for Java.
func logInFromJava(t *testing.T) {
	i, node := issuer.Start(t), harness.StartProtected(t, 1).Nodes[0]
	harness.Decode[wire.AccessChanged](t, node.Send(t, "POST", wire.RouteAccess, nil, wire.AccessChange{
		Issuers:    []wire.Issuer{{Name: "ci", URL: i.URL, Audience: issuer.Audience, Mappings: []wire.Mapping{{Subject: "java", Principal: "java"}}}},
		Principals: []wire.Principal{{Name: "java", Grants: []wire.Grant{{Prefix: "java/", Rights: []string{"read", "write", "lock"}}}}},
	}))
	cmd := java(t, []string{"FENCEKV_ADDR=" + node.URL}, javaPrograms, "login")
	changeLogins(t, i, node, "java", func(file string) error {
		cmd.Env = append(cmd.Env, "FENCEKV_LOGIN_TOKEN_FILE="+file)
		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w\n%s", err, output)
		}
		return nil
	})
	token := i.Token("java", time.Now().Add(time.Hour), map[string]any{"groups": strings.Repeat("g", 47<<10)})
	drive(t, java(t, []string{"FENCEKV_ADDR=" + node.URL, "FENCEKV_AUTH_TOKEN=ignored", "TOKEN=" + token}, javaPrograms, "supplier"))
}

// This is TestSameEnvironment for Java. The JDK can't read keys in PEM, so it tries each usual format.
func useEnvironmentInJava(t *testing.T) {
	ca, err := authority.Create(filepath.Join(t.TempDir(), "tls"))
	if err != nil {
		t.Fatal(err)
	}
	issued, err1 := ca.Node("n1", []string{"127.0.0.1", "localhost"})
	web, err2 := ca.Client("web")
	files := issued.Files()
	valid, err3 := tls.LoadX509KeyPair(files.Cert, files.Key)
	signer, err4 := tls.LoadX509KeyPair(files.CA, ca.CAKey())
	client, err5 := tls.LoadX509KeyPair(web.Files().Cert, web.Files().Key)
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		t.Fatal(err)
	}
	node := harness.StartProtected(t, 1, "--tls-cert", files.Cert, "--tls-key", files.Key, "--tls-ca", files.CA, "--tls-client-ca", files.CA).Nodes[0]
	addresses := []string{
		webServer(t, expiredCertificate(t, files.CA, ca.CAKey())), " " + webServer(t, nil) + " ", "", "HTTPS://" + webServer(t, &valid),
		strings.Replace(node.Endpoint(), "https://127.0.0.1", "localhost", 1) + "/",
	}
	env := []string{"FENCEKV_ADDR=" + strings.Join(addresses, ","), "FENCEKV_CACERT=" + files.CA, "FENCEKV_AUTH_TOKEN=" + node.Secret + "\n"}
	program := java(t, env, append([]string{javaPrograms, "environment"}, inEachKeyFormat(t, client.Leaf, signer)...)...)
	grant := exec.Command(os.Getenv(harness.BinaryVariable), "access", "grant", "web", "app/", "read,write,lock")
	grant.Env = program.Env
	drive(t, grant)
	drive(t, program)
}

// inEachKeyFormat returns files that each have a new key and a copy of the certificate for it.
func inEachKeyFormat(t *testing.T, certificate *x509.Certificate, ca tls.Certificate) (files []string) {
	rsaKey, err1 := rsa.GenerateKey(rand.Reader, 2048)
	ecKey, err2 := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	_, edKey, err3 := ed25519.GenerateKey(rand.Reader)
	sec1, err4 := x509.MarshalECPrivateKey(ecKey)
	pkcs8, err5 := x509.MarshalPKCS8PrivateKey(edKey)
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		t.Fatal(err)
	}
	for block, key := range map[*pem.Block]crypto.Signer{
		{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(rsaKey)}: rsaKey,
		{Type: "EC PRIVATE KEY", Bytes: sec1}:                                 ecKey,
		{Type: "PRIVATE KEY", Bytes: pkcs8}:                                   edKey,
	} {
		der, err := x509.CreateCertificate(rand.Reader, certificate, ca.Leaf, key.Public(), ca.PrivateKey)
		file := filepath.Join(t.TempDir(), "client.pem")
		text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(block)...)
		if err := errors.Join(err, os.WriteFile(file, text, 0o600)); err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}
