package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/procfs"

	"github.com/fencekv/fencekv/internal/local"
)

// trio is three members of one cluster on one directory.
type trio struct {
	label   string // of the store
	dir     string
	members []*local.Process
	relays  *local.Process // between the members; nil on loopback
}

func (t *trio) name() string                { return t.label }
func (t *trio) processes() []*local.Process { return t.members }

func (t *trio) remove() {
	if t.relays != nil {
		t.relays.Kill()
	}
	_ = os.RemoveAll(t.dir)
}

func (t *trio) stop() {
	for _, m := range t.members {
		m.Kill()
	}
}

// startAll starts the members and waits until poke has written through one.
func (t *trio) startAll(ctx context.Context, poke func(context.Context) error) error {
	for _, m := range t.members {
		if err := m.Start(); err != nil {
			return err
		}
	}
	if err := overlap(ctx, 50*time.Millisecond, poke); err != nil {
		return fmt.Errorf("%s: %w\n%s", t.label, err, t.members[0].LogEnd())
	}
	return nil
}

// usage is what processes took from the machine.
type usage struct {
	cpu      time.Duration // since they started
	resident int           // bytes of memory now
}

func (u usage) since(before usage) usage {
	return usage{cpu: u.cpu - before.cpu, resident: u.resident - before.resident}
}

// usageOf sums up what processes have used. The kernel counts processor time in
// ticks of 10 ms.
func usageOf(all []*local.Process) (sum usage, err error) {
	for _, p := range all {
		proc, err := procfs.NewProc(p.Pid())
		if err != nil {
			return usage{}, err
		}
		stat, err := proc.Stat()
		if err != nil {
			return usage{}, err
		}
		sum.cpu += time.Duration(stat.CPUTime() * float64(time.Second))
		sum.resident += stat.ResidentMemory()
	}
	return sum, nil
}

// await tries until it works, for at most limit.
func await(limit time.Duration, try func() error) error {
	for end := time.Now().Add(limit); ; time.Sleep(10 * time.Millisecond) {
		err := try()
		if err == nil {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("after %s: %w", limit, err)
		}
	}
}

// overlap begins a try at each interval, until one succeeds. No try waits for the one before, so a
// client's timeouts and pauses don't hide how soon a store is back.
func overlap(ctx context.Context, interval time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	results := make(chan error)
	var last error
	for tick := time.Tick(interval); ; {
		select {
		case last = <-results:
			if last == nil {
				return nil
			}
		case <-ctx.Done():
			return errors.Join(ctx.Err(), last)
		case <-tick:
			go func() {
				select {
				case results <- try(ctx):
				case <-ctx.Done():
				}
			}()
		}
	}
}

var errNoLeader = errors.New("no leader")

// scratch makes a fresh directory below root, on the disk that is measured.
func scratch(root, name string) (string, error) {
	if err := os.MkdirAll(root, 0o700); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(root, name+"-")
	if err != nil {
		return "", err
	}
	return filepath.Abs(dir)
}

// largestResident returns the megabytes of the member that has the most memory.
func largestResident(s store) (megabytes float64, err error) {
	for i := range s.processes() {
		used, err := usageOf(s.processes()[i : i+1])
		if err != nil {
			return 0, err
		}
		megabytes = max(megabytes, float64(used.resident)/1e6)
	}
	return megabytes, nil
}
