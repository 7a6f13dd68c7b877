//go:build linux

package ui

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, whoever throws a kill switch in the console believes that it works where it doesn't.
func TestConfirmationIsTrue(t *testing.T) {
	t.Parallel()
	n := startProtected(t)
	both := signInTeam(t, n)
	for name, p := range map[string]*tab{"admin": both.admin, "oncall": both.oncall} {
		// begin makes a service, and returns how its instances report. One that is cut off reports for a second.
		begin := func(service string) (report func(instance string, isCutOff bool)) {
			layer := fmt.Sprintf("app/%s-%s/", name, service)
			commit(t, n.Client, layer, "First values", map[string]string{"workers": "4"})
			p.visit("#/keys?key=" + layer + "workers")
			p.see(layer + "workers")
			tokens := map[string]uint64{}
			return func(instance string, isCutOff bool) {
				revision := commit(t, n.Client, "clock/", "", map[string]string{"tick": "1"})
				key := "rollouts/secrets/" + layer + "@consumers/" + instance
				value := fmt.Sprintf(`{"name":%q,"prefixes":[%q,"secrets/%[2]s"],"state":"healthy","revision":%d,"running":%[3]d,"startedMs":1,"stages":true}`,
					instance, layer, revision)
				switch {
				case isCutOff:
					n.Acquire(t, key, nil, wire.Acquire{Holder: instance, TTLMs: 1000, Value: &value})
					harness.Await(t, "a dropped consumer", func() bool { return statusOf(t, n, layer).Counts.Dropped == 1 })
				case tokens[instance] == 0:
					tokens[instance] = register(t, n.Client, key, value).Token
				default:
					harness.Decode[wire.Written](t, n.Put(t, key, value, harness.Header{wire.HeaderToken: fmt.Sprint(tokens[instance])}))
				}
			}
		}
		throw := func() {
			p.review("0", "Kill switch")
			p.click("[name=now]")
			p.press("Save")
			p.see("The change was applied")
		}
		confirms := func(tone string, texts ...string) {
			t.Helper()
			p.see(texts...)
			p.await(fmt.Sprintf(`((e) => e.matches(".%s") && !/\ball\b|It has arrived/i.test(e.innerText))(document.querySelector("[data-key=progress] .notice"))`, tone))
			p.checkNames("progress")
			p.closeResult()
		}

		report := begin("cutoff")
		report("web-1", false)
		report("web-2", true)
		throw()
		report("web-1", false)
		p.see("Some consumers may lack it")
		if p == both.oncall {
			p.checkLooks("progress-silent")
		}
		confirms("warn", "The one consumer that reports has the write", "web-2 (last report")

		begin("expired")("web-1", true)
		throw()
		confirms("danger", "No consumer confirms it", "web-1 (last report")

		report = begin("overridden")
		commit(t, n.Client, "secrets/app/"+name+"-overridden/", "", map[string]string{"workers": "9"})
		report("web-1", false)
		throw()
		report("web-1", false)
		if p == both.admin {
			p.see("The layer secrets/app/admin-overridden/ overrides it")
		}
		confirms("danger", "No consumer uses it", "overrides it")

		// The dialog has already said that the write has arrived.
		report = begin("replaced")
		report("web-1", false)
		throw()
		report("web-1", false)
		p.see("It has arrived")
		kim := n.Client
		kim.Secret = addPrincipal(t, n, "kim-"+name, "app/", "read", "write")
		commit(t, kim, "app/"+name+"-replaced/", "It was bad", map[string]string{"workers": "4"})
		report("web-1", false)
		confirms("warn", "It was replaced", "kim-"+name+" has replaced the value")
	}
}
