//go:build linux

package system

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
	"github.com/fencekv/fencekv/test/kit/provider"
)

// office is a node with the grants of docs/setup/login.md.
type office struct {
	t        *testing.T
	node     *harness.Node
	provider *provider.Provider
}

func newOffice(t *testing.T, flags ...string) *office {
	o := &office{t, harness.StartProtected(t, 1, flags...).Nodes[0], provider.Start(t, "")}
	grants := page.Code(page.Section(readPage(t, "setup/login"), "People and groups"), "yaml")[0]
	file := regexp.MustCompile(`url: \S+`).ReplaceAllString(grants, "url: "+o.provider.URL)
	o.run(o.node.Secret, "access apply -", file, 0, "group on-call")
	return o
}

func (o *office) signIn(user, name string, groups ...string) wire.LoggedIn {
	return harness.Decode[wire.LoggedIn](o.t, o.node.Send(o.t, "POST", wire.RouteSignOnFinish, nil, o.begin(user, provider.Claims{"email": name, "groups": groups})))
}

// begin returns the request that finishes a sign-in.
func (o *office) begin(user string, claims provider.Claims) wire.SignOnFinish {
	o.provider.SetUser(user, claims)
	request := wire.SignOnBegin{Issuer: "corp", ReturnURL: "https://kv.example.com/ui/"}
	begun := harness.Decode[wire.SignOnBegun](o.t, o.node.Send(o.t, "POST", wire.RouteSignOnBegin, nil, request))
	return wire.SignOnFinish{SignOnBegin: request, Verifier: begun.Verifier, Response: o.provider.SignIn(o.t, begun.URL, user).Encode()}
}

// run checks the exit code of a command, and that its output matches want.
func (o *office) run(secret, line, input string, code int, want string) {
	o.t.Helper()
	cmd := exec.CommandContext(o.t.Context(), os.Getenv(harness.BinaryVariable), strings.Fields(line)...)
	cmd.Env, cmd.Stdin = []string{"FENCEKV_ADDR=" + o.node.URL, "FENCEKV_AUTH_TOKEN=" + secret}, strings.NewReader(input)
	output, err := cmd.CombinedOutput()
	o.t.Logf("$ fencekv %s\n%s", line, output)
	if cmd.ProcessState.ExitCode() != code || !regexp.MustCompile(want).Match(output) {
		o.t.Errorf("%v, want exit code %d and %q", err, code, want)
	}
}

