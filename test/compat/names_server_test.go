//go:build unix

package compat

import (
	"go/ast"
	"net/http"
	"path"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// listServerNames asks a running node for its routes, their parameters, and its metrics.
func listServerNames(t *testing.T, b build) names {
	found := names{}
	n := startWith(t, b.binary, harness.Start, 1, "--backup-dir", t.TempDir()).Nodes[0]
	route, metric := regexp.MustCompile(`^/[a-z][a-z0-9./]*$`), regexp.MustCompile(`^fencekv_[a-z_]*[a-z]$`)
	inspect(t, b, []string{"cluster", "httpapi", "internal"}, func(node ast.Node) {
		text := stringOf(node)
		if metric.MatchString(text) { // a node shows some metrics only after a rare event
			found.add("metric", text)
		}
		if route.MatchString(text) {
			addRoute(t, found, n, text)
			addRoute(t, found, n, path.Join(text, "x"))
		}
	})
	if a := n.Send(t, "GET", wire.RouteOpenAPI, nil, nil); a.Status == http.StatusOK {
		addParameters(t, found, a.Body)
	}
	n.Put(t, "key", "value", nil)
	n.Put(t, "key", "value", harness.Header{"If-None-Match": "*"})
	addMetrics(found, string(n.Send(t, "GET", wire.RouteMetrics, nil, nil).Body))
	return found
}

// addRoute adds each method that a path has. No path has OPTIONS, and the refusal lists the others.
func addRoute(t *testing.T, found names, n *harness.Node, path string) {
	for method := range strings.SplitSeq(n.Send(t, "OPTIONS", path, nil, nil).Header.Get("Allow"), ", ") {
		if method != "" {
			found.add("route", method, path)
		}
	}
}

// addParameters adds the query parameters and request headers in an OpenAPI description.
func addParameters(t *testing.T, found names, text []byte) {
	type parameter struct {
		Name, In string
		Ref      string `yaml:"$ref"`
	}
	var description struct {
		Paths      map[string]map[string]yaml.Node
		Components struct{ Parameters map[string]parameter }
	}
	check(t, yaml.Unmarshal(text, &description))
	for route, item := range description.Paths {
		for method, node := range item {
			var operation struct{ Parameters []parameter }
			if node.Decode(&operation) != nil {
				continue // not an operation
			}
			for _, p := range operation.Parameters {
				if p.Ref != "" {
					p = description.Components.Parameters[path.Base(p.Ref)]
				}
				if p.In != "path" {
					found.add("parameter", strings.ToUpper(method), route, p.Name)
				}
			}
		}
	}
}

func addMetrics(found names, page string) {
	label := regexp.MustCompile(`[{,](\w+)="`)
	for _, match := range regexp.MustCompile(`(?m)^# TYPE (fencekv_\w+) (\w+)`).FindAllStringSubmatch(page, -1) {
		found.add("metric", match[1])
		found.add("metric", match[1], match[2])
	}
	for _, series := range regexp.MustCompile(`(?m)^(fencekv_\w+)({.*})`).FindAllStringSubmatch(page, -1) {
		for _, match := range label.FindAllStringSubmatch(series[2], -1) {
			found.add("label", series[1], match[1])
		}
	}
}
