package httpapi_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// withCanaries is withLayers with a leader that keeps the records.
func withCanaries(t *testing.T, test func(*testing.T, layerSite)) {
	withLayers(t, func(t *testing.T, s layerSite) {
		go s.handler.Lead()
		defer s.handler.Drain()
		time.Sleep(time.Second) // until it has noticed that its node leads
		test(t, s)
	})
}

// reportChecked stores the report of a consumer with a health check, about the keys of a response.
func (s layerSite) reportChecked(name, state string, got, passed wire.Config) {
	s.t.Helper()
	s.report(name, wire.ConsumerReport{
		Name: name, Prefixes: []string{"app/base/", "app/web/"}, State: state, Stages: true, HasCheck: true,
		Revision: got.Revision, Held: got.Held, Running: passed.Revision, RunningHeld: passed.Held,
	})
}

func (s layerSite) report(name string, r wire.ConsumerReport) {
	s.t.Helper()
	value, _ := json.Marshal(r)
	body := fmt.Sprintf(`{"holder":%q,"ttlMs":600000,"replace":true,"contentType":"application/json","value":%q}`, name, value)
	a := s.do("POST", "/v1/acquire/"+webReports+name, body)
	equal(s.t, "the report is stored: "+a.body, 2, a.status/100)
	synctest.Wait() // for the leader
}

func (s layerSite) startChecked(name string) wire.Config {
	s.t.Helper()
	got := s.config("&consumer=" + webReports + name)
	s.reportChecked(name, wire.ConsumerHealthy, got, got)
	return got
}

// If this fails, doctor blames each layer of a service for a bad write in one of them.
func TestFailedCanaryCountsInOneLayer(t *testing.T) {
	withCanaries(t, func(t *testing.T, s layerSite) {
		s.startChecked("other")
		old := s.startChecked("canary")
		tried := s.next(asCanary, old, func() { s.commit("web/rps=3") })
		s.reportChecked("canary", wire.ConsumerRefused, tried, old)
		metrics := s.do("GET", "/metrics", "").body
		equal(t, "the layer with the write", true, strings.Contains(metrics, `fencekv_canary_waiting{prefix="app/web/",state="refused"} 1`))
		equal(t, "the number of layers", 1, strings.Count(metrics, "fencekv_canary_waiting{"))
	})
}

// If this fails, a bad write reaches a program that runs or starts, or a good one never does.
func TestLayersWaitForCanary(t *testing.T) {
	withCanaries(t, func(t *testing.T, s layerSite) {
		const before, after = `{"pool":1,"rps":2}`, `{"pool":1,"rps":3}`
		other, old := s.startChecked("other"), s.startChecked("canary")
		tried := s.next(asCanary, old, func() { s.commit("web/rps=3") })
		equal(t, "the canary's document", after, string(tried.Document))
		equal(t, "it must not be cached", true, tried.Canary)
		s.reportChecked("canary", wire.ConsumerTrying, tried, old)

		s.pollDuring(twoLayers+asOther, other.ETag, func() {}).is(304, "").has("ETag", other.ETag)
		equal(t, "a plain read", after, string(s.config("").Document))
		started := s.config("&consumer=" + webReports + "new")
		equal(t, "a new consumer's document", before, string(started.Document))
		equal(t, "what is held from it", []uint64{tried.Revision - 1}, started.Held) // the record has followed the write
		equal(t, "the metric", true, strings.Contains(s.do("GET", "/metrics", "").body, `fencekv_canary_waiting{prefix="app/web/",state="trying"} 1`))

		released := s.next(asOther, other, func() { s.reportChecked("canary", wire.ConsumerHealthy, tried, tried) })
		equal(t, "the other's document", after, string(released.Document))
		equal(t, "it must not be cached", false, released.Canary || s.config(asCanary).Canary)
	})
}

// If this fails, a program tries values a second time that it has just refused, because it has become their canary.
func TestCanaryGetsNoValuesTwice(t *testing.T) {
	withLayers(t, func(t *testing.T, s layerSite) {
		old := s.startChecked("canary")
		time.Sleep(time.Minute)
		refused := s.next(asCanary, old, func() { s.commit("web/rps=bad") })
		equal(t, "the mark before the service has a record", false, refused.Canary)
		s.reportChecked("canary", wire.ConsumerRefused, refused, old)

		go s.handler.Lead()
		defer s.handler.Drain()
		s.pollDuring(twoLayers+asCanary, refused.ETag, func() { time.Sleep(time.Second) }).is(304, "").has("ETag", refused.ETag)
		equal(t, "the mark for a caller that lacks the values", true, s.config(asCanary).Canary)
		undone := s.next(asCanary, refused, func() { s.commit("web/rps=2") })
		equal(t, "the document after the undo", string(old.Document), string(undone.Document))
	})
}

