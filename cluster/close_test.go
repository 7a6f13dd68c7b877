package cluster

import (
	"bytes"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, a caller can start a task that Close has not waited for. It may use the closed stores, or
// make Close panic. A restore that fails starts one, to remove its parts.
func TestNoTaskBeginsAfterClose(t *testing.T) {
	n := startAlone(t, raft.NewInmemStore(), func(cfg *Config) {
		cfg.Dir = t.TempDir()
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Exclude: func(_ hclog.Level, message string, _ ...any) bool {
			if message == "unstage" {
				t.Error("a task ran after Close")
			}
			return true
		}})
	})
	nodetest.Await(t, "the node to lead", n.IsLeader)
	var image bytes.Buffer
	if _, err := new(BackupProtection).Write(&image, fsm.New()); err != nil {
		t.Fatal(err)
	}
	if err := n.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, err := n.Restore(t.Context(), &image, RestoreOrder{Request: fsm.Request{ID: "late"}})
	if failed, ok := err.(*Error); !ok || failed.Reason != NoLeader || failed.Unknown {
		t.Errorf("a restore on a closed node: %v, want %s and not applied", err, NoLeader)
	}
	if err := n.Close(t.Context()); err != nil { // waits for a task that has begun after all
		t.Fatal(err)
	}
}
