package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// wrkScript sends fenced PUTs with random values, and prints a result. The node makes the request IDs.
const wrkScript = `
local path, keys, size, headers = %q, %d, %d, {[%q] = "%d"}
local noise = io.open("/dev/urandom", "rb")

function request()
  return wrk.format("PUT", path .. math.random(0, keys - 1), headers, noise:read(size))
end

function done(summary, latency)
  local e = summary.errors
  io.write(string.format('result: {"Sent": %%d, "Errors": %%d, "Seconds": %%f, "P50": %%f, "P99": %%f, "Max": %%f}\n',
    summary.requests, e.connect + e.read + e.write + e.status + e.timeout, summary.duration / 1e6,
    latency:percentile(50) / 1e3, latency:percentile(99) / 1e3, latency.max / 1e3))
end
`

// runWrk lets wrk write to the leader, for whole seconds and without a warm-up.
func (s *fencekv) runWrk(ctx context.Context, w work) (found result, err error) {
	leader, err := s.leaderURL(ctx)
	if err != nil {
		return found, err
	}
	lease, release, err := s.lockKeys(ctx, w)
	if err != nil {
		return found, err
	}
	defer release()
	script := filepath.Join(s.dir, "put.lua")
	text := fmt.Sprintf(wrkScript, wire.RouteKV+"/"+w.keyPrefix()+"/", w.keys, w.size, wire.HeaderToken, lease.Token())
	if err := os.WriteFile(script, []byte(text), 0o600); err != nil {
		return found, err
	}
	cmd := exec.CommandContext(ctx, "wrk", "--threads", "1", "--connections", strconv.Itoa(w.clients), "--timeout", "10s",
		"--duration", fmt.Sprintf("%ds", max(1, w.duration/time.Second)), "--script", script, leader)
	out, err := cmd.CombinedOutput()
	if _, line, _ := bytes.Cut(out, []byte("result: ")); err == nil {
		err = json.Unmarshal(line, &found)
	}
	if err != nil {
		return found, fmt.Errorf("wrk: %w: %s", err, out)
	}
	found.Operations = max(0, found.Sent-found.Errors)
	found.PerSecond = float64(found.Operations) / found.Seconds
	found.ClientCPU = (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
	return found, nil
}
