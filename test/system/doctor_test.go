//go:build linux

package system

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/doctor"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, the doctor is of no use when it is needed most.
func TestDoctorWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := harness.StartProduction(t, "--revocation-limit=1s")
	n1 := c.Nodes[0]
	c.Operator.Run(patient.Replace(c.Step("setup/production", "access grant")))
	// await repeats a command until it ends with this code and says all of these things.
	await := func(args string, code int, wanted ...string) (output string) {
		t.Helper()
		defer func() { t.Logf("%s\n%s", args, output) }()
		harness.Await(t, args+" to say "+strings.Join(wanted, ", "), func() bool {
			var got int
			output, got = c.Operator.Try("FENCEKV_ADDR=" + n1.URL + " fencekv " + args + " --timeout 3s --auth-token-file alice.secret")
			met := got == code || code == wire.ExitOK && got == wire.ExitWarning // such as for a busy disk
			for _, want := range wanted {
				met = met && strings.Contains(strings.Join(strings.Fields(output), " "), want)
			}
			return met
		})
		return output
	}
	await("doctor", wire.ExitOK, "All 3 voters are ready", "log write t", "pass clock", "pass lag")
	if clock, err := harness.FindWallClock(os.Getenv(harness.BinaryVariable)); err == nil && clock.Set(c.Nodes[1].Pid(), -time.Hour) == nil {
		await("doctor", wire.ExitServer, "n2 is 1h0m0s behind", "n2 jumped 1h0m0s back")
		if metrics := c.Nodes[1].Send(t, "GET", wire.RouteMetrics, nil, nil); !strings.Contains(string(metrics.Body), "\nfencekv_clock_steps_total 1\n") {
			t.Error("the metrics do not count the step")
		}
	}

	c.Nodes[1].Kill()
	c.Nodes[2].Pause()
	await("debug", wire.ExitOK, "n1: /metrics", "n3: no response") // n1 is past its revocation limit
	await("doctor", wire.ExitServer, "No quorum: reached 1 of 3", "Start n2", "no response within 1s", " 0 pass")

	c.Nodes[2].Kill()
	n1.Kill()
	n1.Start()
	await("doctor", wire.ExitServer, "doctor --data DIR")
	var report doctor.Report
	err := json.Unmarshal([]byte(await("doctor -o json --data "+n1.Data(), wire.ExitServer, "No quorum: reached 1 of 3")), &report)
	if err != nil || report.Result != doctor.Fail {
		t.Errorf("%+v, %v", report, err)
	}
}
