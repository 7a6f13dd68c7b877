//go:build linux

package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// configPrograms follow a configuration. Their environment has LAYERS and OPTIONAL with commas, CACHE, NAME,
// RETRY_MS and TIMEOUT_MS. ANY_CACHE switches the strict cache off. With FORK, they wait for a child process before they have
// started. They print these lines, where V is the fields mode and db.id of a document:
//
//	check V      and read a verdict, as a [consumer] does. With "crash", they die after "change".
//	             With "fail N", the next N calls of their listener fail. Java's program lacks that verdict
//	started V    or "failed CODE"
//	change V
//	stopped V    after SIGTERM has closed the follower
var configPrograms = map[string]func(t *testing.T, env []string) *exec.Cmd{
	"Python": func(t *testing.T, env []string) *exec.Cmd { return pythonProgram(t, env, "consumers/config.py") },
	"asyncio": func(t *testing.T, env []string) *exec.Cmd {
		return pythonProgram(t, env, "consumers/config.py", "asyncio")
	},
	"JavaScript": func(t *testing.T, env []string) *exec.Cmd { return scriptProgram(t, env, "consumers/config.mjs") },
}

// If this fails, programs in two languages get different configurations, or treat a rollout differently.
func TestConfig(t *testing.T) {
	t.Parallel()
	node := startConfigNode(t)
	for language, program := range configPrograms {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			for name, story := range map[string]func(*configService){
				"changes": followsChanges, "stages": takesPartInStages, "start": failsToStart, "cache": startsFromCache, "bad cache": ignoresBadCache,
				"no polls": slowsDownWithoutPolls, "retries": retriesChecks,
			} {
				t.Run(name, func(t *testing.T) {
					s := newConfigService(t, node)
					s.program = program
					story(s)
				})
			}
		})
	}
}

func followsChanges(s *configService) {
	p := s.startWith("good")
	first := s.awaitReport(p, wire.ConsumerHealthy, 0)

	// An overridden default is no change, so the program is no canary for it.
	if r := s.awaitReport(p, wire.ConsumerHealthy, s.put("defaults/mode", "hidden")); r.Tried == nil || r.Tried.Revision != first.Revision {
		s.t.Errorf("it has tried %+v, want revision %d", r.Tried, first.Revision)
	}

	bad := putAsPart(s.t, s.node, s.root+"web/", "mode", "hunter2")
	s.expect(p, "check", "hunter2")
	s.awaitReport(p, wire.ConsumerTrying, bad)
	p.says(s.t, "hunter2 is no mode")
	refusal := s.awaitReport(p, wire.ConsumerRefused, bad)
	// The release of the last write may have given it a later revision, with the bad write held back.
	runsBad := refusal.Running >= bad && !slices.Contains(refusal.RunningHeld, bad)
	if refusal.Reason == "" || strings.Contains(refusal.Reason, "hunter2") || runsBad {
		s.t.Errorf("the report of the refusal is %+v", refusal)
	}
	again := s.put("web/mode", "hunter2") // the reason for the refusal may have passed
	s.checks(p, "hunter2", "no")
	if r := s.awaitReport(p, wire.ConsumerRefused, again); r.Failed != refusal.Revision {
		s.t.Errorf("it blames revision %d, want %d", r.Failed, refusal.Revision)
	}
	s.awaitReport(p, wire.ConsumerHealthy, s.put("web/mode", "good")) // needs no check

	// An empty layer must not uncover the defaults.
	emptied := harness.Decode[wire.Written](s.t, s.node.Send(s.t, "DELETE", harness.KV(s.root+"web/mode"), nil, nil))
	s.awaitReport(p, wire.ConsumerRefused, emptied.Revision)
	s.put("web/mode", "back")
	s.changes(p, "back")

	for i, trouble := range []fault{{Do: "lose-request"}, refusalOf(401, wire.CodeUnauthenticated), {Do: "answer", Status: 304, Header: fromNode}} {
		s.disturb(trouble)
		s.put("local/mode", fmt.Sprint("after", i))
		s.gate.setFaults(nil)
		s.changes(p, fmt.Sprint("after", i))
	}

	bad = s.put("local/mode", "bad")
	s.checks(p, "bad", "no")
	s.awaitReport(p, wire.ConsumerRefused, bad)
	s.stop(p, "after2")
}

