package main

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/load"
)

// A relay that held up its sender would limit the bandwidth, and one that is early would flatter a store.
func TestLine(t *testing.T) {
	const delay = 200 * time.Millisecond
	sender, from := net.Pipe()
	to, receiver := net.Pipe()
	if err := startLine(to, from, delay); err != nil {
		t.Fatal(err)
	}
	sent := load.RandomValue(8 << 20)
	start := time.Now()
	_ = sender.SetDeadline(start.Add(time.Minute))
	_ = receiver.SetDeadline(start.Add(time.Minute))
	if _, err := sender.Write(sent); err != nil {
		t.Fatalf("write before anything was delivered: %v", err)
	}
	sender.Close()
	got, err := io.ReadAll(receiver)
	if err != nil || !bytes.Equal(got, sent) {
		t.Errorf("the %d bytes received differ from the %d sent: %v", len(got), len(sent), err)
	}
	if took := time.Since(start); took < delay {
		t.Errorf("they arrived after %s, want at least %s", took, delay)
	}
}
