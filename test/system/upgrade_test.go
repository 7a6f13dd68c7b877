//go:build linux

package system

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// nextBuild changes the source to that of a later build, with a new field in every decision, a new
// operation with its route, and a new code. Each entry replaces a text in a file.
var nextBuild = []struct{ file, old, with string }{
	{"fsm/decision.go", "type Decision struct {", "type Decision struct {\n\tShine uint64\n"},
	{"fsm/encode_decision.go", "e.String(string(d.Person))\n\t}", "e.String(string(d.Person))\n\t} else {\n\t\te.String(\"\")\n\t}\n\te.Uint(d.Shine)"},
	{"fsm/apply.go", "d.Op = c.Op.Kind()", "d.Op, d.Shine = c.Op.Kind(), 7"},
	{"fsm/cluster_level.go", "func KnownLevel() uint64 { return Level8 }", "func KnownLevel() uint64 { return Level8 + 1 }\n" + gild},
	{"fsm/kind.go", "\tKindPut: ", "\t99: {\"gild\", func() Op { return new(Gild) }, \"\", 0, RingRefusals, Forwarded},\n\tKindPut: "},
	{
		"httpapi/routes_gen.go", "return []route{",
		`return []route{{"/v1/gild", "", []endpoint{{
			method: "POST", needs: authenticated, headers: []string{"Idempotency-Key", "Request-Id", "Request-Base", "Change-Reason"},
			serve: func(w http.ResponseWriter, c *call.Call) error { return g.keys.Submitter.Submit(w, c, &fsm.Gild{}) },
		}}},`,
	},
	{"httpapi/routes_gen.go", "import (", `import ("net/http"`},
}

const gild = `
type Gild struct{}

func (*Gild) Kind() Kind                         { return 99 }
func (*Gild) traits() traits                     { return byClient(Level8+1, "") }
func (*Gild) needs(_ *Request, to []Need) []Need { return append(to, Need{RightWrite, ""}) }
func (*Gild) validate() error                    { return nil }
func (*Gild) encode(*codec.Encoder)              {}
func (*Gild) decode(*codec.Decoder)              {}
func (*Gild) fingerprint(*codec.Encoder)         {}
func (*Gild) apply(b *Batch) Decision {
	return Decision{Outcome: OutcomeApplied, Code: "gilded", Revision: b.nextRevision()}
}`

// buildNext builds the next build's binary.
func buildNext(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	replaced := map[string]string{}
	for _, change := range nextBuild {
		path, err := filepath.Abs("../../" + change.file)
		if err != nil {
			t.Fatal(err)
		}
		from := path
		if replaced[path] != "" {
			from = replaced[path]
		}
		source, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Count(string(source), change.old) != 1 {
			t.Fatalf("%s has not exactly one %q: adapt the next build", change.file, change.old)
		}
		next := strings.Replace(string(source), change.old, change.with, 1)
		replaced[path] = filepath.Join(dir, strings.ReplaceAll(change.file, "/", "-"))
		if err := os.WriteFile(replaced[path], []byte(next), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replaced})
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	binary := filepath.Join(dir, "fencekv-next")
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-w", "-overlay", filepath.Join(dir, "overlay.json"), "-o", binary, "../../cmd/fencekv")
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // like the binary under test, so that most packages are in the cache
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the next build: %v\n%s", err, output)
	}
	return binary
}

// TestRollingUpgrade upgrades one node after the other. The cluster must work all the time,
// although old and new nodes have different decisions. The new operation must be refused until
// the upgrade is finalized, and that must be refused until every node knows the operation.
func TestRollingUpgrade(t *testing.T) {
	next := buildNext(t)
	c := harness.Start(t, 3)
	load := func() { // enough for two audits, which are due every 10,000 entries
		t.Helper()
		bench := exec.Command(os.Getenv(harness.BinaryVariable), "bench", "put", "--addr", strings.Join(endpoints(c), ","),
			"--count", "21000", "--duration", "5m", "--warmup", "0s", "--clients", "64", "--keys", "100", "--value-size", "16")
		if output, err := bench.CombinedOutput(); err != nil {
			t.Fatalf("load: %v\n%s", err, output)
		}
		for _, n := range c.Nodes {
			if !n.Runs() {
				t.Fatalf("%s has stopped", n.Name)
			}
		}
	}
	leader := c.Leader()
	order := append(c.Others(leader), leader)
	for i, n := range order {
		n.Stop()
		n.Binary = next
		n.Start()
		n.AwaitReady()
		load()
		if a := n.Unchecked().Send(t, "POST", "/v1/gild", nil, nil); a.Problem().Code != wire.CodeClusterConflict ||
			!strings.Contains(a.Problem().Detail, "fencekv upgrade finalize") {
			t.Errorf("with %d of 3 nodes upgraded the new operation gets %s", i+1, a)
		}
		if i == len(order)-1 {
			break
		}
		if a := n.Send(t, "POST", wire.RouteFinalize, nil, nil); a.Status == http.StatusOK {
			t.Fatalf("with %d of 3 nodes upgraded the upgrade is finalized: %s", i+1, a)
		}
	}
	harness.Await(t, "the upgrade to be finalized", func() bool {
		return leader.Send(t, "POST", wire.RouteFinalize, nil, nil).Status == http.StatusOK
	})
	for _, n := range c.Nodes {
		var a harness.Answer
		harness.Await(t, n.Name+" to reach the new level", func() bool {
			a = n.Unchecked().Send(t, "POST", "/v1/gild", nil, nil)
			return a.Status < 500 && a.Problem().Code != wire.CodeClusterConflict
		})
		if done := harness.Decode[wire.Changed](t, a); done.Code != "gilded" {
			t.Errorf("%s: %s", n.Name, a)
		}
	}
}
