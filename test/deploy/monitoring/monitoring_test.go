//go:build linux

// Package monitoring tests the alert rules and the dashboard on what Prometheus scrapes from a real cluster.
package monitoring

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

const (
	rulesFile = "deploy/prometheus/alerts.yaml"
	runbook   = "docs/operate/runbook.md"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }

// If this fails, operators who follow docs/operate/runbook.md get empty panels, false alarms or no alarms.
func TestMonitoring(t *testing.T) {
	machine.NeedTools(t, "prometheus", "promtool")
	s := startSite(t)
	s.work(t)
	before := s.scrape(t)
	s.work(t)
	healthy := extend(before, s.scrape(t))

	t.Run("alerts", func(t *testing.T) { checkAlerts(t, healthy) })
	t.Run("dashboard", func(t *testing.T) { checkDashboard(t, s) })
	t.Run("table of metrics", func(t *testing.T) { checkTable(t, healthy) })
}

// If this fails, an alert's link doesn't lead to advice in the installed manual.
func TestEachAlertIsInRunbook(t *testing.T) {
	var want, got []string
	for _, r := range readRules(t) {
		if link := r.Annotations["runbook_url"]; link != "file:///usr/share/doc/fencekv/"+runbook+"#"+strings.ToLower(r.Alert) {
			t.Errorf("%s links to %q", r.Alert, link)
		}
		want = append(want, r.Alert)
	}
	headingWithText := regexp.MustCompile(`(?m)^### (Fencekv\w+)\n\n[^#]`)
	for _, match := range headingWithText.FindAllStringSubmatch(readFile(t, runbook), -1) {
		got = append(got, match[1])
	}
	slices.Sort(want)
	slices.Sort(got)
	if diff := cmp.Diff(slices.Compact(want), got); diff != "" {
		t.Errorf("headings of the runbook (-want +got):\n%s", diff)
	}
}

// checkDashboard runs all queries with promtool. Each must find data, but only for the chosen cluster.
func checkDashboard(t *testing.T, s *site) {
	var dashboard struct {
		Panels []struct {
			Title, Type string
			Targets     []struct{ RefID, Expr string }
		}
	}
	must(t, json.Unmarshal([]byte(readFile(t, "deploy/grafana/dashboard.json")), &dashboard))
	var names, queries []string
	for _, panel := range dashboard.Panels {
		if panel.Type != "row" && len(panel.Targets) == 0 {
			t.Errorf("%q has no query", panel.Title)
		}
		for _, target := range panel.Targets {
			// The comparison drops NaN, which a panel shows as no data.
			name := fmt.Sprintf("%s (%s), query %s", panel.Title, panel.Type, target.RefID)
			queries = append(queries, fmt.Sprintf(`label_replace(count((%s) >= 0), "query", %q, "", "")`, target.Expr, name))
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for cluster, want := range map[string][]string{"main": names, "other": nil} {
		expr := strings.NewReplacer("$cluster", cluster, "$__rate_interval", "5m").Replace(strings.Join(queries, " or\n"))
		var found []sample
		must(t, json.Unmarshal([]byte(machine.Run(t, "promtool", "query", "instant", "-o", "json", s.prometheus, expr)), &found))
		var got []string
		for _, f := range found {
			got = append(got, f.Metric["query"])
		}
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("queries with data for the cluster %q (-want +got):\n%s", cluster, diff)
		}
	}
}

// checkTable compares the metrics of the nodes with those in the docs.
func checkTable(t *testing.T, scraped []series) {
	// These appear only with their first event.
	served := map[string]bool{"fencekv_principal_refusals_total": true, "fencekv_principal_throttled_total": true, "fencekv_watch_ends_total": true}
	served["fencekv_refusal_causes"] = true    // it has a series only while a consumer fails
	served["fencekv_sickness_causes"] = true   // or is sick
	served["fencekv_unseen_principals"] = true // or may not report
	served["fencekv_change_continued"] = true  // or while a node continues a rollout
	served["fencekv_canary_waiting"] = true    // or while consumers wait for a canary
	histogramPart := regexp.MustCompile(`_(bucket|sum|count)$`)
	for _, s := range scraped {
		if strings.HasPrefix(s.name(), "fencekv_") {
			served[histogramPart.ReplaceAllString(s.name(), "")] = true
		}
	}
	documented := regexp.MustCompile(`fencekv_\w+`).FindAllString(page.Section(readFile(t, runbook), "Metrics"), -1)
	slices.Sort(documented)
	if diff := cmp.Diff(slices.Sorted(maps.Keys(served)), slices.Compact(documented)); diff != "" {
		t.Errorf("%s (-served +documented):\n%s", runbook, diff)
	}
}

type rule struct {
	Alert               string
	Labels, Annotations map[string]string
}

func readRules(t *testing.T) (rules []rule) {
	var file struct{ Groups []struct{ Rules []rule } }
	must(t, yaml.Unmarshal([]byte(readFile(t, rulesFile)), &file))
	for _, group := range file.Groups {
		rules = append(rules, group.Rules...)
	}
	return rules
}

// readFile returns a file of the repository.
func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(machine.Path(t, name))
	must(t, err)
	return string(text)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
