package httpapi_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/jobs"
)

const (
	twoLayers  = "/v1/config?layer=app/base/&layer=app/web/"
	webReports = "rollouts/app/web/@consumers/"
	asCanary   = "&consumer=" + webReports + "canary"
	asOther    = "&consumer=" + webReports + "other"
	jobType    = "Content-Type: " + jobs.ContentType
)

// layerSite has the layers app/base/ and app/web/, in simulated time.
type layerSite struct{ *site }

func withLayers(t *testing.T, test func(*testing.T, layerSite), change ...func(*httpapi.Config)) {
	synctest.Test(t, func(t *testing.T) {
		s := layerSite{newSite(t, change...)}
		s.node.do(t, &fsm.Raise{Level: fsm.Level5})
		s.commit("base/pool=1 base/rps=1 web/rps=2")
		test(t, s)
	})
}

func (s layerSite) config(query string) wire.Config {
	s.t.Helper()
	return decode[wire.Config](s.do("GET", twoLayers+query, "").is(200, ""))
}

// pollDuring returns the response to a long poll that waits while change runs. Only a 304 may take any time.
func (s *site) pollDuring(target, etag string, change func(), headers ...string) *answer {
	s.t.Helper()
	polled := make(chan *answer, 1)
	go func() { polled <- s.do("GET", target+"&wait=1m", "", append(headers, "If-None-Match: "+etag)...) }()
	synctest.Wait()
	equal(s.t, "responses before the change", 0, len(polled))
	start := time.Now()
	change()
	a := <-polled
	equal(s.t, "the poll has timed out", a.status == 304, time.Since(start) >= time.Minute)
	return a
}

func (s layerSite) next(query string, last wire.Config, change func()) wire.Config {
	s.t.Helper()
	return decode[wire.Config](s.pollDuring(twoLayers+query, last.ETag, change).is(200, ""))
}

// stage writes the record of a rollout with one stage before the last, and returns its revision.
func (s layerSite) stage(prefix string, change uint64, number int64, through uint64, changes ...string) uint64 {
	s.t.Helper()
	stages := &records.Stages{Stage: wire.Stage{Sizes: []string{"1"}, Number: number}, Through: through}
	record := records.Record{StoredPhase: wire.PhaseRolling, Revision: change, Stages: stages}
	changes = append(changes, rollouts.RecordKey(prefix)+"="+string(record.Encode()))
	return decode[wire.Committed](s.transact(changes...).is(200, wire.Applied)).Revision
}

func (s layerSite) metric(name string) string {
	return regexp.MustCompile(`\nfencekv_config_` + name + ` (.*)`).FindStringSubmatch(s.do("GET", "/metrics", "").body)[1]
}

// If this fails, a program gets another document than a template or an export of the same layers.
func TestLayersMerge(t *testing.T) {
	withLayers(t, func(t *testing.T, s layerSite) {
		s.commit("base/tls=false web/tls/cert=a base/log/level=1 web/log=off base/db/host=h web/db={}")
		s.putKinds("web/tag=1.10=string").is(200, wire.Applied)
		s.mustPutTTL("app/web/pool", "9")
		s.do("PUT", "/v1/kv/app/web/@job", "{}", jobType).is(201, wire.Applied)
		got := s.config("&origins&wait=1m")
		equal(t, "document", `{"db":{"host":"h"},"log":"off","pool":1,"rps":2,"tag":"1.10","tls":{"cert":"a"}}`, string(got.Document))
		const base, web = "app/base/", "app/web/"
		equal(t, "origins", map[string]string{"db/host": base, "pool": base, "log": web, "rps": web, "tag": web, "tls/cert": web}, got.Origins)
		// The Go client is slower with any other order.
		body := s.do("GET", twoLayers+"&origins", "").body
		equal(t, "the start of "+body, true, strings.HasPrefix(body, `{"document":`+string(got.Document)+`,"origins":{`))
		plain := s.config("")
		equal(t, "without origins", got, plain, "Origins", "ETag")
		equal(t, "origins that nobody asked for", nil, plain.Origins)
		s.do("GET", twoLayers, "", "If-None-Match: "+strings.TrimSuffix(plain.ETag, `"`)+`-zstd"`).is(304, "")
		s.do("GET", twoLayers, "", "If-None-Match: W/"+plain.ETag).is(304, "").has("ETag", plain.ETag).has(wire.HeaderStore, plain.Store)
	})
}