// If a proxy ends each poll at once, a fleet must neither flood the nodes nor repeat its checks.
func slowsDownWithoutPolls(s *configService) {
	p := s.startWith("good")
	bad := s.put("web/mode", "bad")
	s.checks(p, "bad", "no")
	s.awaitReport(p, wire.ConsumerRefused, bad)

	began := time.Now()
	s.disturbOften(fault{Do: "drop-etag"}, 12)
	if took := time.Since(began); took < 500*time.Millisecond {
		s.t.Errorf("it has sent 12 requests in %s", took)
	}
	s.put("web/mode", "next")
	s.changes(p, "next")
	s.stop(p, "next")
}

// A program that waits for its verdict makes no further check, so no step depends on the machine's speed.
func retriesChecks(s *configService) {
	p := s.start("RETRY_MS=3600000")
	s.checks(p, "good", "away")
	s.checks(p, "good", "accept")
	s.expect(p, "started", "good")

	hotfix := s.put("web/mode", "hotfix")
	s.checks(p, "hotfix", "away")
	s.expect(p, "check", "hotfix")
	if r := s.awaitReport(p, wire.ConsumerTrying, hotfix); r.Failed != 0 || strings.Contains(s.readCache(), "hotfix") {
		s.t.Errorf("during the retries, the report is %+v and the cache %s", r, s.readCache())
	}
	p.says(s.t, "accept")
	s.expect(p, "change", "hotfix")
	s.awaitReport(p, wire.ConsumerHealthy, hotfix)

	s.put("web/mode", "bad")
	s.expect(p, "check", "bad")
	undone := s.put("web/mode", "hotfix")
	p.says(s.t, "no")
	s.awaitReport(p, wire.ConsumerHealthy, undone)
	s.stop(p, "hotfix") // and it has not checked the bad value again

	// A start doesn't wait if it has a cache.
	s.put("web/mode", "bad")
	p = s.start("RETRY_MS=3600000")
	s.checks(p, "bad", "no")
	s.expect(p, "check", "hotfix")
	undone = s.put("web/mode", "hotfix")
	p.says(s.t, "accept")
	s.expect(p, "started", "hotfix")
	s.awaitReport(p, wire.ConsumerHealthy, undone)
	s.stop(p, "hotfix")

	// When the time is over, the first change that has failed is to blame.
	p = s.startWith("hotfix", "RETRY_MS=1")
	bad := s.put("web/mode", "bad")
	s.expect(p, "check", "bad")
	later := s.put("web/mode", "later")
	p.says(s.t, "no")
	s.refusesUntil(p, "bad", "later") // a canary gets later writes only once it has failed
	p.says(s.t, "away")
	s.checks(p, "later", "away")
	if r := s.awaitReport(p, wire.ConsumerRefused, later); r.Failed < bad || r.Failed >= later {
		s.t.Errorf("it blames revision %d, want %d", r.Failed, bad)
	}
	s.changes(p, "later") // the retries outlast the refusal
	s.awaitReport(p, wire.ConsumerHealthy, later)
	s.stop(p, "later")
}

func takesPartInStages(s *configService) {
	canary := s.startWith("good")
	s.awaitReport(canary, wire.ConsumerHealthy, 0)
	other := s.startWith("good")
	s.awaitReport(other, wire.ConsumerHealthy, 0)

	ended := s.rollOut("bad")
	s.checks(canary, "bad", "no")
	ended(9, canary.name)

	// They share the cache. It must not get a value that is still on trial.
	s.rollOut("risky", "--bake", "10m")
	s.changes(canary, "risky")
	s.awaitReport(canary, wire.ConsumerHealthy, s.node.Entry(s.t, s.root+"web/mode").Revision)
	s.stop(s.startWith("good"), "good")
	s.stop(s.startWith("good", "FENCEKV_AUTH_TOKEN="+wire.NewSecret().Text), "good")
	newCode := s.start()
	s.checks(newCode, "good", "no")
	s.checks(newCode, "risky", "accept")
	s.expect(newCode, "started", "risky")
	s.awaitReport(newCode, wire.ConsumerHealthy, 0)
	s.stop(newCode, "risky")
	if cache := s.readCache(); strings.Contains(cache, "risky") {
		s.t.Errorf("a program that can't start without the change has cached it: %s", cache)
	}
	s.stop(other, "good")
	s.run("", "rollout", "accept", s.root+"web/")(0, "")
	harness.Await(s.t, "the cache has the accepted value", func() bool { return strings.Contains(s.readCache(), "risky") })

	s.put("local/mode", "fatal")
	s.checks(canary, "fatal", "crash")
	s.expect(canary, "change", "fatal")
	s.awaitEnd(canary, false)
}

