package main

import (
	"fmt"
	"math"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// minute is what happened in one minute of a long run.
type minute struct {
	end       time.Duration
	perSecond float64
	failed    int64
	megabytes string // resident, of each node
}

// minuteLog divides a run into minutes without interrupting it, because a pause would let the store catch up.
type minuteLog struct {
	store             store
	succeeded, failed atomic.Int64 // in this minute
	minutes           []minute
}

func (l *minuteLog) count(err error) {
	if err == nil {
		l.succeeded.Add(1)
	} else {
		l.failed.Add(1)
	}
}

// record prints and keeps the minutes of w, which begins now. The last one may be shorter.
func (l *minuteLog) record(w work, interrupted <-chan struct{}) {
	time.Sleep(w.warmup)
	l.succeeded.Store(0)
	start := time.Now()
	for end, last := time.Duration(0), start; end < w.duration; {
		end = min(end+time.Minute, w.duration)
		select {
		case <-interrupted:
			return
		case <-time.After(time.Until(start.Add(end))):
		}
		now := time.Now()
		m := minute{
			end: end, perSecond: math.Round(float64(l.succeeded.Swap(0)) / now.Sub(last).Seconds()),
			failed: l.failed.Swap(0), megabytes: residentOfEach(l.store),
		}
		last = now
		l.minutes = append(l.minutes, m)
		fmt.Fprintf(os.Stderr, "%-8s until %-6s %7.0f/s  %d failed  %s MB\n", l.store.name(), m.end, m.perSecond, m.failed, m.megabytes)
	}
}

// slowest returns the rate of the slowest minute.
func (l *minuteLog) slowest() float64 {
	least := math.Inf(1)
	for _, m := range l.minutes {
		least = min(least, m.perSecond)
	}
	return least
}

func (l *minuteLog) write(t *table) {
	t.WriteString("\n")
	t.head(l.store.name()+", until", "a second", "failed", "resident MB of each node")
	for _, m := range l.minutes {
		t.row(m.end.String(), fmt.Sprintf("%.0f", m.perSecond), fmt.Sprint(m.failed), m.megabytes)
	}
}

func residentOfEach(s store) string {
	var texts []string
	for i := range s.processes() {
		text := "gone"
		if used, err := usageOf(s.processes()[i : i+1]); err == nil {
			text = fmt.Sprintf("%.0f", float64(used.resident)/1e6)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, " / ")
}