// If this fails, a mistake in a request is ignored.
func TestLayersRefuseBadRequests(t *testing.T) {
	s := newSite(t)
	for query, field := range map[string]string{
		"": "layer", "layer=": "layer", "layer=a": "layer", "layer=a//": "layer", "layer=%FF/": "layer", "layer=a/&layer=a/": "layer",
		"layer=a/&optional=b/": "optional", "layer=a/&consumer=x": "consumer", "layer=rollouts/" + asCanary: "consumer",
		"layer=a/&consistency=stale": "consistency", "layer=a/&wait=1h": "wait", "layer=a/&wait=1s&wait=2s": "wait",
	} {
		equal(t, query, field, s.do("GET", "/v1/config?"+query, "").fails(wire.CodeInvalidRequest).Field)
	}
}

// If this fails, a program runs without its secrets, or can't refuse the rollout that has deleted them.
func TestLayersHaveNoGaps(t *testing.T) {
	withLayers(t, func(t *testing.T, s layerSite) {
		s.mustPutTTL("app/web/server", "up")
		var emptied uint64
		p := s.pollDuring(twoLayers, s.config("").ETag, func() { emptied = s.commit("-web/rps") }).has("ETag", "").fails(wire.CodeKeyNotFound)
		equal(t, "facts", wire.Facts{Resource: "app/web/", Revision: emptied}, p.Facts, "ETag", "Store")
		equal(t, "failures", "1", s.metric(`failures_total\{code="key_not_found"\}`))
		equal(t, "optional", `{"pool":1,"rps":1}`, string(s.config("&optional=app/web/").Document))
		s.do("GET", twoLayers, "", "If-None-Match: *").fails(wire.CodeKeyNotFound)
		s.pollDuring(twoLayers, p.ETag, func() {}).is(304, "")

		change := s.stage("app/web/", 0, 1, 0, "app/web/rps=3")
		p = s.do("GET", twoLayers, "").fails(wire.CodeKeyNotFound)
		equal(t, "held", []uint64{change}, p.Held)
		s.pollDuring(twoLayers, p.ETag, func() { s.stage("app/web/", change, 2, 0) }).is(200, "")

		s.stage("app/web/", 0, 1, 0, "app/web/rps=4")
		equal(t, "held back", `{"pool":1,"rps":3}`, string(s.config("").Document))
		s.node.do(t, &fsm.Erase{Key: "app/web/rps"})
		equal(t, "etag after an erase", "", s.do("GET", twoLayers, "").fails(wire.CodeCompacted).ETag)
	})
}

// If this fails, one request can make a node build a response of any size.
func TestLayersShareTheLimit(t *testing.T) {
	withLayers(t, func(t *testing.T, s layerSite) {
		value := strings.Repeat("x", int(fsm.DefaultSettings().MaxValue))
		for i := range wire.MaxDocumentBytes / len(value) {
			s.do("PUT", fmt.Sprint("/v1/kv/app/", []string{"base/", "web/"}[i%2], i), value).is(201, wire.Applied)
		}
		p := s.do("GET", twoLayers, "").fails(wire.CodeLimitExceeded)
		equal(t, "limit", "document_bytes", p.Limit)
		s.do("GET", twoLayers, "", "If-None-Match: "+p.ETag).is(304, "")
	})
}

// If this fails, a rollout waits for a report that never comes, or a program reloads for nothing.
func TestLayersWakeForReports(t *testing.T) {
	withLayers(t, func(t *testing.T, s layerSite) {
		for name, change := range map[string]func(){
			"an overridden default": func() { s.commit("base/rps=7") },
			"the same value":        func() { s.commit("web/rps=2") },
			"a key that expires":    func() { s.mustPutTTL("app/web/server", "up") },
			"a restore":             func() { s.do("POST", "/v1/restore", s.do("GET", "/v1/backup", "").body).is(200, wire.Applied) },
		} {
			before := s.config(asCanary)
			after := s.next(asCanary, before, change)
			equal(t, "digest after "+name, before.Digest, after.Digest)
			equal(t, "revision after "+name, s.node.state.Revision(), after.Revision)
		}
		s.pollDuring(twoLayers, s.config("").ETag, func() { s.mustPutTTL("app/web/other", "up") }).is(304, "")
		s.pollDuring(twoLayers+asCanary, s.config(asCanary).ETag, func() {
			s.commit("elsewhere=1")
			s.mustPutTTL(webReports+"canary", "{}")
			s.do("PUT", "/v1/kv/app/web/@job", "{}", jobType).is(201, wire.Applied)
		}).is(304, "")
	})
}

