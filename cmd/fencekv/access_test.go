package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/stall"
)

// If this fails, access ls hides a node's certificate that expires soon, or depends on every node.
// A node has one real second to respond, so no other test of this process runs meanwhile.
func TestAccessListShowsNodeCertificates(t *testing.T) {
	in := func(days int) int64 { return time.Now().AddDate(0, 0, days).UnixMilli() }
	var members []wire.Member
	var servers []*httptest.Server
	for _, name := range []string{"n1", "hangs", "hides"} {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var body any = wire.ShortStatus{Name: name}
			switch {
			case name == "hangs":
				<-r.Context().Done()
			case r.URL.Path == wire.RouteAccess:
				body = wire.Access{Principals: []wire.Principal{{Name: "web", Grants: []wire.Grant{}}}, AccessControl: true}
			case name == "n1":
				body = wire.Status{Name: name, ServerID: name, Members: members, CertificateEndsMs: map[string]int64{"http": in(29), "raft": in(31)}}
			}
			w.Header().Set(wire.HeaderNode, name)
			_ = json.NewEncoder(w).Encode(body) // the caller may be gone
		}))
		defer s.Close()
		servers = append(servers, s)
		members = append(members, wire.Member{Name: name, ServerID: name, HTTPAddress: "http://" + s.Listener.Addr().String()})
	}
	for _, s := range servers {
		s.Start()
	}
	// If the machine stalls, even n1 may answer too late.
	list := func(want string, args ...string) (stdout, stderr string) {
		t.Helper()
		err := stall.Retry(t, stall.Noticeable, func() error {
			var code int
			code, stdout, stderr = runLine(t, nil, append([]string{"access", "ls", "--addr", servers[0].URL, "--timeout", "1h"}, args...)...)
			if code != wire.ExitOK {
				t.Fatalf("exit code %d: %s", code, stderr)
			}
			if !regexp.MustCompile(want).MatchString(stdout) {
				return fmt.Errorf("no %q in\n%s", want, stdout)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return stdout, stderr
	}
	if _, stderr := list(`EXPIRES *\nn1 +http +\S+ +expiring\n$`, "--expiries"); !strings.Contains(stderr, "hangs, hides were not checked") {
		t.Errorf("stderr: %s", stderr)
	}
	listed, _ := list(`"nodeCertificates":\[{"node":"n1","kind":"http","expires":"[^"]+","state":"expiring"}\],"uncheckedNodes":\["hangs","hides"\]`, "-o", "json")

	file := filepath.Join(t.TempDir(), "access.json")
	if err := os.WriteFile(file, []byte(listed), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, _, stderr := runLine(t, nil, "access", "apply", file, "--dry-run", "--addr", servers[0].URL); code != wire.ExitOK {
		t.Errorf("access apply refuses the output of access ls: %s", stderr)
	}
}
