package serve

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// loadLine loads the configuration for a serve command line. %FILE in it is replaced with the path
// of a file that contains text.
func loadLine(t *testing.T, file string, environ []string, args ...string) (serveConfig, error) {
	t.Helper()
	if file != "" {
		path := filepath.Join(t.TempDir(), "fencekv.yaml")
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append(args, "--config", path)
	}
	a := &cli.App{Stdout: &bytes.Buffer{}, Stderr: &bytes.Buffer{}, Environ: environ}
	var cfg serveConfig
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	cfg.define(flags)
	if err := flags.Parse(args); err != nil {
		return cfg, err
	}
	err := loadServeConfig(a, &cfg, flags)
	cfg.file = "" // another one in each test
	return cfg, err
}

func set(n int64) *int64 { return &n }

func TestServeConfig(t *testing.T) {
	peers := map[string]string{"n1": "http://a:8700", "n2": "http://b:8700"}
	for name, c := range map[string]struct {
		file    string
		environ []string
		args    []string
		want    func(*serveConfig)
	}{
		"a flag before the environment before the file": {
			file:    "data: file\nname: file\nlog-level: warn\n",
			environ: []string{"FENCEKV_DATA=environment", "FENCEKV_NAME=environment"},
			args:    []string{"--data", "flag"},
			want:    func(c *serveConfig) { c.node.Dir, c.node.Name, c.logLevel = "flag", "environment", "warn" },
		},
		"every kind of value from the environment": {
			environ: []string{
				"FENCEKV_RAFT_RTT=20ms", "FENCEKV_SNAPSHOT_ENTRIES=5", "FENCEKV_LOG_JSON=true",
				"FENCEKV_PEERS=n1=http://a:8700, n2=http://b:8700/", "FENCEKV_ADDR=http://of.the.client",
			},
			want: func(c *serveConfig) {
				c.node.RTT, c.node.SnapshotEntries, c.logJSON = 20*time.Millisecond, 5, true
				c.node.Expect, c.node.HTTPAddress = peers, "http://a:8700"
			},
		},
		"every kind of value from the file": {
			file: "raft-rtt: 20ms\nsnapshot-entries: 5\nlog-json: true\npeers: {n1: 'http://a:8700', n2: 'http://b:8700'}\n",
			want: func(c *serveConfig) {
				c.node.RTT, c.node.SnapshotEntries, c.logJSON = 20*time.Millisecond, 5, true
				c.node.Expect, c.node.HTTPAddress = peers, "http://a:8700"
			},
		},
		"only the cluster-wide settings that were given are changed": {
			environ: []string{"FENCEKV_HISTORY=3"},
			want:    func(c *serveConfig) { c.node.Settings = cluster.SettingsChange{History: set(3)} },
		},
		"a network without TLS, if the operator insists": {
			args: []string{"--http", "10.0.0.1:8700", "--insecure-allow-plaintext"},
			want: func(c *serveConfig) { c.http, c.insecure = "10.0.0.1:8700", true },
		},
		"more hosts from the file": {
			file: "allow-hosts: [kv.example, 10.0.0.9, 'fd00::9']\n",
			want: func(c *serveConfig) { c.hosts = []string{"kv.example", "10.0.0.9", "fd00::9"} },
		},
		"profiles on this machine": {
			args: []string{"--pprof", "localhost:6060"},
			want: func(c *serveConfig) { c.pprof = "localhost:6060" },
		},
		"a setting given as it is by default is given": {
			args: []string{"--max-value=262144"},
			want: func(c *serveConfig) { c.node.Settings.MaxValue = set(256 << 10) },
		},
		"an empty variable is not set": {
			environ: []string{"FENCEKV_HISTORY=", "FENCEKV_NAME="},
			want:    func(*serveConfig) {},
		},
		"an empty list of peers is none": {
			args: []string{"--peers", ""},
			want: func(c *serveConfig) { c.node.Expect = map[string]string{} },
		},
		"settings from the file": {
			file: "request-retention: 1h\nmax-size: 1000000000\n",
			want: func(c *serveConfig) {
				c.node.Settings.RequestRetentionMs, c.node.Settings.MaxSize = set(3_600_000), set(1_000_000_000)
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			want, err := loadLine(t, "", nil)
			if err != nil {
				t.Fatal(err)
			}
			c.want(&want)
			got, err := loadLine(t, c.file, c.environ, c.args...)
			if err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(want, got, cmp.AllowUnexported(serveConfig{})); d != "" {
				t.Error(d)
			}
		})
	}
}

