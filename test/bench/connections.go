package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	connectionCallers = 64
	// connectionTarget is the share of the rate over kept connections that new ones must reach.
	connectionTarget = 0.15
)

// connections compares reads that each open a connection, like those of curl and nginx, with reads over
// kept connections. All callers have one address.
func connections(ctx context.Context, o *options) error {
	s, err := startFencekv(ctx, o)
	if err != nil {
		return err
	}
	defer discard(s)
	leader, err := s.leaderURL(ctx)
	if err != nil {
		return err
	}
	url := leader + "/v1/kv/poke"
	var kept, fresh []float64
	var failed readFailures
	for range o.rounds {
		before, after := readOverHTTP(ctx, url, o.duration, true, &failed), readOverHTTP(ctx, url, o.duration, false, &failed)
		kept, fresh = append(kept, before), append(fresh, after)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	t := &table{}
	fmt.Fprintf(t, "Reads a second from %d callers over plain HTTP, median of %d rounds. %s\n\n", connectionCallers, o.rounds, machine())
	t.head("kept connections", "a connection for each request", "ratio", "resets", "other failures", "target")
	t.row(fmt.Sprintf("%.0f", median(kept)), fmt.Sprintf("%.0f", median(fresh)), showRatio(fresh, kept),
		strconv.FormatInt(failed.resets.Load(), 10), strconv.FormatInt(failed.others.Load(), 10), fmt.Sprintf("%.2f, no reset", connectionTarget))
	return t.publish(o.reports, "connections")
}

// readFailures counts the reads that got no value.
type readFailures struct{ resets, others atomic.Int64 }

// readOverHTTP reads url for a while, and returns the successful reads a second.
func readOverHTTP(ctx context.Context, url string, d time.Duration, keep bool, failed *readFailures) float64 {
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: !keep, MaxIdleConnsPerHost: connectionCallers}, Timeout: 10 * time.Second}
	defer web.CloseIdleConnections()
	var reads atomic.Int64
	var all sync.WaitGroup
	start := time.Now()
	for range connectionCallers {
		all.Go(func() {
			for time.Since(start) < d && ctx.Err() == nil {
				switch err := readOnce(web, url); {
				case err == nil:
					reads.Add(1)
				case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE), errors.Is(err, io.EOF):
					failed.resets.Add(1)
				default:
					failed.others.Add(1)
				}
			}
		})
	}
	all.Wait()
	return float64(reads.Load()) / time.Since(start).Seconds()
}

func readOnce(web *http.Client, url string) error {
	response, err := web.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err = io.Copy(io.Discard, response.Body); err == nil && response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return err
}
