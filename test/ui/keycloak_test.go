//go:build linux

package ui

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"flag"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/counterparts"
)

var runningKeycloak = flag.String("keycloak", "", "use the Keycloak at this URL, whose user admin has the password admin")

// startKeycloak returns the URL of a new server.
func startKeycloak(t *testing.T, pin *counterparts.Counterpart) string {
	home := t.TempDir() // it rewrites its own files
	check(t, os.CopyFS(home, os.DirFS(filepath.Dir(pin.Bin))))
	free, err := local.FreeAddresses(1)
	check(t, err)
	host, port, _ := strings.Cut(free[0], ":")
	log, err := os.Create(filepath.Join(home, "log"))
	check(t, err)
	defer log.Close()
	server := exec.Command(filepath.Join(home, "bin", "kc.sh"), "start-dev", "--http-host", host, "--http-port", port, "--cache", "local", "--db", "dev-mem")
	server.Env = append(os.Environ(), "JAVA=java", "JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1",
		"KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD=admin")
	server.Stdout, server.Stderr, server.SysProcAttr = log, log, local.ChildAttributes()
	check(t, server.Start())
	exited := make(chan struct{})
	go func() { _ = server.Wait(); close(exited) }()
	t.Cleanup(func() { _ = syscall.Kill(-server.Process.Pid, syscall.SIGKILL); <-exited })
	for address := "http://" + free[0]; ; {
		if keycloakToken(address) != "" {
			return address
		}
		select {
		case <-exited:
			t.Fatalf("Keycloak has exited:\n%s", readFile(t, log.Name()))
		case <-time.After(time.Second):
		}
	}
}

// keycloakToken returns the administrator's token, or "" while the server starts.
func keycloakToken(server string) string {
	response, err := http.PostForm(server+"/realms/master/protocol/openid-connect/token",
		url.Values{"grant_type": {"password"}, "client_id": {"admin-cli"}, "username": {"admin"}, "password": {"admin"}})
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	var body struct {
		Token string `json:"access_token"`
	}
	_ = json.NewDecoder(response.Body).Decode(&body)
	return body.Token
}

func askKeycloak(t *testing.T, server, method, path string, body []byte) []byte {
	request, err := http.NewRequest(method, server+"/admin/"+path, bytes.NewReader(body))
	check(t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + keycloakToken(server)}, "Content-Type": {"application/json"}}
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= 300 {
		t.Fatalf("%s: %s %s, %v", path, response.Status, text, err)
	}
	return text
}

// newRealm returns the URL of an issuer with the staff and this client.
func newRealm(t *testing.T, pin *counterparts.Counterpart, clientJSON string) string {
	server := *runningKeycloak
	if server == "" {
		server = startKeycloak(t, pin)
	}
	var info struct {
		SystemInfo struct{ Version string }
	}
	check(t, json.Unmarshal(askKeycloak(t, server, "GET", "serverinfo", nil), &info))
	pin.Met(t, info.SystemInfo.Version)

	type object = map[string]any
	client := object{"secret": clientSecret}
	check(t, json.Unmarshal([]byte(clientJSON), &client))
	var users []object
	for name, groups := range staff {
		users = append(users, object{
			"username": name, "firstName": name, "lastName": "Test", "email": name + "@example.com", "emailVerified": true,
			"enabled": true, "groups": groups, "credentials": []object{{"type": "password", "value": "password"}},
		})
	}
	name := rand.Text()
	realm, err := json.Marshal(object{"realm": name, "enabled": true, "clients": []object{client}, "users": users, "groups": []object{{"name": "sre"}, {"name": "web"}}})
	check(t, err)
	askKeycloak(t, server, "POST", "realms", realm)
	return server + "/realms/" + name
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
