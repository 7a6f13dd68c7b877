package main

import (
	"context"
	"slices"
)

// starters returns a function for fencekv, the binary of -before and etcd, as far as they are chosen. Each
// starts a cluster, which is open if keys is nil. The caller must discard it, also after an error.
func (p *peersRun) starters(ctx context.Context, keys *credentials) []func() (store, error) {
	all := []func() (store, error){func() (store, error) { return p.startFencekv(ctx, "fencekv", p.fencekv, keys) }}
	if p.before != "" {
		all = append(all, func() (store, error) { return p.startFencekv(ctx, beforeName, p.before, keys) })
	}
	if slices.Contains(p.peers, "etcd") {
		all = append(all, func() (store, error) { return p.startEtcd(ctx, keys) })
	}
	return all
}

// startStores starts fencekv and the chosen peers. The caller must discard them, also after an error.
func (p *peersRun) startStores(ctx context.Context, keys *credentials) (stores []store, err error) {
	for _, start := range p.starters(ctx, keys) {
		s, err := start()
		if s != nil {
			stores = append(stores, s)
		}
		if err != nil {
			return stores, err
		}
	}
	return stores, nil
}

func (p *peersRun) startFencekv(ctx context.Context, label, binary string, keys *credentials) (_ store, err error) {
	var f *fencekv
	o := p.options
	if o.fencekv = binary; keys != nil {
		f, err = keys.newFencekv(&o, true)
	} else {
		f, err = newFencekv(&o)
	}
	if err != nil {
		return nil, err
	}
	f.label = label
	if err := p.setting.apply(&f.trio, f.advertise); err != nil {
		return f, err
	}
	return f, f.start(ctx)
}

func (p *peersRun) startEtcd(ctx context.Context, keys *credentials) (store, error) {
	e, err := newEtcd(&p.options)
	if err != nil {
		return nil, err
	}
	if keys != nil {
		e.useTLS(keys)
	}
	if err := p.setting.apply(&e.trio, e.advertise); err != nil {
		return e, err
	}
	if err = e.start(ctx); err == nil && keys != nil {
		err = e.requirePassword(ctx, keys.secret)
	}
	return e, err
}
