//go:build linux

package system

import (
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// The lock documents, in the form in which the tools send them.
const (
	runDocument         = `{"ID":"%s","Operation":"OperationTypeApply","Info":"","Who":"%s@laptop","Version":"1.12.6","Created":"2026-12-25T11:30:02.417650339Z","Path":""}`
	forceUnlockDocument = `{"ID":"%s","Operation":"","Info":"","Who":"","Version":"","Created":"0001-01-01T00:00:00Z","Path":""}`

	aliceID = "5f0c8a52-7d1e-2b94-c3a6-0e41d7b9f813"
	bobID   = "c27be4d0-91a3-6f58-4d02-8b35a1ce7f69"
)

// sendAsTool sends a request with the headers of the tools, and returns the body of the answer. Like
// them, it sends the request again if the node can't decide.
func sendAsTool(t *testing.T, n *harness.Node, method, state, body string, status int) string {
	t.Helper()
	c, sum := n.Client, md5.Sum([]byte(body))
	header := harness.Header{"Authorization": "Basic " + base64.StdEncoding.EncodeToString([]byte("admin:"+c.Secret))}
	if c.Secret = ""; method != "GET" {
		header["Content-Type"], header["Content-MD5"] = wire.TypeJSON, base64.StdEncoding.EncodeToString(sum[:])
	}
	var a harness.Answer
	harness.Await(t, "an answer to "+method, func() bool {
		var err error
		a, err = c.Try(method, wire.RouteTerraform+state, header, body)
		return err == nil && a.Status < 500
	})
	if a.Status != status {
		t.Fatalf("%s %s: %.500s, want %d", method, state, a, status)
	}
	return string(a.Body)
}

// If this fails, an apply that wakes up late replaces a newer state. Unlike the real tools in TestTofu and
// TestTerraformItself, it sends each request twice, to different nodes.
func TestTerraformReplay(t *testing.T) {
	t.Parallel()
	c := harness.StartProduction(t)
	alice, bob := fmt.Sprintf(runDocument, aliceID, "alice"), fmt.Sprintf(runDocument, bobID, "bob")
	const late, newer = `{"version":4,"serial":1,"resources":["a"]}`, `{"version":4,"serial":1,"resources":["b"]}`
	for tool, forceUnlock := range map[string]string{"tofu": fmt.Sprintf(forceUnlockDocument, aliceID), "terraform": ""} {
		for i, step := range []struct {
			method, query, body string
			status              int
			answer              string // a part of it
		}{
			{"LOCK", "", alice, 200, ""},
			{"GET", "", "", 404, ""},
			{"LOCK", "", bob, 423, aliceID + `\nThe lock is held by alice@laptop since 2026-12-25 11:30:02 UTC.`},
			{"UNLOCK", "", "", 428, "locks revoke"},
			{"UNLOCK", "?require-id=false", forceUnlock, 200, ""},
			{"LOCK", "", bob, 200, ""},
			{"GET", "", "", 404, ""},
			{"POST", "?ID=" + bobID, newer, 200, `"version":1`},
			{"POST", "?ID=" + aliceID, late, 409, "bob@laptop"},
			{"UNLOCK", "", alice, 200, ""},
			{"LOCK", "", alice, 423, bobID},
			{"UNLOCK", "", bob, 200, ""},
			{"POST", "?ID=" + aliceID, late, 409, "stale_owner"},
			{"GET", "", "", 200, newer},
		} {
			for resend := range 2 {
				got := sendAsTool(t, c.Nodes[(i+resend)%3], step.method, tool+step.query, step.body, step.status)
				if !strings.Contains(got, step.answer) {
					t.Fatalf("%s, step %d: %s lacks %s", tool, i, got, step.answer)
				}
			}
		}
		evidence := c.Nodes[0].Send(t, "GET", wire.RouteDecisions+"?code=stale_owner&resource=terraform/"+tool+"/", nil, nil)
		if !strings.Contains(string(evidence.Body), "alice@laptop, lock "+aliceID) {
			t.Errorf("the evidence does not name the refused run: %s", evidence)
		}
	}
}

// If this fails, the largest state is refused, or a crash during its upload loses the state or the lock.
func TestTerraformLargestState(t *testing.T) {
	c := harness.Start(t, 3)
	noise := make([]byte, 12<<20)
	rand.Read(noise)
	state := `{"serial":2,"noise":"` + base64.StdEncoding.EncodeToString(noise) + `"}`
	state += strings.Repeat(" ", 64<<20-len(state))
	const before, post = `{"serial":1}`, "big?ID=" + aliceID
	leader := c.Leader()
	other := c.Others(leader)[0]
	sendAsTool(t, leader, "LOCK", "big", fmt.Sprintf(runDocument, aliceID, "alice"), 200)
	sendAsTool(t, leader, "POST", post, before, 200)

	go leader.Try("POST", wire.RouteTerraform+post, nil, state)
	harness.Await(t, "the first parts", func() bool {
		return strings.Contains(string(leader.Send(t, "GET", "/v1/kv?prefix=terraform/big/.state/parts/&limit=3", nil, nil).Body), `/001"`)
	})
	leader.Kill()
	if got := sendAsTool(t, other, "GET", "big", "", 200); got != before && got != state {
		t.Fatalf("after the crash the state is %.100s", got)
	}
	if got := sendAsTool(t, other, "POST", post, state, 200); !strings.Contains(got, `"version":2`) {
		t.Errorf("the resend got %s", got)
	}
	if sendAsTool(t, other, "GET", "big", "", 200) != state {
		t.Error("the state has changed")
	}
}
