//go:build linux

package ui

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// timedPages has each page with texts that show that all its cards have loaded.
var timedPages = []struct {
	name, route string
	texts       []string
}{
	{"none", "none?again", []string{"No such page"}},
	{"overview", "overview", []string{"tried to write", "Consumers are programs", "No folder has a quota", "No credential expires", "voters are ready", "Release 4"}},
	{"timelines", "timeline", []string{"Recent locks", "refused token", "granted worker-"}},
	{"timeline", "timeline?resource=jobs/", []string{"Earlier", "Events, newest first", "Fence raised"}},
	{"locks", "locks", []string{"Next page"}},
	{"lock", "locks?resource=jobs/7", []string{"worker-7", "No other store"}},
	{"keys", "keys", []string{"app/"}},
	{"folder", "keys?key=app/service-3/", []string{"10 healthy", "https://host-", "Updated section-0/", "service-0/"}},
	{"key", "keys?key=app/service-3/section-0/setting-0", []string{"Release 4", "https://host-", "service-0/"}},
	{"merged", "merged?prefix=app/service-3/&prefix=app/service-4/", []string{"at revision"}},
	{"compare", "compare?left=app/service-3/&right=app/service-4/", []string{"at revision"}},
	{"servers", "servers", []string{"Registered by"}},
	{"refusals", "refusals", []string{"Older", "came too late"}},
	{"cluster", "cluster", []string{"Disk latency", "voters are ready", "this node"}},
	{"access", "access", []string{"Principals", "team-0", "None found"}},
}

// BenchmarkPages measures what it costs to load the console, to open each page, and to leave it open for a second.
// The page "none" shows what the session and an idle node cost. Run it with -benchtime 10x, for the slowest poll.
func BenchmarkPages(b *testing.B) {
	for _, scale := range []int{1, 10} {
		b.Run(fmt.Sprint("keys=", 1000*scale), func(b *testing.B) {
			n := harness.StartProtected(b, 1).Nodes[0]
			fillStore(b, n, scale)
			window := newTab(b)
			window.call("Performance.enable", map[string]any{"timeDomain": "threadTicks"}, nil)
			window.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": fmt.Sprintf(
				`sessionStorage.setItem("fencekv.secret", %q); performance.setResourceTimingBufferSize(1e6)`, n.Client.Secret)}, nil)
			window.do(chromedp.Navigate(n.URL + "/ui/#/none"))
			window.see("No such page")
			b.Run("reload", func(b *testing.B) {
				p := &tab{b, window.ctx}
				for b.Loop() {
					before := costs{"node-ms": processorMillis(b, n)} // the tab's figures begin again
					p.do(chromedp.Reload())
					p.see("No such page")
					costsSoFar(p, n).report(b, before, 1, "/open")
				}
			})
			for _, page := range timedPages {
				b.Run(page.name, func(b *testing.B) {
					p := &tab{b, window.ctx}
					p.visit("#/none")
					before := costsSoFar(p, n)
					p.visit("#/" + page.route)
					p.see(page.texts...)
					opened := costsSoFar(p, n)
					for b.Loop() {
						time.Sleep(time.Second)
					}
					costsSoFar(p, n).report(b, opened, b.Elapsed().Seconds(), "/s")
					opened.report(b, before, 1, "/open")
				})
			}
		})
	}
}

// fillStore gives a store, for each unit of scale, 1,000 keys of 20 services with five releases and ten consumers each,
// 100 locks that have each refused a late write, 50 registered servers and 30 principals.
func fillStore(b *testing.B, n *harness.Node, scale int) {
	awaitLevel2(b, n)
	for service := range 20 * scale {
		prefix := fmt.Sprintf("app/service-%d/", service)
		var revision uint64
		for release := range 5 {
			values := map[string]string{}
			for i := 0; i < 50; i += 1 + 3*release {
				values[fmt.Sprintf("section-%d/setting-%d", i%5, i)] = fmt.Sprintf("https://host-%d.example.com/v%d", i*service%7, release)
			}
			revision = commit(b, n.Client, prefix, fmt.Sprint("Release ", release), values)
		}
		for i := range 10 {
			register(b, n.Client, fmt.Sprintf("rollouts/%s@consumers/%d", prefix, i), fmt.Sprintf(
				`{"name":"web-%d-%d","prefixes":[%q],"state":"healthy","revision":%d,"running":%[4]d,"startedMs":1}`, service, i, prefix, revision))
		}
	}
	for i := range 100 * scale {
		job := fmt.Sprint("jobs/", i)
		late := harness.Decode[wire.Granted](b, n.Acquire(b, job, nil, wire.Acquire{Holder: "slow", TTLMs: 600_000}))
		n.Release(b, job, nil, late.LeaseID)
		n.Acquire(b, job, nil, wire.Acquire{Holder: fmt.Sprint("worker-", i), TTLMs: 600_000})
		n.Put(b, job, "late", harness.Header{wire.HeaderToken: fmt.Sprint(late.Token)})
	}
	for i := range 50 * scale {
		register(b, n.Client, fmt.Sprint("servers/web/", i), fmt.Sprintf("10.0.%d.%d:8080", i/250, i%250))
	}
	for i := range 30 * scale {
		addPrincipal(b, n, fmt.Sprint("team-", i), fmt.Sprintf("app/service-%d/", i), "read", "write")
	}
}

// costs are totals by their unit. Times are processor time: of the tab's main thread, and of the node.
type costs map[string]float64

func costsSoFar(p *tab, n *harness.Node) costs {
	var tab struct {
		Metrics []struct {
			Name  string  `json:"name"`
			Value float64 `json:"value"`
		} `json:"metrics"`
	}
	p.call("Performance.getMetrics", map[string]any{}, &tab)
	units := map[string]string{"TaskDuration": "task-ms", "ScriptDuration": "script-ms", "LayoutDuration": "layout-ms", "RecalcStyleDuration": "layout-ms"}
	c := costs{"node-ms": processorMillis(p.t, n)}
	for _, metric := range tab.Metrics {
		if unit, ok := units[metric.Name]; ok {
			c[unit] += 1000 * metric.Value
		}
	}
	for _, size := range eval[[]float64](p, `performance.getEntriesByType("resource").map((entry) => entry.transferSize)`) {
		c["requests"]++
		c["kB"] += size / 1000
	}
	return c
}

func (c costs) report(b *testing.B, before costs, divisor float64, per string) {
	b.ReportMetric(0, "ns/op")
	for unit, total := range c {
		b.ReportMetric((total-before[unit])/divisor, unit+per)
	}
}

// processorMillis adds up the node's threads, because the figure for a process has steps of 10 ms.
func processorMillis(t testing.TB, n *harness.Node) (sum float64) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", n.Pid()))
	for _, thread := range threads {
		var nanoseconds float64
		text, err := os.ReadFile(thread)
		if err == nil {
			_, err = fmt.Fscan(strings.NewReader(string(text)), &nanoseconds)
		}
		if err != nil {
			t.Fatal(err)
		}
		sum += nanoseconds / 1e6
	}
	return sum
}
