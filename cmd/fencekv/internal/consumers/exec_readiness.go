package consumers

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
)

const readyPath = "/readyz"

// readiness is the endpoint that tells load balancers whether to send requests to the command.
type readiness struct {
	passes atomic.Bool
}

// listen serves the endpoint until stop is called.
func (e *readiness) listen(address string) (stop func(), err error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--ready-listen: %w\nGive each instance a free port on its own machine", err)
	}
	const timeout = 10 * time.Second
	server := &http.Server{Handler: e, ReadTimeout: timeout, WriteTimeout: timeout, MaxHeaderBytes: 16 << 10}
	server.SetKeepAlivesEnabled(false)
	go func() { _ = server.Serve(listener) }() // it retries if the system runs out of files
	return func() { _ = server.Close() }, nil
}

// ServeHTTP accepts any method, because HAProxy checks with OPTIONS by default.
func (e *readiness) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path != readyPath:
		http.Error(w, "the only path is "+readyPath, http.StatusNotFound)
	case e.passes.Load():
		_, _ = io.WriteString(w, "ready\n") // many probes hang up after the status
	default:
		http.Error(w, "not ready", http.StatusServiceUnavailable)
	}
}

// completeReadiness checks --ready-listen and --drain.
func (c *execConfig) completeReadiness(cmd *cobra.Command) error {
	if !cmd.Flag("ready-listen").Changed {
		if cmd.Flag("drain").Changed {
			return errors.New("--drain needs --ready-listen, where a load balancer sees the drain")
		}
		c.drainTime = 0
		return nil
	}
	_, port, _ := net.SplitHostPort(c.readyAddress) // after an error, the port is empty
	number, err := strconv.ParseUint(port, 10, 16)
	switch {
	case err != nil, number == 0:
		return fmt.Errorf("--ready-listen %q is not an address with a port\nGive one such as :8081", c.readyAddress)
	case !c.Watch:
		return errors.New("--ready-listen needs --watch")
	case c.drainTime < 0:
		return fmt.Errorf("--drain %s must be 0 or more", c.drainTime)
	case c.MaxParallel == 0:
		return errors.New("--ready-listen with --max-parallel 0 would take all instances out at once\nGive --max-parallel a number below that of the instances")
	}
	c.readyByHealth = c.HasHealthCheck() && c.check == "" && !cmd.Flag("healthy-after").Changed
	// --check would wait for itself, and --health would take each drain for a sickness.
	for _, flag := range []string{"check", "health"} {
		for _, address := range ownAddresses(c.readyAddress) {
			if cmd.Flag(flag).Value.String() == "http://"+address+readyPath {
				return fmt.Errorf("--%s is the endpoint of --ready-listen, which doesn't ask the command\nGive a URL of the command itself", flag)
			}
		}
	}
	return nil
}

// ownAddresses returns the usual ways to reach a listener from its own machine.
func ownAddresses(listen string) []string {
	host, port, _ := net.SplitHostPort(listen) // the caller has checked it
	switch host {
	case "", "0.0.0.0", "::", "localhost", "127.0.0.1":
		return []string{listen, "localhost:" + port, "127.0.0.1:" + port}
	}
	return []string{listen}
}
