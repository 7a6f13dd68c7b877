//go:build linux

package clients

import (
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/test/kit/jvm"
)

// Renewals and the checks of a lease enter monitors. If this fails, a slow node or a slow listener can hold
// them up there.
func TestJavaMonitors(t *testing.T) {
	t.Parallel()
	sources, err := filepath.Glob("../../clients/java/src/main/java/io/fencekv/*.java")
	if err != nil || len(sources) == 0 {
		t.Fatalf("found no sources: %v", err)
	}
	checker := jvm.Client(t).Compile(t, "testdata/monitors/Monitors.java")
	found, err := checker.Command(append([]string{"Monitors", "testdata/monitors/Planted.java"}, sources...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, found)
	}
	const planted = `Planted#direct > java.lang.Object#wait
Planted#indirect > Planted.Step#run > java.util.concurrent.locks.LockSupport#park
Planted#listener > java.lang.Runnable#run
Planted#map > java.util.concurrent.CompletableFuture#join
`
	if diff := cmp.Diff(planted, string(found)); diff != "" {
		t.Errorf("Move each call out of its monitor, or use a ReentrantLock. If it can't block, list it in Monitors.java.\n%s", diff)
	}
}