// Each error must name the setting, or both if two contradict each other.
func TestServeConfigRefusals(t *testing.T) {
	for name, c := range map[string]struct {
		file    string
		environ []string
		args    []string
		words   []string
	}{
		"nothing to copy":      {file: "backup-command: cp {} x", words: []string{"--backup-dir"}},
		"no shell command":     {args: []string{"--backup-dir", ".", "--backup-command", "cp '"}, words: []string{"--backup-command"}},
		"unknown key":          {file: "hisory: 3", words: []string{"hisory"}},
		"config within config": {file: "config: x", words: []string{"config"}},
		"broken file":          {file: "a: [", words: []string{"--config"}},
		"no unit in file":      {file: "raft-rtt: 10", words: []string{"raft-rtt", "unit"}},
		"no number":            {environ: []string{"FENCEKV_HISTORY=many"}, words: []string{"history"}},
		"truth for a number":   {file: "history: true", words: []string{"history"}},
		"number for a text":    {file: "name: 007", words: []string{"name"}},
		"keys for a text":      {file: "data: {n1: x}", words: []string{"data"}},
		"number for a truth":   {file: "log-json: 1", words: []string{"log-json"}},
		"peers and join":       {args: []string{"--peers", "n1=http://a:1", "--join", "http://b:1"}, words: []string{"--peers", "--join"}},
		"peers without itself": {args: []string{"--peers", "n2=http://a:1", "--name", "n1"}, words: []string{"--peers", "--name"}},
		"peers twice":          {args: []string{"--peers", "n1=http://a:1,n1=http://b:1"}, words: []string{"peers", "n1"}},
		"peers of one address": {args: []string{"--peers", "n1=http://a:1,n2=http://a:1"}, words: []string{"--peers", "n1", "n2"}},
		"peers and advertise":  {args: []string{"--peers", "n1=http://a:1", "--advertise-http", "http://b:1"}, words: []string{"--peers", "--advertise-http"}},
		"peers without URL":    {args: []string{"--peers", "n1"}, words: []string{"peers", "name=URL"}},
		"every address":        {args: []string{"--http", ":8700"}, words: []string{"--http", "--advertise-http"}},
		"every raft address":   {args: []string{"--raft", "0.0.0.0:8701"}, words: []string{"--raft", "--advertise-raft"}},
		"one address":          {args: []string{"--http", "127.0.0.1:1", "--raft", "127.0.0.1:1"}, words: []string{"--http", "--raft"}},
		"network without TLS":  {args: []string{"--http", "10.0.0.1:8700"}, words: []string{"--http 10.0.0.1:8700", "tls init tls --node n1=10.0.0.1", "--tls-cert", "--insecure-allow-plaintext"}},
		"secret without TLS":   {environ: []string{"FENCEKV_JOIN_SECRET=s"}, args: []string{"--join", "http://10.0.0.1:8700"}, words: []string{"--join", "https"}},
		"pprof":                {args: []string{"--pprof", "127.0.0.1"}, words: []string{"--pprof"}},
		"pprof everywhere":     {args: []string{"--pprof", ":6060"}, words: []string{"--pprof", "loopback"}},
		"pprof elsewhere":      {args: []string{"--pprof", "10.0.0.1:6060"}, words: []string{"--pprof", "loopback"}},
		"no port":              {args: []string{"--raft", "127.0.0.1"}, words: []string{"--raft"}},
		"name":                 {args: []string{"--name", "N 1"}, words: []string{"--name"}},
		"join":                 {args: []string{"--join", "b:1"}, words: []string{"--join"}},
		"rtt":                  {args: []string{"--raft-rtt", "2s"}, words: []string{"--raft-rtt"}},
		"negative wait":        {args: []string{"--stop-wait", "-1s"}, words: []string{"--stop-wait", "negative"}},
		"log level":            {args: []string{"--log-level", "loud"}, words: []string{"--log-level"}},
		"history":              {args: []string{"--history", "65"}, words: []string{"--history"}},
		"max value":            {args: []string{"--max-value", "1048577"}, words: []string{"--max-value"}},
		"retention":            {args: []string{"--request-retention", "1ms"}, words: []string{"--request-retention"}},
		"max requests":         {args: []string{"--max-requests", "0"}, words: []string{"--max-requests"}},
		"small store":          {args: []string{"--max-size", "1000"}, words: []string{"--max-size", "33554432"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := loadLine(t, c.file, c.environ, c.args...)
			if err == nil {
				t.Fatal("accepted")
			}
			for _, word := range c.words {
				if !strings.Contains(err.Error(), word) {
					t.Errorf("%q does not name %q", err, word)
				}
			}
		})
	}
}
