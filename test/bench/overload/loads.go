package overload

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/load"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	callTimeout   = 10 * time.Second
	listedKeys    = 500
	listers       = 64
	sharedClients = 8
	watched       = "watched/"
)

var (
	smallValue = load.RandomValue(256)
	largeValue = load.RandomValue(256 << 10)
)

// These groups belong to several loads.
var (
	lists         = group{name: "lists", callers: listers, timeout: callTimeout, prepare: lister}
	watchedWrites = group{name: "writes", callers: 40, period: time.Second, timeout: callTimeout, prepare: writer(watched, []byte("on"))}
	steadyReads   = group{name: "reads", callers: 30, period: time.Second, timeout: callTimeout, prepare: reader(smallValue)}
)

var loads = map[string][]group{
	"watchers": {watchedWrites, steadyReads, {name: "events", callers: 700, prepare: sharing(linkWatcher)}},
	"streams":  {watchedWrites, steadyReads, {name: "events", callers: 700, prepare: plainWatcher}},
	"lists":    {lists},
	"large": {
		{name: "writes", callers: 16, timeout: callTimeout, prepare: writer("large/", largeValue)},
		{name: "reads", callers: 16, timeout: callTimeout, prepare: reader(largeValue)},
	},
	"http": {{name: "writes", callers: 500, timeout: callTimeout, prepare: plainWriter(keepConnection)}},
	"connections": {
		{name: "writes", callers: 60, period: time.Second, timeout: callTimeout, prepare: plainWriter(newConnections)},
		lists,
	},
	// These are more callers than their principals may have requests under way.
	"links": {{name: "writes", callers: 8192, timeout: callTimeout, prepare: sharing(linkWriter)}},
}

// Loads returns the names of the loads.
func Loads() []string { return slices.Sorted(maps.Keys(loads)) }

type prepareFunc = func(context.Context, *caller) (call, error)

func putting(kv *client.Client, key string, value []byte) call {
	return func(ctx context.Context) (int, error) {
		_, err := kv.Put(ctx, key, value)
		return 1, err
	}
}

func writer(folder string, value []byte) prepareFunc {
	return func(ctx context.Context, c *caller) (call, error) {
		kv, err := c.connect(ctx)
		return putting(kv, fmt.Sprint(c.Prefix, folder, c.index), value), err
	}
}

// sharing lets the callers of a group share a few Go clients.
func sharing(prepare func(context.Context, *caller, *client.Client) (call, error)) prepareFunc {
	var mu sync.Mutex
	var shared [sharedClients]*client.Client
	return func(ctx context.Context, c *caller) (_ call, err error) {
		mu.Lock()
		defer mu.Unlock()
		i := c.index % sharedClients
		if shared[i] == nil {
			if shared[i], err = c.connect(ctx); err != nil {
				return nil, err
			}
		}
		return prepare(ctx, c, shared[i])
	}
}

func linkWriter(_ context.Context, c *caller, kv *client.Client) (call, error) {
	return putting(kv, c.key(), smallValue), nil
}

// linkWatcher opens its watch in the background. The client opens it again if it breaks.
func linkWatcher(ctx context.Context, c *caller, kv *client.Client) (call, error) {
	written, err := kv.Put(ctx, c.key(), smallValue)
	if err != nil {
		return nil, err
	}
	results := make(chan error)
	go func() {
		for _, err := range kv.Watch(ctx, c.Prefix+watched, written.Revision) {
			select {
			case results <- err:
			case <-ctx.Done():
			}
		}
	}()
	return func(ctx context.Context) (int, error) {
		select {
		case err := <-results:
			return 1, err
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}, nil
}

func reader(value []byte) prepareFunc {
	return func(ctx context.Context, c *caller) (call, error) {
		kv, err := c.connect(ctx)
		if err == nil {
			_, err = kv.Put(ctx, c.key(), value)
		}
		return func(ctx context.Context) (int, error) {
			_, err := kv.Get(ctx, c.key())
			return 1, err
		}, err
	}
}

// What a plainWriter does with its connection.
const (
	keepConnection = false
	newConnections = true
)

func plainWriter(closes bool) prepareFunc {
	return func(ctx context.Context, c *caller) (call, error) {
		plain, err := c.newPlainClient()
		if err != nil {
			return nil, err
		}
		plain.transport.DisableKeepAlives = closes
		put := plain.calling(http.MethodPut, wire.RouteKV+"/"+c.key(), smallValue)
		_, err = put(ctx)
		return put, err
	}
}

// lister writes its share of the listed keys. It doesn't parse the lists, or it would be slower than the node.
func lister(ctx context.Context, c *caller) (call, error) {
	plain, err := c.newPlainClient()
	if err != nil {
		return nil, err
	}
	prefix := c.Prefix + "listed/"
	for key := c.index; key < listedKeys; key += listers {
		put := plain.calling(http.MethodPut, fmt.Sprint(wire.RouteKV, "/", prefix, key), smallValue)
		if _, err := put(ctx); err != nil {
			return nil, err
		}
	}
	return plain.calling(http.MethodGet, fmt.Sprint(wire.RouteKV, "?values=true&limit=", listedKeys, "&prefix=", prefix), nil), nil
}

// plainWatcher only counts the lines of its stream, or it would be slower than the node.
func plainWatcher(ctx context.Context, c *caller) (call, error) {
	plain, err := c.newPlainClient()
	if err != nil {
		return nil, err
	}
	open := func(ctx context.Context) (io.ReadCloser, error) {
		return plain.open(ctx, http.MethodGet, wire.RouteWatch+"?prefix="+c.Prefix+watched, wire.TypeLines, nil)
	}
	stream, err := open(ctx)
	buffer := make([]byte, 16<<10)
	return func(ctx context.Context) (_ int, err error) {
		if stream == nil {
			stream, err = open(ctx)
			return 0, err
		}
		n, err := stream.Read(buffer)
		if err != nil {
			stream.Close()
			stream = nil
		}
		return bytes.Count(buffer[:n], []byte("\n")), err
	}, err
}
