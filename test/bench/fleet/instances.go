package fleet

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// instances are all instances of a fleet.
type instances struct {
	*Plan
	troubles
	dialCounter
	all         []*instance
	lateReports atomic.Bool // see Request
	wanted      int64       // the newest version of a request; owned by respond
}

// instance is one program of a service.
type instance struct {
	*troubles
	lateReports     *atomic.Bool
	number, service int
	layers          []string
	dial            dialFunc
	wanted          atomic.Int64  // version
	changed         chan struct{} // holds a value after wanted has changed
	checked         atomic.Int64  // the version at its last health check
	refuses         atomic.Bool   // its newest values
	pid             atomic.Int64  // of `exec --watch`

	mu      sync.Mutex // guards the fields below
	version int64      // that it has; 0 for none
	since   time.Time
}

// troubles are what went wrong in a process.
type troubles struct {
	losses  atomic.Int64
	problem atomic.Pointer[error]
}

func (t *troubles) note(err error) {
	if err != nil {
		t.problem.Store(&err)
	}
}

func (t *troubles) status() Status {
	s := Status{Losses: t.losses.Load()}
	if err := t.problem.Load(); err != nil {
		s.Problem = (*err).Error()
	}
	return s
}

// lifeFunc is the work of an instance. If it returns, it is called again after a pause.
type lifeFunc func(ctx context.Context) error

func startInstances(ctx context.Context, plan *Plan) (responder, error) {
	f := &instances{Plan: plan}
	for n := range plan.Instances {
		var source net.IP
		if plan.ManyAddresses {
			source = net.IPv4(127, 1, byte(n/250), byte(n%250+1))
		}
		i := &instance{
			troubles: &f.troubles, lateReports: &f.lateReports,
			number: n, service: n % plan.Services, dial: f.from(source), changed: make(chan struct{}, 1),
		}
		i.layers = plan.Layers(i.service)
		i.wanted.Store(1)
		f.all = append(f.all, i)
	}
	prepare, err := f.preparer()
	if err != nil {
		return nil, err
	}
	var lives []lifeFunc
	for _, i := range f.all {
		life, err := prepare(i)
		if err != nil {
			return nil, err
		}
		lives = append(lives, life)
	}
	for n, life := range lives {
		go func() {
			time.Sleep(plan.Ramp * time.Duration(n) / time.Duration(len(lives)))
			for {
				f.note(life(ctx))
				time.Sleep(retryPause)
			}
		}()
	}
	return f.respond, nil
}

// preparer returns the function that gives an instance its client and its work.
func (f *instances) preparer() (func(*instance) (lifeFunc, error), error) {
	switch {
	case f.Etcd:
		return f.prepareEtcd, nil
	case f.Kind == Exec:
		return f.execPreparer()
	}
	return f.prepareFencekv, nil
}

func (f *instances) respond(r Request) (_ Status, err error) {
	if r.NewPhase {
		f.lateReports.Store(r.LateReports)
	}
	if r.Version > f.wanted && !f.Follows() {
		f.wanted = r.Version
		for _, i := range f.all {
			i.want(r.Version)
		}
	}
	s := f.status()
	for _, i := range f.all {
		if i.refuses.Load() {
			s.Refusing++
		}
		version, since := i.state()
		if version < r.Version {
			continue
		}
		s.Done++
		if i.checked.Load() >= r.Version {
			s.Checked++
		}
		if since.After(s.DoneAt) {
			s.DoneAt = since
		}
	}
	if r.CountOpen {
		s.Open = f.countOpen()
	}
	s.Dials = f.dials.Load()
	s.Connections = f.connections.Load()
	if f.Kind == Exec {
		s.Dials, s.Connections, err = machineDials()
	}
	return s, err
}

func (f *instances) countOpen() (count int) {
	if f.Kind != Exec {
		return socketsOf(os.Getpid())
	}
	for _, i := range f.all {
		count += socketsOf(int(i.pid.Load()))
	}
	return count
}

// key is that of the instance's registration or lock.
func (i *instance) key() string {
	return fmt.Sprintf("%sservice-%d/%d", InstancePrefix, i.service, i.number)
}

func (i *instance) want(version int64) {
	i.wanted.Store(version)
	select {
	case i.changed <- struct{}{}:
	default:
	}
}

// setVersion records that the instance has a version now.
func (i *instance) setVersion(version int64) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if version != i.version {
		i.version = version
		i.since = time.Now()
	}
}

func (i *instance) state() (version int64, since time.Time) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.version, i.since
}

// writeEach calls write now and after each change, until ctx ends. It retries a write that fails.
func (i *instance) writeEach(ctx context.Context, write func(ctx context.Context, version int64) error) error {
	for ctx.Err() == nil {
		var retry <-chan time.Time
		limited, cancel := context.WithTimeout(ctx, callTimeout)
		err := write(limited, i.wanted.Load())
		cancel()
		if err != nil {
			i.note(err)
			retry = time.After(retryPause)
		}
		select {
		case <-i.changed:
		case <-retry:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}
