package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// profileSlice is the length of one CPU profile. Nobody knows how long a phase will last, so it gets
// several. `go tool pprof` adds up all files that it is given.
const profileSlice = 2 * time.Second

// profileAddresses returns those of the nodes, or nil if no profiles are wanted.
func (r *fleetRun) profileAddresses() []string {
	if f, ours := r.store.(*fencekv); ours && r.profiles != "" {
		return f.profiles
	}
	return nil
}

// profileNodes saves CPU profiles of all nodes that are up, until stop is called.
func (r *fleetRun) profileNodes(ctx context.Context) (stop func() error) {
	phase, endPhase := context.WithCancel(ctx)
	var nodes sync.WaitGroup
	failures := make([]error, len(r.profileAddresses()))
	for node, address := range r.profileAddresses() {
		nodes.Go(func() {
			for slice := 0; phase.Err() == nil && failures[node] == nil; {
				profile, err := fetchProfile(ctx, address, fmt.Sprintf("profile?seconds=%.0f", profileSlice.Seconds()))
				if err != nil { // the node is down
					time.Sleep(statusPeriod)
					continue
				}
				failures[node] = r.saveProfile(fmt.Sprintf("%s-n%d-%02d", r.phase, node+1, slice), profile)
				slice++
			}
		})
	}
	return func() error {
		endPhase()
		nodes.Wait()
		return errors.Join(failures...)
	}
}

// saveHeaps saves the heap and the goroutines of each node.
func (r *fleetRun) saveHeaps(ctx context.Context) error {
	for node, address := range r.profileAddresses() {
		for name, path := range map[string]string{"heap": "heap?gc=1", "goroutines": "goroutine"} {
			profile, err := fetchProfile(ctx, address, path)
			if err != nil {
				return err
			}
			if err := r.saveProfile(fmt.Sprintf("%s-n%d", name, node+1), profile); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *fleetRun) saveProfile(name string, profile []byte) error {
	dir := filepath.Join(r.profiles, r.plan.Kind+"-one")
	if r.plan.ManyAddresses {
		dir = filepath.Join(r.profiles, r.plan.Kind+"-many")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name+".pprof"), profile, 0o644)
}

func fetchProfile(ctx context.Context, address, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/debug/pprof/"+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("profile %s: %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}
