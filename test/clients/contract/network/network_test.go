//go:build linux

package network

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/cmd/fencekv/authority"
	"github.com/fencekv/fencekv/test/kit/proxy"
	"github.com/fencekv/fencekv/test/kit/stall"
)

var allBusy = flag.Bool("busy", false, "run the busy case of every row")

// If this fails, a program loses its lock, or stops writing or getting changes, although its cluster is healthy.
func TestFaultsOfNetworks(t *testing.T) { newWorld(t).run(t, clientKinds, allCases()) }

type testCase struct {
	fault   fault
	front   front
	busy    bool
	program string // the real proxy, if it is one
}

func allCases() (all []testCase) {
	for _, f := range faults {
		for _, front := range f.fronts {
			all = append(all, testCase{fault: f, front: front})
			if *allBusy || !f.onlyQuiet {
				all = append(all, testCase{fault: f, front: front, busy: true})
			}
		}
	}
	return all
}

// hasTLS spares the handshakes of a burst, which would take most of the test's processor time.
func (c testCase) hasTLS(p protocol) bool {
	if c.busy {
		return p == http2 || c.fault.needsTLS
	}
	return !c.fault.plaintext
}

func (c testCase) String() string {
	if c.busy {
		return fmt.Sprintf("%s,%s,busy", c.fault.name, c.front)
	}
	return fmt.Sprintf("%s,%s,quiet", c.fault.name, c.front)
}

// world is what all sites share.
type world struct {
	store     *client.Client
	storeURL  *url.URL
	toStore   *http.Transport
	dns       *proxy.NameServer
	etc       string // a folder with the files that make dns the only name server
	authority *authority.Authority
	caFile    string
}

func newWorld(t *testing.T) *world {
	if exec.Command("unshare", "--mount", "true").Run() != nil {
		t.Skip("needs root, for a mount namespace")
	}
	avoidStalls(t)
	store, nameServer := clienttest.New(t), newSubnet().String()
	w := &world{
		store: store.Client(), toStore: &http.Transport{MaxIdleConnsPerHost: 256},
		dns: proxy.NewNameServer(t, nameServer+":53"), etc: t.TempDir(),
	}
	t.Cleanup(w.toStore.CloseIdleConnections)
	// By default, a resolver gives up on a server after two attempts of 5 s.
	resolver := "nameserver " + nameServer + "\nsearch .\noptions timeout:10 attempts:1\n"
	must(t, os.WriteFile(filepath.Join(w.etc, "resolv.conf"), []byte(resolver), 0o600))
	must(t, os.WriteFile(filepath.Join(w.etc, "nsswitch.conf"), []byte("hosts: files dns\n"), 0o600))
	var err error
	w.storeURL, err = url.Parse(store.URL)
	must(t, err)
	w.authority, err = authority.Create(filepath.Join(t.TempDir(), "ca"))
	must(t, err)
	issued, err := w.authority.Client("driver")
	must(t, err)
	w.caFile = issued.Files().CA
	return w
}

// run runs all cases for some clients at once. They mostly wait, so t.Parallel would allow too few.
func (w *world) run(t *testing.T, kinds []clientKind, cases []testCase) {
	var running sync.WaitGroup
	for _, kind := range kinds {
		running.Go(func() { t.Run(kind.name, func(t *testing.T) { w.runClient(t, kind, cases) }) })
	}
	running.Wait()
}

func (w *world) runClient(t *testing.T, kind clientKind, cases []testCase) {
	d := startDriver(t, w, kind)
	warmUp := testCase{fault: fault{check: (*trial).checkWrites}, front: oneName} // a runtime's first handshake is slow
	must(t, runTrial(warmUp, newSite(t, w, warmUp, kind.protocol), d))
	starts := time.Tick(500 * time.Millisecond) // spreads the handshakes
	var running sync.WaitGroup
	for _, c := range cases {
		if c.fault.plaintext && kind.protocol == http2 { // which needs TLS
			continue
		}
		running.Go(func() {
			t.Run(c.String(), func(t *testing.T) {
				<-starts
				must(t, w.runCase(t, c, d))
			})
		})
	}
	running.Wait()
}

// runCase repeats a failed trial only if the machine has stalled, because the promise doesn't hold then.
func (w *world) runCase(t *testing.T, c testCase, d *driver) error {
	return stall.Retry(t, excusingStall, func() error {
		s := newSite(t, w, c, d.kind.protocol)
		if err := runTrial(c, s, d); err != nil {
			return fmt.Errorf("%w\nThe requests that arrived:\n%s", err, s.requests())
		}
		return nil
	})
}

func runTrial(c testCase, s *site, d *driver) error {
	defer s.close()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*changesWithin)
	defer cancel()
	r := &trial{fault: c.fault, busy: c.busy, site: s, driver: d, store: s.store, ctx: ctx}
	if c.fault.before != nil {
		c.fault.before(s)
	}
	if err := r.call("open", strings.Join(s.endpoints, ","), s.trustedFile); err != nil {
		return err
	}
	defer func() {
		time.AfterFunc(time.Second, cancel)
		_ = r.call("close") // the fault may keep it from the store
	}()
	check := c.fault.check
	if check == nil {
		check = keepsPromise
	}
	if err := check(r); err != nil {
		return err
	}
	if !s.usedProtocol.Load() {
		return fmt.Errorf("the client has never used %s", s.protocol)
	}
	return nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
