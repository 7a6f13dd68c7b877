package main

import (
	"context"
	"errors"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/fencekv/fencekv/cmd/fencekv/load"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// etcd is three etcd members with their default settings but for a larger quota:
// the default of 2 GiB would end a run.
type etcd struct {
	trio
	options   *options
	endpoints []string
	config    clientv3.Config               // without Endpoints
	clients   map[string][]*clientv3.Client // by endpoint; all runs share them
	leases    []clientv3.LeaseID            // by caller
}

func newEtcd(o *options) (*etcd, error) {
	dir, err := scratch(o.data, "etcd")
	if err != nil {
		return nil, err
	}
	members, endpoints, err := servers.EtcdMembers(dir, o.etcd, 3)
	if err != nil {
		return nil, err
	}
	return &etcd{
		trio: trio{label: "etcd", dir: dir, members: members}, endpoints: endpoints, options: o,
		config: clientv3.Config{DialTimeout: 10 * time.Second, Logger: zap.NewNop()}, clients: map[string][]*clientv3.Client{},
	}, nil
}

func (s *etcd) start(ctx context.Context) error {
	return s.startAll(ctx, func(ctx context.Context) error { return s.poke(ctx, []int{0, 1, 2}) })
}

func (s *etcd) stop() {
	for _, clients := range s.clients {
		for _, c := range clients {
			_ = c.Close()
		}
	}
	clear(s.clients)
	s.trio.stop()
}

// useTLS makes the members encrypt the traffic with clients. Call it before start.
//
// Unlike fencekv's nodes, they don't encrypt the traffic with each other. Under load they keep opening connections,
// and those handshakes, with the slow P-521 keys of --peer-auto-tls, would be what the benchmark measures.
func (s *etcd) useTLS(c *credentials) {
	for i, m := range s.members {
		plain := s.endpoints[i]
		s.endpoints[i] = strings.Replace(plain, "http://", "https://", 1)
		for n, arg := range m.Args {
			if arg == plain {
				m.Args[n] = s.endpoints[i]
			}
		}
		m.Args = append(m.Args, "--cert-file", c.node.Cert, "--key-file", c.node.Key)
	}
	s.config.TLS = c.trust.Clone()
}

// requirePassword turns authentication on, and checks that it works.
func (s *etcd) requirePassword(ctx context.Context, password string) error {
	c, err := s.connect(s.endpoints[0])
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.UserAdd(ctx, "root", password); err != nil {
		return err
	}
	if _, err := c.UserGrantRole(ctx, "root", "root"); err != nil {
		return err
	}
	if _, err := c.AuthEnable(ctx); err != nil {
		return err
	}
	if _, err := c.Put(ctx, "poke", "x"); err == nil {
		return errors.New("a write without the password still succeeds")
	}
	s.config.Username, s.config.Password = "root", password
	return nil
}

func (s *etcd) connect(endpoint string) (*clientv3.Client, error) {
	config := s.config
	config.Endpoints = []string{endpoint}
	return clientv3.New(config)
}

// clientsTo returns n clients, each with one connection to endpoint.
func (s *etcd) clientsTo(endpoint string, n int) ([]*clientv3.Client, error) {
	for len(s.clients[endpoint]) < n {
		c, err := s.connect(endpoint)
		if err != nil {
			return nil, err
		}
		s.clients[endpoint] = append(s.clients[endpoint], c)
	}
	return s.clients[endpoint][:n], nil
}

// clientsFor returns the clients of a route.
func (s *etcd) clientsFor(ctx context.Context, r route) (all []*clientv3.Client, err error) {
	leader, _, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	for i, m := range s.members {
		if r.to != load.ToAll && m != leader {
			continue
		}
		clients, err := s.clientsTo(s.endpoints[i], max(1, r.connections))
		if err != nil {
			return nil, err
		}
		all = append(all, clients...)
	}
	return all, nil
}

func (s *etcd) leader(ctx context.Context) (found *local.Process, term uint64, err error) {
	err = await(time.Minute, func() error {
		for i, endpoint := range s.endpoints {
			status, err := s.status(ctx, endpoint)
			if err == nil && status.Leader == status.Header.MemberId {
				found, term = s.members[i], status.RaftTerm
				return nil
			}
		}
		return errNoLeader
	})
	return found, term, err
}

func (s *etcd) status(ctx context.Context, endpoint string) (*clientv3.StatusResponse, error) {
	clients, err := s.clientsTo(endpoint, 1)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return clients[0].Status(ctx, endpoint)
}

func (s *etcd) poke(ctx context.Context, members []int) error {
	return first(ctx, members, func(ctx context.Context, member int) error {
		client, err := s.connect(s.endpoints[member])
		if err != nil {
			return err
		}
		defer client.Close()
		_, err = client.Put(ctx, "poke", "x")
		return err
	})
}
