package load

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// bench is one run against fencekv.
type bench struct {
	Options
	control *client.Client       // prepares the run and cleans up
	clients []*client.Client     // carry the load, each to one node
	fence   []client.WriteOption // token of the lock that covers the keys; empty for plain writes
}

// connect makes the clients that carry the load.
func (b *bench) connect(nodes []string) error {
	for _, node := range slices.Repeat(nodes, max(1, b.Connections)) {
		cfg := b.Config
		cfg.Endpoints, cfg.OnlyEndpoints = []string{node}, true
		c, err := client.New(cfg)
		if err != nil {
			return err
		}
		b.clients = append(b.clients, c)
	}
	return nil
}

func (b *bench) close() {
	b.control.Close()
	for _, c := range b.clients {
		c.Close()
	}
}

// operation returns the work of the run and its name.
func (b *bench) operation() (string, Operation) {
	switch {
	case b.Work == Lock:
		return Lock, b.acquireRelease
	case b.Stale:
		return "stale " + Get, b.getWith(client.Stale())
	case b.Work == Get:
		return Get, b.getWith()
	case b.Plain:
		return "plain " + Put, b.put
	}
	return Put, b.put
}

func (b *bench) clientOf(caller int) *client.Client { return b.clients[caller%len(b.clients)] }

func (b *bench) put(ctx context.Context, caller int, key string) string {
	_, err := b.clientOf(caller).Put(ctx, key, RandomValue(b.ValueSize), b.fence...)
	return codeOf(err)
}

// RandomValue returns a new value that doesn't compress. Equal values would make snapshots too cheap.
func RandomValue(size int) []byte {
	value := make([]byte, 0, size+8)
	for len(value) < size {
		value = binary.LittleEndian.AppendUint64(value, rand.Uint64())
	}
	return value[:size]
}

func (b *bench) getWith(options ...client.ReadOption) Operation {
	return func(ctx context.Context, caller int, key string) string {
		_, err := b.clientOf(caller).Get(ctx, key, options...)
		return codeOf(err)
	}
}

// acquireRelease takes and releases a lock that no other caller wants. The lock is not under the
// prefix of the keys, because another run may hold that whole prefix.
func (b *bench) acquireRelease(ctx context.Context, caller int, _ string) string {
	resource := b.Prefix + "-locks/" + strconv.Itoa(caller)
	lease, err := b.clientOf(caller).Lock(ctx, resource, client.LockOptions{Holder: "bench", TTL: time.Minute})
	if err != nil {
		return codeOf(err)
	}
	return codeOf(lease.Release(ctx))
}

// codeOf returns the code under which err is counted, or "" for nil.
func codeOf(err error) string {
	if err == nil {
		return ""
	}
	return cmp.Or(string(client.CodeOf(err)), "no_answer")
}

// missesKeys reports whether the run reads keys that are not there yet.
func (b *bench) missesKeys(ctx context.Context) (bool, error) {
	if b.Work != Get {
		return false, nil
	}
	_, err := b.control.Get(ctx, b.Prefix+"/"+strconv.FormatInt(b.Keys-1, 10))
	if _, missing := errors.AsType[*client.NotFoundError](err); missing {
		return true, nil
	}
	return false, err
}

// cleanLimit is how long after Ctrl-C the run may still delete its keys.
const cleanLimit = 10 * time.Second

// claimKeys takes the lock whose token the writes carry. Finish deletes the keys of the run
// and releases the lock. It does so after Ctrl-C too, which ends ctx.
func (b *bench) claimKeys(ctx context.Context, ttl time.Duration) (finish func() error, err error) {
	cleaning, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() { time.AfterFunc(cleanLimit, cancel) })
	release := func() {}
	if !b.Plain {
		held, err := b.control.Lock(ctx, b.Prefix+"/", client.LockOptions{Holder: "bench", TTL: ttl})
		if err != nil {
			cancel()
			return nil, fmt.Errorf("lock %s/: %w", b.Prefix, err)
		}
		b.fence = []client.WriteOption{held.Fence()}
		release = func() { _ = held.Release(cleaning) } // or it ends by itself
	}
	return func() error {
		defer cancel()
		defer release()
		if b.Keep {
			return nil
		}
		if err := b.deleteKeys(cleaning); err != nil {
			return fmt.Errorf("keys are left under %s/: %w", b.Prefix, err)
		}
		return nil
	}, nil
}

// deleteKeys deletes the keys of the run. Other keys under the prefix are not touched.
func (b *bench) deleteKeys(ctx context.Context) error {
	var deletes []client.Op
	for k, err := range b.control.All(ctx, b.Prefix+"/", client.Limit(wire.MaxPage)) {
		if err != nil {
			return err
		}
		number, err := wire.ParseNumber(strings.TrimPrefix(k.Key, b.Prefix+"/"))
		if err == nil && number < uint64(b.Keys) {
			deletes = append(deletes, client.DeleteOp(k.Key, client.Condition{}))
		}
	}
	for part := range slices.Chunk(deletes, fsm.MaxTxnOps) {
		if _, err := b.control.Txn(ctx, b.Prefix+"/", part, b.fence...); err != nil {
			return err
		}
	}
	return nil
}
