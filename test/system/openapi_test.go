//go:build linux

package system

import (
	"flag"
	"testing"
)

var generate = flag.Bool("generate", false, "run TestGeneratedClient, which downloads and builds a generator")

// If TestGeneratedClient fails, users can't generate a working client from the OpenAPI description.
func TestGeneratedClient(t *testing.T) {
	if !*generate {
		t.Skip("it takes long to build the generator. Run make suite NAME=openapi")
	}
	followPage(t, examples+"openapi/README", "export GOWORK=off\n") // the client must need nothing from this tree
}
