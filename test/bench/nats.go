package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/fencekv/fencekv/cmd/fencekv/load"
	"github.com/fencekv/fencekv/internal/local"
)

const natsBucket = "bench"

// natsConfig makes a server sync each write, as the other stores do. By default it syncs every two minutes.
const natsConfig = `server_name: %s
listen: %q
jetstream { store_dir: %q, sync_interval: always }
cluster { name: bench, listen: %q, routes: ["nats://%s", "nats://%s", "nats://%s"] }
`

// natsKV is a key-value bucket on three NATS servers. It only does plain puts, which is less work than
// a fenced write.
type natsKV struct {
	trio
	addresses []string // for clients
}

func newNATS(binary, root string) (*natsKV, error) {
	addresses, err := local.FreeAddresses(6)
	if err != nil {
		return nil, err
	}
	dir, err := scratch(root, "nats")
	if err != nil {
		return nil, err
	}
	s, routes := &natsKV{trio: trio{label: "NATS", dir: dir}, addresses: addresses[:3]}, addresses[3:]
	for i, address := range s.addresses {
		name := fmt.Sprint("n", i+1)
		path := filepath.Join(dir, name)
		config := fmt.Sprintf(natsConfig, name, address, path, routes[i], routes[0], routes[1], routes[2])
		if err := os.WriteFile(path+".conf", []byte(config), 0o600); err != nil {
			s.remove()
			return nil, err
		}
		s.members = append(s.members, &local.Process{Name: name, Binary: binary, Args: []string{"-c", path + ".conf"}, Log: path + ".log"})
	}
	return s, nil
}

func (s *natsKV) start(ctx context.Context) error {
	return s.startAll(func() error { return s.poke(ctx, []int{0}) })
}

// connect opens a connection to a member. Close it with Conn().Close().
func (s *natsKV) connect(member int) (jetstream.JetStream, error) {
	conn, err := nats.Connect("nats://" + s.addresses[member])
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(30*time.Second))
	if err != nil {
		conn.Close()
	}
	return js, err
}

func (s *natsKV) poke(ctx context.Context, members []int) error {
	return first(ctx, members, func(ctx context.Context, member int) error {
		js, err := s.connect(member)
		if err != nil {
			return err
		}
		defer js.Conn().Close()
		bucket, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: natsBucket, Replicas: len(s.members)})
		if err == nil {
			_, err = bucket.Put(ctx, "poke", []byte("x"))
		}
		return err
	})
}

// leader returns the leader of the bucket. NATS does not tell clients its term.
func (s *natsKV) leader(ctx context.Context) (found *local.Process, term uint64, err error) {
	js, err := s.connect(0)
	if err != nil {
		return nil, 0, err
	}
	defer js.Conn().Close()
	err = await(time.Minute, func() error {
		stream, err := js.Stream(ctx, "KV_"+natsBucket)
		if err != nil {
			return err
		}
		for _, m := range s.members {
			if cluster := stream.CachedInfo().Cluster; cluster != nil && cluster.Leader == m.Name {
				found = m
				return nil
			}
		}
		return errNoLeader
	})
	return found, 0, err
}

func (s *natsKV) run(ctx context.Context, w work) (result, error) {
	leader, _, err := s.leader(ctx)
	if err != nil {
		return result{}, err
	}
	buckets := make([]jetstream.KeyValue, max(1, w.connections))
	for i := range buckets {
		js, err := s.connect(slices.Index(s.members, leader))
		if err != nil {
			return result{}, err
		}
		defer js.Conn().Close()
		if buckets[i], err = js.KeyValue(ctx, natsBucket); err != nil {
			return result{}, err
		}
	}
	return w.loop(ctx, func(ctx context.Context, caller int, key string) error {
		_, err := buckets[caller%len(buckets)].Put(ctx, key, load.RandomValue(w.size))
		return err
	})
}