// If this fails, docs/setup/login.md is wrong about what people may do, or about who is on record.
func TestPeoplePage(t *testing.T) {
	o := newOffice(t)
	admin := o.node.Secret
	kim, lee := o.signIn("kim", "kim@example.com", "engineering", "on-call"), o.signIn("lee", "lee@example.com", "engineering")
	const inGit = "{pool: 10, cache: 1, host: a}"
	o.run(admin, "apply - app/prod/", inGit, 0, "")
	deployed := harness.Decode[wire.Changes](t, o.node.Send(t, "GET", "/v1/history?prefix=app/prod/", nil, nil)).Changes[0].Revision
	o.run(kim.Secret, "put app/prod/pool 50 --reason incident", "", 0, "")
	o.run(kim.Secret, "delete app/prod/cache", "", 0, "")
	o.run(kim.Secret, "put app/prod/host b", "", 0, "")
	o.run(admin, "put app/prod/host c", "", 0, "")
	o.node.Kill()
	o.node.Start()
	o.node.AwaitReady()

	const byKim = "kim@example.com as operator"
	const hotfixes = `  cache: by ` + byKim + `, \S+\n  pool: by ` + byKim + `, \S+: incident\n$`
	o.run(lee.Secret, "diff - app/prod/", inGit, 1, `hotfixes of 3 keys.*\n  app/prod/cache: by `+byKim)
	o.run(admin, fmt.Sprint("rollback --dry-run app/prod/ ", deployed), "", 0, `have changed:\n`+hotfixes)
	for _, line := range []string{"history app/prod/", "history app/prod/pool", "decisions"} {
		o.run(admin, line, "", 0, byKim)
	}
	o.run(kim.Secret, "access whoami", "", 0, "operator, by the group on-call")
	o.run(admin, "access show kim@example.com", "", 0, "session +"+kim.ID)
	o.run(admin, "access ls --people", "", 0, `kim@example.com +corp:\S+ +developer,operator +1 `)
	for _, secret := range []string{admin, kim.Secret} {
		o.run(secret, "access can kim@example.com read app/prod/pool", "", 0, "as developer, by the group engineering.*\n  as operator, by the group on-call")
	}
	o.run(admin, "access issuer unmap corp on-call --group", "", 0, "")
	o.run(admin, "access can kim@example.com write app/prod/pool", "", 3, "Their roles are developer\n")
	o.run(kim.Secret, "put app/prod/pool 60", "", 2, "forbidden")
	o.run(admin, "access issuer map corp on-call operator --group", "", 0, "")
	o.run(kim.Secret, "put app/prod/pool 50", "", 0, "")

	namesake, mimic := o.signIn("other", "kim@example.com", "engineering"), o.signIn("mimic", kim.Person.ID, "engineering")
	o.run(admin, "access revoke kim@example.com", "", 1, "2 people are called")
	o.run(admin, "access revoke "+kim.Person.ID, "", 0, `sessions \(1\) of kim@example.com`)
	o.run(kim.Secret, "get app/prod/pool", "", 2, "unauthenticated")
	o.run(namesake.Secret, "get app/prod/pool", "", 0, "50")
	o.run(mimic.Secret, "get app/prod/pool", "", 0, "50")
	o.signIn("mimic", "operator", "engineering")
	for _, line := range []string{"access show operator", "access can operator read app/prod/pool"} {
		o.run(admin, line, "", 0, "A person has that name, too.* "+mimic.Person.ID)
	}
	o.run(admin, "access revoke operator", "", 1, "both a principal and a person")
	o.run(admin, "access revoke operator --principal", "", 0, "Locks that people hold stay")

	o.run(admin, "access apply -", "issuers: [{name: corp, audience: fencekv, url: '"+o.provider.URL+"'}]", 1, "corp is an issuer for people")
	o.run(admin, `access apply -`, "principals: [{name: owner, grants: [{prefix: '', rights: [access]}]}]", 0, "")
	o.run(admin, "access issuer map corp id-lee owner", "", 0, "")
	o.run(lee.Secret, "access apply - --prune --yes", "principals: [{name: new}]", 0, `developer: state = "revoked"`)
	o.run(lee.Secret, "access can lee@example.com access", "", 0, "as owner, by their subject")
}

// If this fails, somebody keeps access that an administrator has ended, here or at the provider.
func TestAccessEnds(t *testing.T) {
	o := newOffice(t)
	admin := o.node.Secret
	mixed, upper := o.signIn("a", "Kim@Example.com", "on-call"), o.signIn("b", "KIM@example.com", "on-call")
	o.run(admin, "access revoke kim@example.com", "", 1, `2 people are called(?s:.*)`+mixed.Person.ID)
	o.run(admin, "access revoke KIM@example.com", "", 0, "of KIM@example.com have ended")
	o.run(upper.Secret, "put app/prod/pool 1", "", 2, "unauthenticated")
	o.run(mixed.Secret, "access can kim@example.com write app/prod/pool", "", 0, "yes")
	o.run(admin, "access revoke kim@example.com", "", 0, "of Kim@Example.com have ended")
	o.run(mixed.Secret, "put app/prod/pool 1", "", 2, "unauthenticated")
	o.run(admin, "access revoke kim@example.com", "", 3, `No session has ended(?s:.*)access ls --people`)

	o.run(admin, "access issuer map corp id-lee developer", "", 0, "")
	lee := o.signIn("lee", "lee@example.com", "on-call")
	o.run(lee.Secret, "put app/prod/pool 2", "", 0, "")
	if response := o.node.Send(t, "POST", wire.RouteSignOnFinish, nil, o.begin("lee", provider.Claims{})); response.Status != http.StatusUnauthorized {
		t.Errorf("a sign-in without the claim for groups has status %d", response.Status)
	}
	o.run(lee.Secret, "put app/prod/pool 3", "", 2, "forbidden")
	o.run(lee.Secret, "get app/prod/pool", "", 0, "2")

	o.run(admin, "access issuer set corp "+o.provider.URL+" --audience fencekv --name-claim upn", "", 0, "")
	o.signIn("lee", "lee@example.com", "on-call")
	o.run(admin, "status -o json", "", 0, `"name-claim".*corp: upn`)
}

