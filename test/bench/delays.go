package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"time"

	"github.com/fencekv/fencekv/internal/local"
)

// delays are the measured medians of a setting without load.
type delays struct{ roundTrip, sync time.Duration }

// measureDelays times a relay and a sync like those of the members.
func (s setting) measureDelays(ctx context.Context, root string) (d delays, err error) {
	dir, err := scratch(root, "delays")
	if err != nil {
		return d, err
	}
	defer os.RemoveAll(dir)
	self, err := os.Executable()
	if err != nil {
		return d, err
	}
	binary, args := s.withSlowSyncs(self, "sync", dir)
	out, err := exec.CommandContext(ctx, binary, args...).CombinedOutput()
	if err == nil {
		d.sync, err = time.ParseDuration(string(out)) // also fails if strace warns
	}
	if err != nil {
		return d, fmt.Errorf("time a sync: %w: %s", err, out)
	}
	d.roundTrip, err = s.measureRoundTrip(dir)
	return d, err
}

// printSyncTime is the command `bench sync DIRECTORY`.
func printSyncTime(_ context.Context, args []string) error {
	if len(args) != 1 {
		return errors.New("usage: bench sync DIRECTORY")
	}
	f, err := os.CreateTemp(args[0], "sync")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	took, err := medianTime(func() error {
		_, err := f.WriteAt(make([]byte, 256), 0)
		return errors.Join(err, f.Sync())
	})
	if err == nil {
		fmt.Print(took)
	}
	return err
}

func (s setting) measureRoundTrip(dir string) (time.Duration, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer listener.Close()
	go echo(listener)
	address := listener.Addr().String()
	if s != loopback {
		free, err := local.FreeAddresses(1)
		if err != nil {
			return 0, err
		}
		relays, err := s.startRelays(dir, map[string]string{free[0]: address})
		if err != nil {
			return 0, err
		}
		defer relays.Kill()
		address = free[0]
	}
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	return medianTime(func() error {
		message := []byte{0}
		if _, err := conn.Write(message); err != nil {
			return err
		}
		_, err := conn.Read(message)
		return err
	})
}

// echo returns each caller's bytes, until the listener is closed.
func echo(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			_, _ = io.Copy(conn, conn)
		}()
	}
}

// medianTime repeats a step for half a second.
func medianTime(step func() error) (time.Duration, error) {
	var times []time.Duration
	for total := time.Duration(0); total < time.Second/2; total += times[len(times)-1] {
		start := time.Now()
		if err := step(); err != nil {
			return 0, err
		}
		times = append(times, time.Since(start))
	}
	return median(times), nil
}
