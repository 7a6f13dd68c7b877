package fleet

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/fencekv/fencekv/client"
)

func newFencekvClient(plan *Plan, endpoints []string, secret string, dial dialFunc) (*client.Client, error) {
	return client.New(client.Config{Endpoints: endpoints, AuthToken: secret, TLS: client.TLSFiles{CA: plan.CA}, Dial: dial})
}

func (f *instances) prepareFencekv(i *instance) (lifeFunc, error) {
	c, err := newFencekvClient(f.Plan, f.endpointsOf(i.number), f.Secrets[i.service], i.dial)
	if err != nil {
		return nil, err
	}
	follow := func(ctx context.Context, c *client.Client) error { return i.followConfig(ctx, c, f.Health) }
	work := map[string]func(context.Context, *client.Client) error{Config: follow, Registrations: i.register, Locks: i.holdLock}[f.Kind]
	return func(ctx context.Context) error { return work(ctx, c) }, nil
}

func (i *instance) followConfig(ctx context.Context, c *client.Client, hasHealth bool) error {
	type settings = map[string]any
	use := func(s *settings) error {
		_, isBad := (*s)[path.Base(BadKey)]
		if i.refuses.Store(isBad); isBad {
			return errors.New("a bad setting")
		}
		var version int64
		_, err := fmt.Sscan(fmt.Sprint((*s)["version"]), &version)
		i.setVersion(version)
		return err
	}
	options := client.ConfigOptions[settings]{
		Layers: i.layers, Name: fmt.Sprint("instance-", i.number), Check: use, OnError: i.note,
	}
	if hasHealth {
		options.Health = func(context.Context) error {
			version, _ := i.state()
			i.checked.Store(version)
			return nil
		}
	}
	live, err := client.FollowConfig(ctx, c, options)
	if err != nil {
		return err
	}
	defer live.Close()
	<-ctx.Done()
	return ctx.Err()
}

func (i *instance) register(ctx context.Context, c *client.Client) error {
	r, err := c.Register(i.key(), recordOf(i.wanted.Load()), client.RegisterOptions{OnError: i.note})
	if err != nil {
		return err
	}
	defer r.Close()
	return i.writeEach(ctx, func(_ context.Context, version int64) error {
		r.Update(recordOf(version))
		if err := r.Wait(ctx); err != nil { // it retries by itself
			return err
		}
		i.setVersion(version)
		return nil
	})
}

// holdLock takes a lock whose key exists only as long as the lease, so a listed key proves a held lock.
func (i *instance) holdLock(ctx context.Context, c *client.Client) error {
	lease, err := c.Lock(ctx, i.key(), client.LockOptions{TTL: LockTTL, Wait: time.Minute, Value: recordOf(0)})
	if err != nil {
		return err
	}
	defer lease.Release(ctx) // if this fails, the next Lock waits for the lease to end
	err = i.writeEach(lease.Context(), func(ctx context.Context, version int64) error {
		if _, err := c.Put(ctx, i.key(), recordOf(version), lease.Fence()); err != nil {
			return err
		}
		i.setVersion(version)
		return nil
	})
	i.setVersion(0)
	i.losses.Add(1)
	return err
}

// fencekvStore is the bystander's client of fencekv.
type fencekvStore struct{ *client.Client }

func (s fencekvStore) put(ctx context.Context, key, value string, now bool) (int64, error) {
	var options []client.WriteOption
	if now {
		options = append(options, client.Now())
	}
	written, err := s.Put(ctx, key, []byte(value), options...)
	if err != nil {
		return 0, err
	}
	return int64(written.Revision), nil
}

func (s fencekvStore) values(ctx context.Context, prefix string) (all [][]byte, err error) {
	for key, err := range s.All(ctx, prefix, client.Values()) {
		if err != nil {
			return nil, err
		}
		value, err := key.Bytes()
		if err != nil {
			return nil, err
		}
		all = append(all, value)
	}
	return all, nil
}

func (s fencekvStore) withLock(ctx context.Context, name string, work func(held context.Context)) error {
	lease, err := s.Lock(ctx, name, client.LockOptions{TTL: LockTTL, Wait: time.Minute})
	if err != nil {
		return err
	}
	work(lease.Context())
	return lease.Release(ctx)
}
