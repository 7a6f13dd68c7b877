package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/internal/local"
)

// setting is the network and the disks of a cluster. Callers reach its leader without a delay.
type setting struct {
	name      string
	roundTrip time.Duration // added between any two members
	sync      time.Duration // added to each fsync and fdatasync
}

var (
	zones    = setting{name: "zones", roundTrip: 2 * time.Millisecond, sync: 2 * time.Millisecond}
	loopback = setting{name: "loopback"}

	settings = []setting{zones, loopback} // in the order of the report
)

// settingNames returns the values of -settings.
func settingNames() (names []string) {
	for _, s := range settings {
		names = append(names, s.name)
	}
	return names
}

// advertiser makes the others reach a member at the address of a relay. It returns the address that
// the member listens on.
type advertiser func(member *local.Process, relay string) string

func (s *fencekv) advertise(member *local.Process, relay string) string {
	member.Args = append(member.Args, "--advertise-raft", relay)
	return *flagOf(member, "--raft")
}

func (s *etcd) advertise(member *local.Process, relay string) string {
	_, address, _ := strings.Cut(*flagOf(member, "--listen-peer-urls"), "://")
	replace := func(value *string) { *value = strings.Replace(*value, address, relay, 1) }
	replace(flagOf(member, "--initial-advertise-peer-urls"))
	for _, m := range s.members {
		replace(flagOf(m, "--initial-cluster"))
	}
	return address
}

// flagOf returns the value of a flag that p has.
func flagOf(p *local.Process, flag string) *string { return &p.Args[slices.Index(p.Args, flag)+1] }

// apply puts a cluster into the setting. Call it before the first start.
func (s setting) apply(t *trio, advertise advertiser) error {
	if s == loopback {
		return nil
	}
	relays, err := local.FreeAddresses(len(t.members))
	if err != nil {
		return err
	}
	targets := map[string]string{}
	for i, m := range t.members {
		targets[relays[i]] = advertise(m, relays[i])
		m.Binary, m.Args = s.withSlowSyncs(m.Binary, m.Args...)
	}
	t.relays, err = s.startRelays(t.dir, targets)
	return err
}

// startRelays starts a process with a relay from each address to its target.
func (s setting) startRelays(dir string, targets map[string]string) (*local.Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	// A network doesn't wait for a processor. Without the right to that priority, nice only warns.
	p := &local.Process{
		Name: "relays", Log: filepath.Join(dir, "relays.log"),
		Binary: "nice", Args: []string{"-n", "-20", self, "relay", (s.roundTrip / 2).String()},
	}
	var last string
	for last = range targets {
		p.Args = append(p.Args, last+"="+targets[last])
	}
	if err := p.Start(); err != nil {
		return nil, err
	}
	err = await(10*time.Second, func() error {
		conn, err := net.Dial("tcp", last)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	if err != nil {
		p.Kill()
		return nil, fmt.Errorf("relays: %w\n%s", err, p.LogEnd())
	}
	return p, nil
}

// withSlowSyncs returns a command line that runs a Go program with the syncs of the setting.
//
// With -D the program stays our child, so we can kill it and read its processor time. Even with
// --seccomp-bpf, strace stops a new thread at every system call until it has made a traced one. So we
// also trace sigaltstack, which each of Go's threads calls at its start.
func (s setting) withSlowSyncs(binary string, args ...string) (string, []string) {
	if s.sync == 0 {
		return binary, args
	}
	return "strace", append([]string{
		"-D", "-f", "--seccomp-bpf", "-qq", "-o", os.DevNull, "-e", "signal=none", "-e", "trace=fsync,fdatasync,sigaltstack",
		"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_exit=%d", s.sync.Microseconds()), binary,
	}, args...)
}