// If this fails, a change in stages reaches a program early or never, or each consumer costs a merge.
func TestLayersInStages(t *testing.T) {
	withLayers(t, func(t *testing.T, s layerSite) {
		s.mustPutTTL(webReports+"canary", "{}")
		first := s.config(asCanary)
		s.mustPutTTL(webReports+"other", "{}")
		var ofWeb uint64
		held := s.next(asCanary, first, func() { ofWeb = s.stage("app/web/", 0, 1, 0, "app/web/rps", "app/web/pool=5") })
		equal(t, "digest", first.Digest, held.Digest)
		ofBase := s.stage("app/base/", 0, 1, 0, "app/base/rps=8")
		held = s.config(asCanary)
		equal(t, "held", []uint64{ofWeb, ofBase}, held.Held)

		admitted := s.next(asCanary, held, func() { s.stage("app/web/", ofWeb, 1, first.Revision) })
		equal(t, "canary", wire.Config{Document: []byte(`{"pool":5,"rps":1}`), Held: []uint64{ofBase}, Canary: true}, admitted, "Digest", "ETag", "Store", "Revision")
		for _, query := range []string{"", asOther, asOther + "-without-report"} {
			equal(t, "others", held, s.config(query), "ETag", "Revision")
		}
		proven := s.next(asCanary, admitted, func() { s.stage("app/web/", ofWeb, 2, first.Revision) })
		equal(t, "after the last stage", s.config(asOther), proven)
		equal(t, "merges", "2", s.metric("merges_total"))
		last := s.next("", s.config(""), func() { s.stage("app/base/", ofBase, 2, 0) })
		equal(t, "document", `{"pool":5,"rps":8}`, string(last.Document))
	})
}

// If this fails, somebody reads a layer through the cache or an open poll, without the right to it.
func TestLayersNeedEveryRight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t)
		g.as("ops", "POST", "/v1/txn", txnOf("app/base/a=1", "app/web/b=2")).is(200, wire.Applied)
		g.as("ops", "GET", twoLayers, "").is(200, "")
		g.as("web", "GET", twoLayers+"&optional=app/base/", "").fails(wire.CodeForbidden)
		const own = "/v1/config?layer=app/web/"
		g.as("web", "GET", own+"&layer=app/base/", "").fails(wire.CodeForbidden)
		revoke := func() { g.change(&fsm.ChangeAccess{RemoveCredentials: []string{g.secrets["web"].ID}}) }
		g.pollDuring(own, g.as("web", "GET", own, "").header.Get("ETag"), revoke, g.bearer("web")).fails(wire.CodeUnauthenticated)
	})
}

// If this fails, merged documents fill a node's memory, or one that doesn't fit can't be read.
func TestLayersCacheIsLimited(t *testing.T) {
	withLayers(t, func(t *testing.T, s layerSite) {
		s.config("")
		one := s.metric("cache_bytes")
		for _, value := range []string{"3", "4", `"` + strings.Repeat("x", 2000) + `"`} {
			s.commit("web/rps=" + strings.Trim(value, `"`))
			equal(t, "document", `{"pool":1,"rps":`+value+"}", string(s.config("").Document))
			equal(t, "bytes", one, s.metric("cache_bytes"))
		}
		equal(t, "the cache is empty", false, one == "0")
		time.Sleep(2 * time.Minute)
		equal(t, "bytes when idle", "0", s.metric("cache_bytes"))
	}, func(c *httpapi.Config) { c.MaxAnswers = 2000 })
}

// If this fails, a node's caches give a program old values, or nodes disagree on an ETag.
func TestLayersAgreeWithNewNode(t *testing.T) {
	withLayers(t, func(t *testing.T, s layerSite) {
		r := rand.New(rand.NewPCG(1, 2))
		s.mustPutTTL(webReports+"canary", "{}")
		staged := map[string]uint64{}
		for step := range 150 {
			prefix := pick(r, []string{"app/base/", "app/web/", "app/elsewhere/"})
			key := prefix + pick(r, []string{"a", "b", "a/x"})
			switch r.IntN(4) {
			case 0:
				s.transact(fmt.Sprint(key, "=", step)).is(200, wire.Applied)
			case 1:
				s.do("DELETE", "/v1/kv/"+key, "")
			case 2:
				staged[prefix] = s.stage(prefix, 0, 1, 0, fmt.Sprint(key, "=", step))
			case 3:
				s.stage(prefix, staged[prefix], 1+r.Int64N(2), s.node.state.Revision())
			}
			fresh := layerSite{&site{t: t, node: s.node, handler: newHandler(t, httpapi.Config{Node: s.node})}}
			awaitFirstRead(t, fresh.handler, s.node)
			query := pick(r, []string{"", asCanary, asOther})
			equal(t, fmt.Sprint("step ", step), fresh.config(query), s.config(query))
			fresh.handler.Drain()
			fresh.handler.Close()
		}
	})
}