func failsToStart(s *configService) {
	s.fails(s.start("OPTIONAL="), wire.CodeKeyNotFound)
	s.fails(s.start("LAYERS=foreign/,"+s.root+"local/"), wire.CodeForbidden)

	p := s.start()
	s.checks(p, "good", "no")
	s.fails(p, "")

	s.refuseAll(refusalOf(404, wire.CodeRouteNotFound))
	s.fails(s.start(), wire.CodeRouteNotFound)
}

func startsFromCache(s *configService) {
	s.stop(s.startWith("good"), "good")
	if info, err := os.Stat(s.cache); err != nil || info.Mode() != 0o600 {
		s.t.Fatalf("the cache is %v: %v", info, err)
	}

	bad := s.put("web/mode", "bad")
	p := s.start()
	s.checks(p, "bad", "no")
	s.checks(p, "good", "accept")
	s.expect(p, "started", "good")
	s.awaitReport(p, wire.ConsumerRefused, bad)
	s.stop(p, "good")

	// An edited cache is no longer the document that the program refuses.
	s.put("web/mode", "good")
	s.check(os.WriteFile(s.cache, []byte(strings.Replace(s.readCache(), `"good"`, `"edited"`, 1)), 0o600))
	p = s.start()
	s.checks(p, "good", "no")
	s.checks(p, "edited", "accept")
	s.expect(p, "started", "edited")
	s.awaitReport(p, wire.ConsumerRefused, bad)
	s.stop(p, "edited")

	// Another spelling of one endpoint is enough.
	own := `"` + s.gate.proxies[0].URL + `"`
	if !strings.Contains(s.readCache(), own) {
		s.t.Fatalf("the cache doesn't name %s: %s", own, s.readCache())
	}
	respelled := `"http://retired.example",` + strings.Replace(own, "http://127.0.0.1", "https://LocalHost.", 1)
	s.check(os.WriteFile(s.cache, []byte(strings.Replace(s.readCache(), own, respelled, 1)), 0o600))

	// The edit lasts only until the store has a document that works.
	s.refuseAll(fault{Do: "lose-request"})
	p = s.startWith("edited", "TIMEOUT_MS=1000")
	s.gate.setFaults(nil)
	s.changes(p, "good")
	s.awaitReport(p, wire.ConsumerHealthy, bad)
	s.stop(p, "good")
}

func ignoresBadCache(s *configService) {
	s.refuseAll(refusalOf(403, wire.CodeForbidden))
	valid := fmt.Sprintf(`{"format":1,"layers":["%sdefaults/","%[1]sweb/","%[1]slocal/"],"digest":"1","more":0,`+
		`"document":{"mode":"cached","db":{"id":%s}}}`, s.root, largeID)
	write := func(text string) error { return os.WriteFile(s.cache, []byte(text), 0o600) }
	s.check(write(valid))
	s.stop(s.startWith("cached"), "cached")

	link := filepath.Join(s.t.TempDir(), "link")
	s.check(os.Symlink(s.cache, link))
	s.fails(s.start("CACHE="+link), wire.CodeForbidden)
	flaws := map[string]func() error{
		"others may read it": func() error { return os.Chmod(s.cache, 0o640) },
		"it is cut short":    func() error { return write(valid[:len(valid)-1]) },
		"other layers":       func() error { return write(strings.Replace(valid, "web/", "mail/", 1)) },
	}
	if os.Geteuid() == 0 {
		flaws["another owner"] = func() error { return os.Chown(s.cache, 1, 1) }
	}
	for name, spoil := range flaws {
		s.t.Log(name)
		s.check(os.Remove(s.cache), write(valid), spoil())
		s.fails(s.start(), wire.CodeForbidden)
	}
}
