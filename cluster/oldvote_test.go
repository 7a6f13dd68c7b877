package cluster_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cluster"
)

// If this fails, a node wins a term twice after somebody has put back an old stable.db, or its data can't be recovered.
func TestOldStableFile(t *testing.T) {
	for _, running := range []bool{true, false} {
		t.Run(fmt.Sprint("running=", running), func(t *testing.T) {
			c := newTCPCluster(t, "n1")
			path := filepath.Join(c.nodes["n1"].options.Dir, "raft", "stable.db")
			c.put("first", "k", "a")
			c.stop("n1")
			old, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for i := range 3 {
				c.start("n1")
				c.put(fmt.Sprint(i), "k", fmt.Sprint(i))
				if i < 2 || !running {
					c.stop("n1")
				}
			}
			if err := os.WriteFile(path, old, 0o600); err != nil {
				t.Fatal(err)
			}
			if running {
				c.stop("n1")
			}

			for range 2 { // a recovery without --yes changes nothing
				node, err := cluster.Start(c.nodes["n1"].options)
				if err == nil {
					node.Close(t.Context())
				}
				if !strings.Contains(fmt.Sprint(err), "fencekv recover") {
					t.Fatalf("the start returns %v", err)
				}
				if _, err := cluster.Recover(c.recoverOptions("n1"), false); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := cluster.Recover(c.recoverOptions("n1"), true); err != nil {
				t.Fatal(err)
			}
			c.start("n1")
			c.holds("k", "2")
		})
	}
}
