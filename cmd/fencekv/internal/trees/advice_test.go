package trees

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a lost connection makes status offer to give a failed change to all consumers.
func TestNoAcceptIfStagesAreUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := client.New(client.Config{
			Endpoints: []string{"http://n1:8700"},
			Dial:      func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no route") },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		advice := AdviseCauses(t.Context(), &cli.Caller{Client: c}, []wire.Cause{{
			Found: true, Consumers: 1, Suspects: []wire.SuspectChange{{Prefix: "app/", Revision: 7}},
			Rollout: &wire.RolloutRef{Prefix: "app/", Phase: wire.PhaseStuck, Revision: 7},
		}})
		if !strings.Contains(advice, "rollout abort app/ --revision 7") || strings.Contains(advice, "rollout accept") {
			t.Errorf("want only an abort, got:\n%s", advice)
		}
	})
}

// If this fails, status doesn't say plainly that there are no good values to go back to.
func TestPlainReason(t *testing.T) {
	cause := wire.Cause{Consumers: 1, Prefix: "app/", NoUndo: "the service is not known to have run for long with any keys"}
	if advice := AdviseCauses(t.Context(), new(cli.Caller), []wire.Cause{cause}); !strings.Contains(advice, "no earlier values are known to be good") {
		t.Errorf("got:\n%s", advice)
	}
}
