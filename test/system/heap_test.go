//go:build linux

package system

import (
	"bytes"
	"debug/buildinfo"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a node keeps the lazy collector of its start, a large one starts with small pages,
// or a small one occupies all the memory that it has marked for huge pages.
func TestHeapAfterStart(t *testing.T) {
	build, err := buildinfo.ReadFile(os.Getenv(harness.BinaryVariable))
	if err != nil {
		t.Fatal(err)
	}
	if os.Getenv("GOGC") != "" || strings.Contains(build.String(), "-race=true") {
		t.Skip("GOGC or the race detector changes how the node uses memory")
	}
	n := harness.Start(t, 1).Leader()
	n.Kill()
	n.Start()
	n.AwaitReady()
	harness.Await(t, "the usual pace of the collector", func() bool {
		answer, err := http.Get(n.URL + "/metrics")
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		metrics, _ := io.ReadAll(answer.Body)
		return bytes.Contains(metrics, []byte("\ngo_gc_gogc_percent 400\n"))
	})
	if peak := memory(t, n, "VmHWM") >> 10; peak > 256 {
		t.Errorf("an empty node took %d MiB", peak)
	}
	mode, _ := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled")
	mappings, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps", n.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(mode, []byte("[madvise]")) && !bytes.Contains(mappings, []byte(" hg")) {
		t.Error("no part of the heap is marked for huge pages")
	}
}