// If this fails, a frozen canary holds a write up for ever.
func TestNextCanaryBeginsWithoutAWrite(t *testing.T) {
	withCanaries(t, func(t *testing.T, s layerSite) {
		s.node.wallOffset = time.Since(time.UnixMilli(fakeStartMs + s.node.clockMs))
		other := s.startChecked("other")
		s.startChecked("canary")
		began := time.Now()
		s.next(asOther, other, func() { s.commit("web/rps=3") })
		equal(t, "the wait", 30*time.Second, time.Since(began).Round(time.Second))
	})
}

// If this fails, a canary waits for the deliveries to a large fleet, and all its service waits for the canary.
func TestCanarySkipsTheQueue(t *testing.T) {
	withCanaries(t, func(t *testing.T, s layerSite) {
		const crowd = 300
		s.startChecked("other")
		s.startChecked("canary")
		done := make(chan struct{}, crowd)
		for n := range crowd {
			target := fmt.Sprint("/v1/config?layer=app/base/&consumer=rollouts/app/base/@consumers/", n)
			etag := decode[wire.Config](s.do("GET", target, "").is(200, "")).ETag
			go func() {
				s.do("GET", target+"&wait=1m", "", "If-None-Match: "+etag)
				done <- struct{}{}
			}()
		}
		synctest.Wait()
		s.commit("base/rps=1")
		old := s.config(asCanary)
		s.reportChecked("canary", wire.ConsumerHealthy, old, old)
		began := time.Now()
		s.next(asCanary, old, func() { s.commit("web/rps=3") })
		equal(t, "the wait", 0, time.Since(began))
		for range crowd {
			<-done
		}
	})
}

// If this fails, a consumer that reads its keys itself uses a bad write, or never learns of its release.
func TestAdmissionWaitsForCanary(t *testing.T) {
	withCanaries(t, func(t *testing.T, s layerSite) {
		ask := func(revision uint64, query string) wire.Admission {
			target := fmt.Sprint("/v1/admission?prefix=app/base/%0Aapp/web/&revision=", revision, query)
			return decode[wire.Admission](s.do("GET", target, "").is(200, ""))
		}
		s.startChecked("other")
		s.startChecked("second")
		old := s.startChecked("canary")
		s.commit("web/rps=bad")
		synctest.Wait()
		bad := s.config(asCanary)
		held := ask(bad.Revision, asOther)
		equal(t, "held", []uint64{bad.Revision - 1}, held.Held) // the record has followed the write
		equal(t, "its value", "2", *held.Keys[0].Value.Value)

		s.reportChecked("canary", wire.ConsumerRefused, bad, old)
		s.commit("web/rps=3")
		synctest.Wait()
		good := s.config(asCanary)
		polled := make(chan wire.Admission)
		go func() {
			polled <- ask(good.Revision, fmt.Sprint(asOther, "&wait=1m&held=", bad.Revision-1, ",", good.Revision-1))
		}()
		synctest.Wait()
		began := time.Now()
		s.reportChecked("canary", wire.ConsumerHealthy, good, good)
		released := <-polled
		equal(t, "the wait", 0, time.Since(began))
		equal(t, "held after the release", 0, len(released.Held)+len(released.Keys))
		equal(t, "the release raises the revision", true, released.Revision > good.Revision)
		equal(t, "keys with the bad value are outdated", true, ask(bad.Revision, asOther).Outdated)
	})
}

// If this fails, consumers that reach a restored store late get its values unchecked, or never without a report.
func TestLateConsumersWaitForCanary(t *testing.T) {
	withCanaries(t, func(t *testing.T, s layerSite) {
		s.node.wallOffset = time.Since(time.UnixMilli(fakeStartMs + s.node.clockMs))
		s.startChecked("canary")
		image := s.do("GET", "/v1/backup", "").is(200, "").body
		s.commit("web/rps=3")
		old := s.config(asOther)
		s.do("POST", "/v1/restore", image).is(200, wire.Applied)
		time.Sleep(time.Minute)

		admission := fmt.Sprint("/v1/admission?prefix=app/base/%0Aapp/web/&revision=", s.config("").Revision)
		equal(t, "the status of an admission", 410, s.do("GET", admission+asCanary+"&canary=false", "").status)
		began := time.Now()
		restored := s.next(asOther, old, func() {})
		equal(t, "the wait for a report", 20*time.Second, time.Since(began))

		s.reportChecked("canary", wire.ConsumerRefused, restored, old)
		for range 2 {
			polls := admission + "&wait=1s&canary=true&consumer=" + webReports + "late"
			equal(t, "the status beside a failing canary", 410, s.do("GET", polls, "").status)
			time.Sleep(time.Minute)
		}
	})
}
