package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/internal/load"
	"github.com/fencekv/fencekv/internal/local"
)

// fencekv is three fencekv processes with their default settings.
type fencekv struct {
	trio
	binary string
	http   []string // base URLs
	client *http.Client
	secret string   // of a principal with all rights; empty if the cluster is open
	env    []string // gives `fencekv bench` its credential
}

// newFencekv lays out a cluster; extra are flags for every member.
func newFencekv(binary, root string, extra ...string) (*fencekv, error) {
	dir, err := scratch(root, "fencekv")
	if err != nil {
		return nil, err
	}
	cluster, err := local.New(local.Options{Dir: dir, Nodes: 3, Binary: binary, Flags: extra})
	if err != nil {
		return nil, err
	}
	s := &fencekv{
		trio: trio{label: "fencekv", dir: dir}, binary: binary, http: cluster.Endpoints(),
		client: &http.Client{Timeout: 10 * time.Second},
	}
	for _, n := range cluster.Nodes {
		s.members = append(s.members, &n.Process)
	}
	return s, nil
}

func (s *fencekv) start(ctx context.Context) error {
	return s.startAll(func() error { return s.poke(ctx, []int{0, 1, 2}) })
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

func (s *fencekv) run(ctx context.Context, w work) (result, error) {
	command := map[string]string{fencedWrite: load.Put, followersWrites: load.Put, linearizable: load.Get, acquireRelease: load.Lock}
	return s.bench(ctx, "bench", command[w.kind],
		"--clients", strconv.Itoa(w.clients), "--duration", w.duration.String(), "--warmup", w.warmup.String(),
		"--count", strconv.FormatInt(w.count, 10), "--keys", strconv.FormatInt(w.keys, 10),
		"--sequential="+strconv.FormatBool(w.inOrder), "--value-size", strconv.Itoa(w.size),
		"--to", cmp.Or(w.to, load.ToLeader), "--connections", strconv.Itoa(max(1, w.connections)),
		"--http="+strconv.FormatBool(w.http), "-o", "json")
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
