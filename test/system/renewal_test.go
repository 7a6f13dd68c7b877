//go:build linux

package system

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

// If this fails, a service's secret expires without warning, or nobody can tell whether it is in use.
func TestRenewalPage(t *testing.T) {
	n := harness.StartProtected(t, 1).Nodes[0]
	cleared := consoleBlock(`
$ fencekv doctor -o json 2>/dev/null | jq -r '.checks[] | select(.name == "credentials") | .result'
pass
`)
	followText(t, page.Section(readPage(t, "setup/access"), "Renew a secret")+cleared, fmt.Sprintf(`fencekv access reset-admin --data %[2]s
export FENCEKV_ADDR=%[1]s FENCEKV_AUTH_TOKEN=$(cat %[2]s/admin.secret)
`, n.URL, n.Data()))
}

// If this fails, only the node that a service calls knows that its secret is in use.
func TestLastUseIsShared(t *testing.T) {
	t.Parallel()
	p := harness.StartProduction(t, harness.Steady)
	leader := p.Leader()
	follower := p.Others(leader)[0]
	p.Operator.Run(patient.Replace("fencekv access grant web web/ read; fencekv access secret web web.secret --ttl 2d"))
	follower.Secret = p.Secret("web")
	harness.Await(t, "the use at another node", func() bool {
		follower.Send(t, "GET", wire.RouteWhoami, nil, nil)
		list, _ := leader.Machine.Try("fencekv access ls --expiries --data " + harness.DataDir)
		return regexp.MustCompile(`secret +web .* \d\d:\d\d +expiring`).MatchString(list)
	})
	if report, _ := p.Operator.Try("fencekv doctor --timeout 1m"); !regexp.MustCompile(`(?si)fail +credentials.*A secret of web expires in`).MatchString(report) {
		t.Errorf("the doctor says:\n%s", report)
	}
	if metrics := leader.Send(t, http.MethodGet, wire.RouteMetrics, nil, nil); !strings.Contains(string(metrics.Body), `_expiry_timestamp_seconds{kind="secret",principal="web"}`) {
		t.Error("no metric shows the secret")
	}
}
