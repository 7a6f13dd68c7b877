package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// watchTraffic returns a context that ends if its requests move no byte for the time limit. Call
// inputStep before and after each wait for input, which doesn't count.
//
// The libraries read many megabytes ahead. So only the kernel can tell a slow upload from a stuck one.
func watchTraffic(ctx context.Context, limit time.Duration) (watched context.Context, inputStep func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var conns sync.Map // the bytes that each connection had moved at the last tick
	var steps atomic.Int64
	go func() {
		tick := max(limit/10, time.Millisecond)
		for seen, quiet := int64(0), time.Duration(0); quiet < limit; {
			select {
			case <-ctx.Done():
				return
			case <-time.After(tick):
				quiet += tick
			}
			if now := steps.Load(); now != seen || now%2 == 1 {
				seen, quiet = now, 0
			}
			for conn, before := range conns.Range {
				if moved, open := bytesMoved(conn.(net.Conn)); !open {
					conns.Delete(conn)
					quiet = 0
				} else if moved != before || moved == 0 { // some sandboxes don't count, not even the handshake
					conns.Store(conn, moved)
					quiet = 0
				}
			}
		}
		cancel(fmt.Errorf("%w for %s", errStalled, limit))
	}()
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { conns.Store(got.Conn, nil) }}
	return httptrace.WithClientTrace(ctx, trace), func() { steps.Add(1) }
}

// bytesMoved returns how many bytes the other side has acknowledged or sent, or 0 if that is unknown.
func bytesMoved(conn net.Conn) (moved uint64, open bool) {
	if secure, is := conn.(*tls.Conn); is {
		return bytesMoved(secure.NetConn())
	}
	socket, is := conn.(syscall.Conn)
	if !is {
		return 0, true
	}
	raw, err := socket.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				moved = info.Bytes_acked + info.Bytes_received
			}
		})
	}
	return moved, err == nil
}
