package httpapi_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/packing"
	"github.com/fencekv/fencekv/test/kit/apicheck"
)

// TestMain fails a run of all tests if the description has an answer that none of them got.
func TestMain(m *testing.M) {
	packing.From(2) // handlers must work with the entries of a large store too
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

// If this fails, users can't generate a client from a running node.
func TestDescriptionIsServed(t *testing.T) {
	file, err := os.ReadFile("openapi/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "description", string(file), newSite(t).do("GET", wire.RouteOpenAPI, "").is(200, "").body)
}
