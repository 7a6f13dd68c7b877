//go:build linux

package containers

import (
	"bufio"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// limits has values on both sides of each limit of serve, by their paths in the chart's values.
var limits = map[string]struct{ good, bad []any }{
	"settings.max-size": {
		[]any{32 << 20, "32Mi", "1024TiB", "1.5 gb", "33554432B"},
		[]any{32<<20 - 1, "33MB", "1025TiB", "1G", "40000000.5"},
	},
	"settings.max-value":          {[]any{1, 1 << 20, "1MiB"}, []any{0, 1<<20 + 1, "1.1MB", "0.5B"}},
	"settings.storage-low":        {[]any{0, "1_000", "0x100", "1kB"}, []any{"1M", "9000000TiB", "1e6"}},
	"settings.history":            {[]any{0, 64}, []any{-1, 65}},
	"settings.max-requests":       {[]any{1, 100_000_000}, []any{0, 100_000_001}},
	"settings.max-connections":    {[]any{0, 1 << 50}, []any{1e19}},
	"settings.max-per-address":    {[]any{0, 1 << 50}, []any{1e19}},
	"settings.snapshot-entries":   {[]any{1, 1 << 50}, []any{0, 1e20}},
	"settings.raft-rtt":           {[]any{"1ms", "1s", ".5s", "1.s"}, []any{0, "0.9ms", "1s1ms", "0.1.1s", ".s"}},
	"settings.snapshot-interval":  {[]any{"5ms", "2562047h"}, []any{"0s", "4ms", "2562048h"}},
	"settings.request-retention":  {[]any{"1s", "720h", "719h60m"}, []any{0, "999ms", "720h1ms"}},
	"settings.revocation-limit":   {[]any{0, "1ms", "2562047h"}, []any{"2562048h"}},
	"settings.terraform-lock-ttl": {[]any{0, "0s", "1000ms", "8760h"}, []any{"999ms", "8760h1s"}},
	"backups.interval":            {[]any{"1s", 0, "0s"}, []any{"999ms"}},
	"backups.keep":                {[]any{1, 1 << 50}, []any{1e19}},
	"settings.pprof":              {[]any{"localhost:0", "127.0.0.1:0"}, []any{":0", "0.0.0.0:0", "[::]:0", "localhost"}},
	"settings.trusted-proxies": {
		[]any{[]string{"10.0.0.255", "10.1.0.0/32", "0.0.0.0/0", "fd00::/128", "::1"}},
		[]any{[]string{"proxy.example"}, []string{"10.0.0.9:80"}, []string{"10.0.0.256"}, []string{"10.0.0.0/33"}, []string{"fd00::/129"}},
	},
	"settings.audit-reads": {
		[]any{[]string{"/", "a/", "a b/.c", "...", strings.Repeat("a", 512)}},
		[]any{[]string{"secrets/*"}, []string{"/secrets/"}, []string{"a//"}, []string{"a/../b"}, []string{strings.Repeat("a", 513)}},
	},
}

// If this fails, the chart refuses values with which nodes run, or changes them so that none starts.
func TestChartAcceptsWhatServeAccepts(t *testing.T) {
	c := newChart(t)
	for _, values := range rounds(true) {
		m, _ := c.render(valuesFile(t, values))
		if err := tryServe(t, "kv-0", m.configs["kv"]); err != nil {
			t.Errorf("the chart accepts %v, but: %v", values, err)
		}
	}
}

// If this fails, the chart installs pods that never start.
func TestChartRefusesWhatServeRefuses(t *testing.T) {
	c := newChart(t)
	for _, values := range rounds(false) {
		for path, value := range values {
			flag := strings.NewReplacer("settings.", "", "backups.", "backup_", "-", "_").Replace(path)
			text := strings.Trim(jsonText(t, value), `"`)
			if list, ok := value.([]string); ok {
				text = strings.Join(list, ",")
			}
			if tryServe(t, "kv-0", map[string]string{"FENCEKV_" + strings.ToUpper(flag): text}) == nil {
				t.Errorf("serve starts with %s: %v", path, value)
			}
		}
		// The schema names all values that it refuses, and after it so do the templates.
		for len(values) > 0 {
			_, err := c.try("kv", "staging", valuesFile(t, values))
			said := strings.ReplaceAll(fmt.Sprint(err), "/", ".")
			before := len(values)
			maps.DeleteFunc(values, func(path string, _ any) bool { return strings.Contains(said, path) })
			if len(values) == before {
				t.Errorf("the chart does not refuse %v: %v", values, err)
				break
			}
		}
	}
}

// If this fails, the chart and serve disagree about the longest name. A pod's number is part of it.
func TestChartLimitsName(t *testing.T) {
	c := newChart(t)
	for replicas, longest := range map[int]int{10: 30, 11: 29} {
		name := strings.Repeat("a", longest)
		m, _ := c.render(fmt.Sprintf("{name: %s, replicas: %d}", name, replicas))
		env := m.configs[name]
		check(t, tryServe(t, name+"-0", env))

		env["FENCEKV_PEERS"] = strings.ReplaceAll(env["FENCEKV_PEERS"], name, name+"a")
		if tryServe(t, name+"a-0", env) == nil {
			t.Errorf("%d nodes start with a name of %d characters", replicas, longest+1)
		}
		_, err := c.try(name+"a", "staging", fmt.Sprint("replicas: ", replicas))
		if want := fmt.Sprint("at most ", longest); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%d pods and a name of %d characters: want an error with %q, got %v", replicas, longest+1, want, err)
		}
	}
}

