package load

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Report is what a run prints. Times are milliseconds.
type Report struct {
	Work             string           `json:"work"`
	Nodes            []string         `json:"nodes"` // base URLs asked
	Clients          int              `json:"clients"`
	Rate             float64          `json:"rate,omitempty"` // due a second; absent for a closed loop
	ValueSize        int              `json:"valueSize"`      // bytes
	Keys             int64            `json:"keys"`
	Seconds          float64          `json:"seconds"`
	Operations       int64            `json:"operations"` // that succeeded
	Sent             int64            `json:"sent"`       // including failures and the warm-up
	PerSecond        float64          `json:"perSecond"`
	Latency          Times            `json:"latency"`          // from the moment an operation was due
	Service          Times            `json:"service"`          // from the moment it was sent
	Errors           map[string]int64 `json:"errors"`           // by code
	Missed           int64            `json:"missed"`           // due but never sent: the generator's own limit
	ClientCPUSeconds float64          `json:"clientCpuSeconds"` // of this process while it measured
	Histogram        []Bar            `json:"histogram"`        // of latency

	Throttled *wire.Throttled `json:"throttled,omitempty"` // if a limit of the principal has slowed the run
}

// Times are the mean and the percentiles of how long operations took.
type Times struct {
	Mean float64 `json:"mean"`
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
	Max  float64 `json:"max"`
}

// Bar counts the operations that took at most UpTo milliseconds, and more
// than the bar before.
type Bar struct {
	UpTo  float64 `json:"upTo"`
	Count int64   `json:"count"`
}

func newReport(l Loop, f *findings) *Report {
	r := &Report{
		Clients: l.Clients, Rate: l.Rate, Keys: l.Keys, Sent: f.sent,
		Seconds: f.elapsed.Seconds(), Operations: f.waited.TotalCount(),
		Latency: timesOf(f.waited), Service: timesOf(f.served), Errors: f.errors, Missed: f.missed,
		ClientCPUSeconds: f.cpu.Seconds(), Histogram: barsOf(f.waited),
	}
	r.PerSecond = float64(r.Operations) / r.Seconds
	return r
}

func timesOf(h *hdrhistogram.Histogram) Times {
	at := func(percentile float64) float64 { return float64(h.ValueAtPercentile(percentile)) / 1e3 }
	return Times{Mean: math.Round(h.Mean()) / 1e3, P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), Max: float64(h.Max()) / 1e3}
}

// barsOf sums the histogram up into bars whose bounds double.
func barsOf(h *hdrhistogram.Histogram) (bars []Bar) {
	upTo := 0.125
	for _, bar := range h.Distribution() {
		if bar.Count == 0 {
			continue
		}
		for float64(bar.To)/1e3 > upTo {
			upTo *= 2
		}
		if n := len(bars); n == 0 || bars[n-1].UpTo != upTo {
			bars = append(bars, Bar{UpTo: upTo})
		}
		bars[len(bars)-1].Count += bar.Count
	}
	return bars
}

// Err returns an error if any operation failed.
func (r *Report) Err() error {
	for code, n := range r.Errors {
		return fmt.Errorf("%d operations failed: %s", n, code)
	}
	return nil
}

// Rows lists the report for people, as names and values.
func (r *Report) Rows() [][]string {
	rows := [][]string{
		{"work", fmt.Sprintf("%s, %d clients, %d keys, values of %d bytes", r.Work, r.Clients, r.Keys, r.ValueSize)},
		{"nodes", strings.Join(r.Nodes, " ")},
	}
	if r.Rate > 0 {
		rows = append(rows, []string{"rate", fmt.Sprintf("%.0f due a second", r.Rate)})
	}
	rows = append(rows,
		[]string{"operations", fmt.Sprintf("%d in %.1fs, %.0f a second", r.Operations, r.Seconds, r.PerSecond)},
		[]string{"latency", r.Latency.String()})
	if r.Rate > 0 {
		rows = append(rows, []string{"service", r.Service.String()})
	}
	if t := r.Throttled; t != nil {
		rows = append(rows, []string{"throttled", fmt.Sprintf("by your principal's limit %q: see --help", t.Limit)})
	}
	if r.Missed > 0 {
		rows = append(rows, []string{"missed", fmt.Sprint(r.Missed)})
	}
	rows = append(rows, []string{"client CPU", fmt.Sprintf("%.2fs", r.ClientCPUSeconds)})
	for _, code := range slices.Sorted(maps.Keys(r.Errors)) {
		rows = append(rows, []string{"error " + code, fmt.Sprint(r.Errors[code])})
	}
	const width = 50
	most := int64(1)
	for _, bar := range r.Histogram {
		most = max(most, bar.Count)
	}
	for _, bar := range r.Histogram {
		rows = append(rows, []string{"≤ " + milliseconds(bar.UpTo), fmt.Sprintf("%-8d %s", bar.Count, strings.Repeat("▇", int((bar.Count*width+most-1)/most)))})
	}
	return rows
}

// String lists the percentiles.
func (t Times) String() string {
	return fmt.Sprintf("mean %s, p50 %s, p90 %s, p99 %s, p99.9 %s, max %s",
		milliseconds(t.Mean), milliseconds(t.P50), milliseconds(t.P90), milliseconds(t.P99), milliseconds(t.P999), milliseconds(t.Max))
}

func milliseconds(ms float64) string {
	return time.Duration(ms * float64(time.Millisecond)).Round(time.Microsecond).String()
}
