package fsm_test

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"
)

// The random histories make much garbage in a small heap, so the tests are quicker if they collect less
// often. Benchmarks keep Go's default.
func TestMain(m *testing.M) {
	flag.Parse()
	if os.Getenv("GOGC") == "" && flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400)
	}
	m.Run()
}
