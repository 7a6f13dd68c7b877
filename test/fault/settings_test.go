//go:build linux

package fault

import (
	"net/http"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

func retentionOf(node int) time.Duration { return retention + time.Duration(node)*time.Second }

// varySettings gives each node another retention from its next start on. So each new leader configures the store.
func (r *run) varySettings() {
	for i, n := range r.cluster.Nodes {
		n.SetFlag("--request-retention", retentionOf(i).String())
	}
}

// watchSettings checks that leaders apply their own retention, and that this changes no other setting.
func (r *run) watchSettings() {
	last := harness.Decode[wire.Status](r.t, r.ask("GET", wire.RouteStatus, nil, nil, http.StatusOK)).Settings
	for ; !r.over(); r.wait(time.Second) {
		for i, n := range r.cluster.Nodes {
			a, err := probe(n, wire.RouteStatus)
			if err != nil || a.Status != http.StatusOK {
				continue
			}
			status, want := harness.Decode[wire.Status](r.t, a), last
			want.RequestRetentionMs = retentionOf(i).Milliseconds()
			if status.Role != "leader" || want == last || status.Settings.RequestRetentionMs != want.RequestRetentionMs {
				continue
			}
			if last = status.Settings; last != want {
				r.fail("%s has configured %+v, not %+v", n.Name, last, want)
			}
			r.count(fsm.KindConfigure.String())
		}
	}
}
