package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

// median of an odd or even number of values.
func median[N cmp.Ordered](values []N) N {
	sorted := slices.Sorted(slices.Values(values))
	return sorted[len(sorted)/2]
}

// each maps results to one of their numbers.
func each(all []result, of func(result) float64) (numbers []float64) {
	for _, r := range all {
		numbers = append(numbers, of(r))
	}
	return numbers
}

func perSecond(r result) float64 { return r.PerSecond }
func p50(r result) float64       { return r.P50 }
func p99(r result) float64       { return r.P99 }

// Processor time for one operation, in microseconds.
func serverMicros(r result) float64 { return r.ServerCPU / float64(r.Operations) * 1e6 }
func clientMicros(r result) float64 { return r.ClientCPU / float64(r.Operations) * 1e6 }

func millis(d time.Duration) float64 { return d.Seconds() * 1000 }

// table writes Markdown.
type table struct{ bytes.Buffer }

func (t *table) row(cells ...string) {
	fmt.Fprintf(t, "| %s |\n", strings.Join(cells, " | "))
}

func (t *table) head(cells ...string) {
	t.row(cells...)
	t.row(slices.Repeat([]string{"---"}, len(cells))...)
}

// spread shows the median of values, and their range in brackets.
func spread(values []float64) string {
	return fmt.Sprintf("**%.2f** (%.2f–%.2f)", median(values), slices.Min(values), slices.Max(values))
}

// showRatio shows the ratio of two medians, which a table has beside it. The range in brackets compares
// the values of each round, because the speed of a machine drifts.
func showRatio(values, others []float64) string {
	var rounds []float64
	for i, value := range values {
		rounds = append(rounds, value/others[i])
	}
	return fmt.Sprintf("**%.2f** (%.2f–%.2f)", median(values)/median(others), slices.Min(rounds), slices.Max(rounds))
}

// machine says what the numbers were measured on.
func machine() string {
	model, memory, kernel := "unknown CPU", uint64(0), ""
	if fs, err := procfs.NewDefaultFS(); err == nil {
		if cpus, err := fs.CPUInfo(); err == nil && len(cpus) > 0 {
			model = cpus[0].ModelName
		}
		if info, err := fs.Meminfo(); err == nil && info.MemTotal != nil {
			memory = *info.MemTotal / 1024
		}
	}
	if text, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		kernel = strings.TrimSpace(string(text))
	}
	return fmt.Sprintf("Measured %s on %d × %s, %d MB of memory, Linux %s, %s; etcd v3.7.5.",
		time.Now().UTC().Format(time.DateOnly), runtime.NumCPU(), model, memory, kernel, runtime.Version())
}

// publish prints the table. Unless dir is empty, it also saves it there as name.md.
func (t *table) publish(dir, name string) error {
	if _, err := os.Stdout.Write(t.Bytes()); err != nil || dir == "" {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name+".md"), wrap(t.Bytes()), 0o644)
}

// firstLine matches as many words as fit into a line of a report.
var firstLine = regexp.MustCompile(`(.{1,100})[ \n]`)

// wrap breaks long lines, except in tables.
func wrap(text []byte) (wrapped []byte) {
	for line := range bytes.Lines(text) {
		if line[0] != '|' {
			line = firstLine.ReplaceAll(line, []byte("$1\n"))
		}
		wrapped = append(wrapped, line...)
	}
	return wrapped
}
