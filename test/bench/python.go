package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
)

//go:embed python_load.py
var pythonLoad string

// pythonClient is the source of our Python client, seen from this directory.
const pythonClient = "../../clients/python/src"

// runPython does w with the Python client of "fencekv" or "etcd". Each caller is a thread.
func runPython(ctx context.Context, python, store, leader string, w work) (found result, err error) {
	plan, err := json.Marshal(map[string]any{
		"store": store, "leader": leader, "writes": w.kind == fencedWrite, "callers": w.clients,
		"prefix": w.keyPrefix() + "/", "keys": w.keys, "size": w.size, "warmup": w.warmup.Seconds(), "seconds": w.duration.Seconds(),
	})
	if err != nil {
		return found, err
	}
	cmd := pythonCommand(ctx, python, pythonLoad, string(plan))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return found, fmt.Errorf("%s: %w", python, err)
	}
	err = json.Unmarshal(out, &found)
	return found, err
}

func pythonCommand(ctx context.Context, python, source string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, python, append([]string{"-B", "-c", source}, args...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+pythonClient)
	return cmd
}