// If this fails, a store can outgrow its pods, or sound values are refused.
func TestChartFitsMemory(t *testing.T) {
	c := newChart(t)
	for _, row := range []struct{ memory, maxSize, want string }{
		{"256Mi", "268435456", "to 1792Mi. Or set settings.max-size to 36MiB"},
		{"256Mi", "36MiB", ""},
		{"128Mi", "32Mi", ""},
		{"1.5Gi", "256Mi", ""},
		{"1.5G", "256Mi", "enough for 204 MiB"},
		{"2147483648", "1GiB", "enough for 292 MiB"},
		{"'1e9'", "1GB", "enough for 136 MiB"},
		{"null", "1GiB", ""},
		{"256Mi", "null", ""},
	} {
		_, err := c.try("kv", "staging", fmt.Sprintf("{resources: {limits: {memory: %s}}, settings: {max-size: %s}}", row.memory, row.maxSize))
		if (err == nil) != (row.want == "") || !strings.Contains(fmt.Sprint(err), row.want) {
			t.Errorf("%+v: got %v", row, err)
		}
	}
}

// rounds returns the good or the bad values of limits in a few sets, so that Helm runs only a few times.
func rounds(good bool) (all []map[string]any) {
	for path, limit := range limits {
		values := limit.bad
		if good {
			values = limit.good
		}
		for i, value := range values {
			if i == len(all) {
				all = append(all, map[string]any{})
			}
			all[i][path] = value
		}
	}
	return all
}

func valuesFile(t *testing.T, values map[string]any) string {
	sections := map[string]map[string]any{"settings": {}, "backups": {}, "resources": {"limits": map[string]any{"memory": "8Pi"}}}
	for path, value := range values {
		section, key, _ := strings.Cut(path, ".")
		sections[section][key] = value
	}
	return jsonText(t, sections)
}

func jsonText(t *testing.T, value any) string {
	text, err := json.Marshal(value)
	check(t, err)
	return string(text)
}

// tryServe starts a node with a pod's variables, and ends it once it serves. It returns what a node
// said that ended by itself. The peers keep their names, but are silent ports of this process.
func tryServe(t *testing.T, name string, env map[string]string) error {
	var peers []string
	for peer := range strings.FieldsSeq(env["FENCEKV_PEERS"]) {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		defer listener.Close()
		peerName, _, _ := strings.Cut(peer, "=")
		peers = append(peers, peerName+"=http://"+listener.Addr().String())
	}
	node := exec.Command(os.Getenv(harness.BinaryVariable), "serve", "--name", name, "--peers", strings.Join(peers, ","),
		"--http", "127.0.0.1:0", "--raft", "127.0.0.1:0", "--data", t.TempDir(), "--backup-dir", t.TempDir(), "--audit-log", "-")
	for variable, value := range env {
		node.Env = append(node.Environ(), variable+"="+value)
	}
	log, err := node.StderrPipe()
	check(t, err)
	check(t, node.Start())
	defer func() {
		_ = node.Process.Kill() // it may have ended
		_ = node.Wait()
	}()
	var said []string
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if strings.Contains(lines.Text(), "serving clients") {
			return nil
		}
		said = append(said, lines.Text())
	}
	return fmt.Errorf("serve ended: %s", strings.Join(said, "\n"))
}
