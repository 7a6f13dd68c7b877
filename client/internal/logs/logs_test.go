package logs

import (
	"bytes"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// If this fails, a blocked log holds up the client, or messages are lost or mixed up once it works again.
func TestQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got, want []int
		q := Queue{OnDrop: func(count int) { got = append(got, -count) }}
		blocked := make(chan struct{})
		began := time.Now()
		for i := range 1 + maxQueued + 7 {
			q.Do(func() {
				<-blocked
				got = append(got, i)
			})
			want = append(want, i)
		}
		if took := time.Since(began); took != maxWait {
			t.Errorf("the callers have waited for %s, want %s", took, maxWait)
		}
		close(blocked)
		synctest.Wait()
		q.Do(func() { // its caller waits again
			<-time.After(maxWait / 2)
			got = append(got, 0)
		})
		if diff := cmp.Diff(append(want[:1+maxQueued], -7, 0), got); diff != "" {
			t.Errorf("calls (-want +got):\n%s", diff)
		}
	})
}

// If this fails, a program with a working log gets other lines than from package slog.
func TestWorkingLog(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{AddSource: true})))
	DebugContext(t.Context(), "hidden")
	Warn("shown", "key", 1)
	got := log.String()
	if !strings.Contains(got, "logs_test.go:") || !strings.HasSuffix(got, " msg=shown key=1\n") || strings.Contains(got, "hidden") {
		t.Errorf("got %q, want only the warning, with its source in this file", got)
	}
}

// If this fails, one t.Fatal in a handler or in OnError silences the client for good.
func TestGoexit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := Queue{OnDrop: func(int) { runtime.Goexit() }}
		began := time.Now()
		q.Do(runtime.Goexit)
		if took := time.Since(began); took != 0 {
			t.Errorf("the caller has waited for %s", took)
		}
		blocked := make(chan struct{})
		q.Do(func() {
			<-blocked
			runtime.Goexit()
		})
		written := 0
		for range maxQueued + 1 {
			q.Do(func() {
				written++
				runtime.Goexit()
			})
		}
		close(blocked)
		synctest.Wait()
		q.Do(func() { written++ })
		if written != maxQueued+1 {
			t.Errorf("%d messages were written, want %d", written, maxQueued+1)
		}
	})
}
