package httpapi

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// readyTimeout is how long a node may take to find out whether it is ready.
const readyTimeout = 2 * time.Second

// getReady shows whether the node can commit writes and serve linearizable reads now. The status code
// is the same for all callers, so a probe does not fail because its credential has ended.
func (h *Handler) getReady(w http.ResponseWriter, c *call) error {
	verbose, err := c.queryFlag("verbose")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context(), readyTimeout)
	defer cancel()
	failure, starting := h.node.Ready(ctx), h.access.hasJustStarted()
	ready := failure == nil && !starting
	verbose = verbose && h.access.mayDiagnose(c, h.node.Access())
	if !ready && !verbose {
		return refuse(wire.CodeNotReady)
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	verdict := "ready\n"
	if !ready {
		verdict = "not ready\n"
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	if verbose {
		status := h.node.Status()
		writeReadyChecks(w, &status, starting, failure)
		if age := h.node.Age(); age >= maxLag && !starting {
			fmt.Fprintf(w, "fail  current: last up to date %s ago\n", age.Round(time.Second))
		}
		writeReadyWarnings(w, &status, h.certificates)
	}
	io.WriteString(w, verdict)
	return nil
}

// writeReadyChecks writes a line for each condition of being ready. failure is what Node.Ready said.
func writeReadyChecks(w io.Writer, s *cluster.Status, starting bool, failure error) {
	if starting {
		fmt.Fprintln(w, "fail  started: has not caught up with a leader since its start")
	} else {
		fmt.Fprintln(w, "pass  started")
	}
	if s.Leader.Name == "" && failure != nil {
		fmt.Fprintf(w, "fail  leader: none is known, and this node's role is %s\n", s.Role)
	} else {
		fmt.Fprintf(w, "pass  leader: %s\n", s.Leader.Name)
	}
	if failure != nil {
		fmt.Fprintf(w, "fail  commits: %v; applied %d of %d entries\n", failure, s.AppliedIndex, s.CommitIndex)
	} else {
		fmt.Fprintln(w, "pass  commits")
	}
}

// writeReadyWarnings writes a line for each thing that can hurt clients although the node is ready.
func writeReadyWarnings(w io.Writer, s *cluster.Status, certificates map[string]func() time.Time) {
	result := map[bool]string{false: "pass", true: "warn"}
	if s.FreeSpace > 0 || s.StorageLow {
		fmt.Fprintf(w, "%s  disk-space: %d MiB free\n", result[s.StorageLow], s.FreeSpace>>20)
	}
	for _, port := range slices.Sorted(maps.Keys(certificates)) {
		days := math.Floor(time.Until(certificates[port]()).Hours() / 24)
		fmt.Fprintf(w, "%s  certificate-%s: %.0f days left\n", result[days < 30], port, days)
	}
}
