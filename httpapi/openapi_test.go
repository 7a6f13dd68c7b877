package httpapi_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/apicheck"
)

// TestMain fails a run of all tests if the description has an answer that none of them got.
func TestMain(m *testing.M) {
	code := m.Run()
	partial := slices.ContainsFunc([]string{"test.run", "test.skip", "test.list", "test.fuzz"}, func(name string) bool {
		return flag.Lookup(name).Value.String() != ""
	})
	if unseen := apicheck.Unseen(); code == 0 && !partial && len(unseen) > 0 {
		fmt.Printf("No test got these answers: %s\nTest them, or remove them from openapi/openapi.yaml.\n", strings.Join(unseen, ", "))
		code = 1
	}
	os.Exit(code)
}

// If this fails, generated clients lack a route or a parameter, or have one that nodes refuse.
func TestDescriptionHasAllEndpoints(t *testing.T) {
	served := newSite(t).handler.Endpoints()
	maps.DeleteFunc(served, func(name string, _ []string) bool { return apicheck.Exempt(strings.Fields(name)[0]) })
	// OpenAPI has no empty path parameters, so it needs a path for each of these.
	served["GET /problems/"], served["GET /ui/"] = served["GET /problems/*"], served["GET /ui/*"]

	described := map[string][]string{}
	for path, methods := range apicheck.Load().Paths {
		if route, _, ok := strings.Cut(path, "{"); ok {
			path = route + "*"
		}
		for method, op := range methods {
			var inputs []string
			for _, p := range op.Parameters {
				if p.In != "path" {
					inputs = append(inputs, p.In+" "+p.Name)
				}
			}
			slices.Sort(inputs)
			described[strings.ToUpper(method)+" "+path] = inputs
		}
	}
	equal(t, "endpoints in openapi/openapi.yaml", served, described)
}

// If this fails, users can't generate a client from a running node.
func TestDescriptionIsServed(t *testing.T) {
	file, err := os.ReadFile("openapi/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "description", string(file), newSite(t).do("GET", wire.RouteOpenAPI, "").is(200, "").body)
}