// If this fails, only the first reader of a secret is in the audit log, or a secret that nobody got.
func TestLayersAuditEachReader(t *testing.T) {
	var logged []string
	withLayers(t, func(t *testing.T, s layerSite) {
		s.config("")
		s.config(asCanary)
		equal(t, "merges", "1", s.metric("merges_total"))
		equal(t, "keys", []string{`["app/base/pool"]`, `["app/base/pool"]`}, logged)
	}, func(c *httpapi.Config) {
		c.AuditReads = []string{"app/base/"}
		c.LogRead = func(line []byte) { logged = append(logged, string(regexp.MustCompile(`\[".*?\]`).Find(line))) }
	})
}

// If this fails, each change costs a fleet twice the writes, or a rollout can't tell whom its change has killed.
func TestWhoSkipsTrying(t *testing.T) {
	record := func(phase string) string {
		return string((&records.Record{StoredPhase: phase, Revision: 1}).Encode())
	}
	put := func(s layerSite) { s.commit("web/rps=3") }
	rollOut := func(prefix, phase string) func(layerSite) {
		return func(s layerSite) {
			s.transact("app/web/rps=3", rollouts.RecordKey(prefix)+"="+record(phase)).is(200, wire.Applied)
		}
	}
	healthy := wire.ConsumerReport{State: wire.ConsumerHealthy}
	for name, c := range map[string]struct {
		said   wire.ConsumerReport
		change func(layerSite)
		skips  bool
	}{
		"a plain write":            {healthy, put, true},
		"a finished rollout":       {healthy, rollOut("app/web/", wire.PhaseDone), true},
		"another's rollout":        {healthy, rollOut("app/api/", wire.PhaseRolling), true},
		"a rollout without stages": {healthy, rollOut("app/base/", wire.PhaseRolling), false},
		"a rollout above":          {healthy, rollOut("app/", wire.PhaseBaking), false},
		"a rollout inside":         {healthy, rollOut("app/web/db/", wire.PhaseRolling), false},
		"a first part":             {healthy, func(s layerSite) { s.commit("base/pool=2", "Change-Id: a") }, false},
		"a part that deletes":      {healthy, func(s layerSite) { s.commit("-base/pool", "Change-Id: a") }, false},
		"a change that was held":   {wire.ConsumerReport{State: wire.ConsumerHealthy, Held: []uint64{1}}, put, false},
		"another store's report":   {wire.ConsumerReport{State: wire.ConsumerHealthy, Revision: 1 << 40}, put, false},
		"a restore": {healthy, func(s layerSite) {
			before := s.config(asOther).Revision
			s.do("POST", "/v1/restore", s.do("GET", "/v1/backup", "").body).is(200, wire.Applied)
			s.report("other", wire.ConsumerReport{State: wire.ConsumerHealthy, Revision: before})
		}, false},
		"no report":      {wire.ConsumerReport{}, put, false},
		"a refusal":      {wire.ConsumerReport{State: wire.ConsumerRefused}, put, false},
		"a health check": {wire.ConsumerReport{State: wire.ConsumerHealthy, HasCheck: true}, put, false},
	} {
		withLayers(t, func(t *testing.T, s layerSite) {
			s.report("older", healthy)
			equal(t, "beside nodes that can't make up for it", false, s.config("&consumer="+webReports+"older").SkipTrying)
			s.node.do(t, &fsm.Raise{Level: fsm.Level7})
			s.commit("base/earlier=1", "Change-Id: earlier")
			c.said.Prefixes, c.said.Stages = []string{"app/base/", "app/web/"}, true
			c.said.Revision += s.config(asOther).Revision
			if c.said.State != "" {
				s.report("other", c.said)
			}
			c.change(s)
			equal(t, name, c.skips, s.config(asOther).SkipTrying)
		})
	}
}
