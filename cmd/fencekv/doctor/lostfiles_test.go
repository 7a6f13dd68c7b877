package doctor

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/internal/trouble"
)

// If this fails, the doctor says that writes work while the cluster refuses them, because its nodes are still ready.
func TestQuorumOfFiles(t *testing.T) {
	now := time.Unix(18e8, 0)
	for _, c := range []struct {
		lost, down int
		want       Result
		says       string
	}{
		{1, 0, Warn, "Stop no other node"},
		{1, 1, Fail, "refuses changes"},
		{2, 0, Fail, "refuses changes"},
	} {
		nodes := healthy(now)
		for i := range c.lost {
			nodes[i].Status.Troubles = []wire.Trouble{{Kind: trouble.FilesLost.Name}}
		}
		if c.down > 0 {
			nodes[2].Err, nodes[2].Status, nodes[2].ready = syscall.ECONNREFUSED, nil, false
		}
		quorum := diagnose(nodes, now, shell.Command).Checks[0]
		if quorum.Result != c.want || !strings.Contains(fmt.Sprint(quorum), c.says) {
			t.Errorf("%d lost, %d down: got %+v, want %v with %q", c.lost, c.down, quorum, c.want, c.says)
		}
	}
}
