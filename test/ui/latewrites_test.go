//go:build linux

package ui

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, an alert wakes somebody who then finds nothing in the log, with the command line or
// in the console.
func TestAllAgreeOnLateWrites(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	var want, counted []string
	for _, r := range refusals(t, n) {
		before := alertCount(t, n)
		var problem wire.Problem
		if answer := r.send(r.key); json.Unmarshal(answer.Body, &problem) != nil || problem.Code != r.code {
			t.Fatalf("%s: got %s, want %s", r.key, answer.Body, r.code)
		}
		counted = append(counted, slices.Repeat([]string{r.key}, alertCount(t, n)-before)...)
		if r.late {
			want = append(want, r.key)
		}
	}
	slices.Sort(want)
	check := func(place string, got []string) {
		t.Helper()
		slices.Sort(got)
		if !slices.Equal(want, got) {
			t.Errorf("late writes in %s:\n got %q\nwant %q", place, got, want)
		}
	}
	check("the alert", counted)
	check("decisions --late", listedAsLate(t, n))

	p := open(t, n.URL+"/ui/#/refusals")
	p.signIn(n.Client.Secret)
	texts := func(selector string) []string {
		return eval[[]string](p, fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.textContent)`, selector))
	}
	p.see("token_required")
	check("the console's red refusals", texts(".refusal .row:has(.danger) strong"))
	p.pickOption("[name=code]", "Late writes")
	p.await(`!document.querySelector(".refusals-list").textContent.includes("token_required")`)
	check("the console's filter", texts(".refusal strong"))
	p.visit("#/timeline")
	p.see("Recent late writes")
	check("the console's timeline", texts(`[data-key="Recent late writes"] a`))

	n.Stop() // so that its log is complete
	var logged []string
	for _, match := range regexp.MustCompile(`late write refused: .* resource="([^"]*)" (?:key|token)=`).FindAllStringSubmatch(readFile(t, n.Log), -1) {
		logged = append(logged, match[1])
	}
	check("the log", logged)
}

// refusal is a request that the store refuses. Each has its own key.
type refusal struct {
	key  string
	code wire.Code
	late bool
	send func(key string) harness.Answer
}

func refusals(t *testing.T, n *harness.Node) []refusal {
	lock := func(key string) wire.Granted {
		return harness.Decode[wire.Granted](t, n.Acquire(t, key, nil, wire.Acquire{Holder: "worker", TTLMs: 600_000}))
	}
	with := func(token uint64) harness.Header { return harness.Header{wire.HeaderToken: wire.FormatNumber(token)} }
	released := func(key string) uint64 {
		held := lock(key)
		n.Release(t, key, nil, held.LeaseID)
		return held.Token
	}
	replaced := func(key string) uint64 {
		token := released(key)
		lock(key)
		return token
	}
	stranger := n.Client
	stranger.Secret = addPrincipal(t, n, "stranger", "", "read", "write", "lock")
	return []refusal{
		{"put", wire.CodeStaleOwner, true, func(key string) harness.Answer { return n.Put(t, key, "v", with(replaced(key))) }},
		{"delete", wire.CodeStaleOwner, true, func(key string) harness.Answer {
			return n.Send(t, "DELETE", harness.KV(key), with(replaced(key)), nil)
		}},
		{"touch", wire.CodeStaleOwner, true, func(key string) harness.Answer {
			return n.Send(t, "POST", wire.RouteTouch+key, with(replaced(key)), nil)
		}},
		{"txn", wire.CodeStaleOwner, true, func(key string) harness.Answer {
			body := wire.Txn{Resource: key, Tokens: []uint64{replaced(key)}, Ops: []wire.TxnOp{{Op: "delete", Key: key}}}
			return n.Send(t, "POST", "/v1/txn", nil, body)
		}},
		{"released", wire.CodeTokenRetired, true, func(key string) harness.Answer { return n.Put(t, key, "v", with(released(key))) }},
		{"resent", wire.CodeStaleOwner, true, func(key string) harness.Answer {
			held := lock(key)
			header := with(held.Token).With(wire.HeaderRequestID, "once")
			n.Put(t, key, "v", header)
			n.Release(t, key, nil, held.LeaseID)
			lock(key)
			return n.Put(t, key, "v", header)
		}},
		{"unknown-token", wire.CodeTokenNotIssued, true, func(key string) harness.Answer { return n.Put(t, key, "v", with(lock(key).Token+1000)) }},
		{"another-lock", wire.CodeTokenNotIssued, true, func(key string) harness.Answer { return n.Put(t, key, "v", with(lock("other").Token)) }},

		{"no-token", wire.CodeTokenRequired, false, func(key string) harness.Answer { lock(key); return n.Put(t, key, "v", nil) }},
		{"another-principal", wire.CodeTokenNotYours, false, func(key string) harness.Answer { return stranger.Put(t, key, "v", with(lock(key).Token)) }},
		{"condition", wire.CodeRevisionMismatch, false, func(key string) harness.Answer {
			return n.Put(t, key, "v", with(lock(key).Token).With("If-Match", `"1"`))
		}},
		{"acquire", wire.CodeStaleOwner, false, func(key string) harness.Answer {
			token := released(key)
			released(key)
			return n.Acquire(t, key, nil, wire.Acquire{Holder: "worker", TTLMs: 1000, IfToken: token})
		}},
		{"report", wire.CodeTokenNotIssued, false, func(key string) harness.Answer {
			return n.Send(t, "PUT", wire.RoutePoints+key+"/db", with(lock(key).Token+1000), nil)
		}},
	}
}

// alertCount adds up the node's series that the first selector in the rule of the alert matches.
func alertCount(t *testing.T, n *harness.Node) (sum int) {
	t.Helper()
	selector := regexp.MustCompile(`(?s)alert: FencekvLateWrites.*?increase\((\w+)(?:\{\s*code=~"(.*?)"\})?\[`).FindStringSubmatch(readFile(t, "deploy/prometheus/alerts.yaml"))
	if selector == nil {
		t.Fatal("the alert watches no counter")
	}
	for series, value := range n.Metrics(t) {
		if name, labels, _ := strings.Cut(series, "{"); "fencekv_"+name == selector[1] && regexp.MustCompile(selector[2]).MatchString(labels) {
			sum += int(value)
		}
	}
	return sum
}

func listedAsLate(t *testing.T, n *harness.Node) (keys []string) {
	t.Helper()
	list := exec.CommandContext(t.Context(), os.Getenv(harness.BinaryVariable), "decisions", "--late", "-o", "json", "--addr", n.URL)
	list.Env, list.Stderr = append(os.Environ(), "FENCEKV_AUTH_TOKEN="+n.Client.Secret), t.Output()
	output, err := list.Output()
	var page wire.Decisions
	if err != nil || json.Unmarshal(output, &page) != nil {
		t.Fatalf("decisions --late: %v\n%s", err, output)
	}
	for _, d := range page.Decisions {
		keys = append(keys, d.Resource)
	}
	return keys
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
