package serve

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/internal/trouble"
)

// How many waits are sampled while profiles are served. This is cheap enough for production.
const (
	blockProfileRate     = 10_000 // ns: a wait of this length is sampled every time, shorter ones in proportion
	mutexProfileFraction = 100    // one of as many contended unlocks
)

// stopSamplingHeap saves a node that serves no profiles the table of the samples, about 2 MB.
var stopSamplingHeap = sync.OnceFunc(func() { runtime.MemProfileRate = 0 })

// profilesDuty serves profiles until ctx ends.
func profilesDuty(ctx context.Context, address string, log hclog.Logger) *sideDuty {
	serving := false
	return &sideDuty{kind: trouble.Profiles, open: func() error {
		if serving {
			return nil
		}
		bound, stop, err := serveProfiles(address)
		if serving = err == nil; serving {
			context.AfterFunc(ctx, func() { _ = stop() })
			log.Info("profiles", "address", bound)
		}
		return err
	}}
}

// serveProfiles serves Go profiles below /debug/pprof/. They show keys, so they have their own
// loopback address. It returns the address that it listens on, and a function that stops it.
func serveProfiles(address string) (bound string, stop func() error, err error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return "", nil, fmt.Errorf("listen for profiles: %w", err)
	}
	runtime.SetBlockProfileRate(blockProfileRate)
	runtime.SetMutexProfileFraction(mutexProfileFraction)
	routes := http.NewServeMux()
	routes.HandleFunc("/debug/pprof/", pprof.Index)
	routes.HandleFunc("/debug/pprof/profile", pprof.Profile)
	routes.HandleFunc("/debug/pprof/trace", pprof.Trace)
	server := &http.Server{Handler: routes, ReadHeaderTimeout: 5 * time.Second}
	go server.Serve(listener)
	return listener.Addr().String(), server.Close, nil
}
