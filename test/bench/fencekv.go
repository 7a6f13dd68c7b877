package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/load"
	"github.com/fencekv/fencekv/internal/local"
)

// fencekv is a cluster of fencekv processes with their default settings.
type fencekv struct {
	trio
	binary   string
	options  *options
	http     []string      // base URLs
	profiles []string      // addresses of --pprof
	config   client.Config // for Go clients in this process
	client   *http.Client
	trust    *tls.Config // nil if the cluster is open
	secret   string      // of a principal with all rights; empty if the cluster is open
	env      []string    // gives `fencekv bench` its credential
	inFlight int         // see allowCallers; 0 for the default
}

// newFencekv lays out a cluster; extra are flags for every member.
func newFencekv(o *options, extra ...string) (*fencekv, error) {
	dir, err := scratch(o.data, "fencekv")
	if err != nil {
		return nil, err
	}
	cluster, err := local.New(local.Options{Dir: dir, Nodes: cmp.Or(o.nodes, 3), Binary: o.fencekv, Flags: extra})
	if err != nil {
		return nil, err
	}
	s := &fencekv{
		trio: trio{label: "fencekv", dir: dir}, binary: o.fencekv, options: o, http: cluster.Endpoints(),
		client: &http.Client{Timeout: 10 * time.Second},
	}
	s.config.Endpoints = s.http
	if s.profiles, err = local.FreeAddresses(len(cluster.Nodes)); err != nil {
		return nil, err
	}
	for i, n := range cluster.Nodes {
		if o.pprof {
			n.SetFlag("--pprof", s.profiles[i])
		}
		s.members = append(s.members, &n.Process)
	}
	return s, nil
}

// startFencekv starts a new cluster. Call discard when you are done with it.
func startFencekv(ctx context.Context, o *options, extra ...string) (*fencekv, error) {
	s, err := newFencekv(o, extra...)
	if err != nil {
		return nil, err
	}
	if err := s.start(ctx); err != nil {
		discard(s)
		return nil, err
	}
	return s, nil
}

func (s *fencekv) start(ctx context.Context) error {
	voters := []int{0, 1, 2}[:len(s.http)]
	return s.startAll(ctx, func(ctx context.Context) error { return s.poke(ctx, voters) })
}

func (s *fencekv) get(ctx context.Context, url string, into any) error {
	return s.send(ctx, http.MethodGet, url, "", into)
}

// send sends a request and decodes the answer.
func (s *fencekv) send(ctx context.Context, method, url, body string, into any) error {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	if s.secret != "" {
		request.Header.Set("Authorization", "Bearer "+s.secret)
	}
	response, err := s.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return errors.New(response.Status)
	}
	return json.NewDecoder(response.Body).Decode(into)
}

func (s *fencekv) leader(ctx context.Context) (found *local.Process, term uint64, err error) {
	err = await(time.Minute, func() error {
		for i, base := range s.http {
			var status struct {
				Role string `json:"role"`
				Term uint64 `json:"term"`
			}
			if s.get(ctx, base+"/v1/status", &status) == nil && status.Role == "leader" {
				found, term = s.members[i], status.Term
				return nil
			}
		}
		return errNoLeader
	})
	return found, term, err
}

// benchCommands has the command of fencekv bench for each kind of work.
var benchCommands = map[string]string{fencedWrite: load.Put, linearizable: load.Get, acquireRelease: load.Lock}

func (s *fencekv) run(ctx context.Context, w work) (result, error) {
	if err := s.allowCallers(ctx, w.inFlight()); err != nil {
		return result{}, err
	}
	switch {
	case w.language != nil:
		leader, err := s.leaderURL(ctx)
		if err != nil {
			return result{}, err
		}
		return w.language.run(ctx, s.options, "fencekv", leader, w)
	case w.http:
		return s.runPlain(ctx, w)
	case w.kind == treeRead:
		return s.readTrees(ctx, w)
	}
	return s.bench(ctx, "bench", benchCommands[w.kind], "--prefix", w.keyPrefix(),
		"--clients", strconv.Itoa(w.clients), "--duration", w.duration.String(), "--warmup", w.warmup.String(),
		"--count", strconv.FormatInt(w.count, 10), "--keys", strconv.FormatInt(w.keys, 10),
		"--sequential="+strconv.FormatBool(w.inOrder), "--value-size", strconv.Itoa(w.size),
		"--to", cmp.Or(w.to, load.ToLeader), "--connections", strconv.Itoa(max(1, w.connections)),
		"-o", "json")
}

// readTrees runs in this process, because fencekv's own load tool reads no trees.
func (s *fencekv) readTrees(ctx context.Context, w work) (result, error) {
	c, err := client.New(s.config)
	if err != nil {
		return result{}, err
	}
	defer c.Close()
	return w.loop(ctx, func(ctx context.Context, _ int, _ string) error {
		tree, err := c.Tree(ctx, w.keyPrefix()+"/")
		if err != nil {
			return err
		}
		return w.checkCount(len(tree.Keys))
	})
}

// profile saves a CPU profile of the leader, from now until d has passed.
func (s *fencekv) profile(ctx context.Context, d time.Duration, path string) error {
	leader, _, err := s.leader(ctx)
	if err != nil {
		return err
	}
	address := s.profiles[slices.Index(s.members, leader)]
	response, err := http.Get(fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", address, max(1, d/time.Second)))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	profile, err := io.ReadAll(response.Body)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o755)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(path, profile, 0o644)
}

// bench runs fencekv's own load tool. It leaves the keys to the next run, because some
// runs only fill the store, and deleting them would cost the servers time.
func (s *fencekv) bench(ctx context.Context, args ...string) (result, error) {
	cmd := exec.CommandContext(ctx, s.binary, append(args, "--keep")...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	cmd.Env = append(append(os.Environ(), s.env...), "FENCEKV_ADDR="+strings.Join(s.http, ","))
	out, err := cmd.Output()
	if err != nil {
		return result{}, fmt.Errorf("%v: %w: %s", cmd.Args, err, stderr.String())
	}
	var report load.Report
	if err := json.Unmarshal(out, &report); err != nil {
		return result{}, err
	}
	return resultOf(&report), nil
}

func (s *fencekv) poke(ctx context.Context, members []int) error {
	return first(ctx, members, func(ctx context.Context, member int) error {
		var written struct{}
		return s.send(ctx, http.MethodPut, s.http[member]+"/v1/kv/poke", "x", &written)
	})
}

// first tries all members at once and returns with the first that works.
func first(ctx context.Context, members []int, try func(ctx context.Context, member int) error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	tried := make(chan error, len(members))
	for _, m := range members {
		go func() { tried <- try(ctx, m) }()
	}
	var err error
	for range members {
		if err = <-tried; err == nil {
			return nil
		}
	}
	return err
}

func (s *fencekv) leaderURL(ctx context.Context) (string, error) {
	leader, _, err := s.leader(ctx)
	if err != nil {
		return "", err
	}
	for i, m := range s.members {
		if m == leader {
			return s.http[i], nil
		}
	}
	return "", errNoLeader
}