// If this fails, a query of docs/operate/logs.md hides a person behind their role, or behind a name that they chose.
func TestAuditQueriesIdentifyPeople(t *testing.T) {
	t.Parallel()
	needTools(t, "jq")
	audit := filepath.Join(t.TempDir(), "audit.log")
	o := newOffice(t, "--audit-log", audit, "--audit-reads", "secrets/")
	o.run(o.node.Secret, "access issuer map corp owners admin --group", "", 0, "")
	mimic := o.signIn("mimic", "deploy", "owners")
	for _, line := range []string{"access grant web secrets/web/ read", "put secrets/web/db hunter2", "get secrets/web/db"} {
		o.run(mimic.Secret, line, "", 0, "")
	}
	harness.Await(t, "all lines", func() bool {
		text, _ := os.ReadFile(audit)
		return len(regexp.MustCompile(`"secrets/web/(db"]|",)`).FindAll(text, -1)) == 3
	})
	queries := page.Code(readPage(t, "operate/logs"), "sh")
	if len(queries) == 0 {
		t.Error("the page has no queries")
	}
	var all []byte
	for _, query := range queries {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", query)
		cmd.Dir = filepath.Dir(audit)
		output, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(output), mimic.Person.ID) {
			t.Errorf("%s\ngives no ID (%v):\n%s", query, err, output)
		}
		all = append(all, output...)
	}
	if !strings.Contains(string(all), `"group":"owners"`) {
		t.Errorf("no query shows who has made a group administrators:\n%s", all)
	}
}

// If this fails, a watch outlasts the group that allowed it.
func TestWatchEndsWithGroup(t *testing.T) {
	o := newOffice(t)
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, "GET", o.node.URL+wire.RouteWatch+"?prefix=app/", nil) // the URL is valid
	request.Header.Set("Authorization", "Bearer "+o.signIn("kim", "kim@example.com", "engineering").Secret)
	watch, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer watch.Body.Close()
	o.signIn("kim", "kim@example.com", "on-call")
	if events, err := io.ReadAll(watch.Body); watch.StatusCode != http.StatusOK || !strings.Contains(string(events), "forbidden") {
		t.Errorf("%s: %s, %v", watch.Status, events, err)
	}
}

// If this fails, a person can't roll a change out, their role gets the credit, or the rollout outlasts their session.
func TestRolloutOfPerson(t *testing.T) {
	o := newOffice(t)
	kim := o.signIn("kim", "kim@example.com", "engineering", "on-call")
	o.run(o.node.Secret, "apply - app/prod/", "pool: 1", 0, "")
	o.run(o.node.Secret, "access grant developer app/ read,rollout", "", 0, "") // so no single role has all the rights
	o.run(kim.Secret, "apply - app/prod/ --min-consumers 0 --bake 1s", "pool: 2", 0, "(?s)a person who had signed in ran apply.*rolled out")
	o.run(o.node.Secret, "rollout status app/prod/", "", 0, "done \\d+s ago: app/prod/pool, applied by \\S+ \\(kim@example.com as ")
}
