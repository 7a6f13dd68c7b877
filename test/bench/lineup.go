package main

import (
	"context"
	"fmt"
)

// lineup is a table with a column for each store. Only one cluster runs at a time, and each round has new ones.
type lineup struct {
	title  string
	labels []string // of the rows
}

// figures has a store's result of each round, by the label of the row.
type figures map[string][]float64

// run calls measure for each store and round, and adds the table to t. measure must add a figure for each label.
func (c lineup) run(ctx context.Context, o *options, t *table, measure func(store, figures) error) error {
	p := &peersRun{options: *o, setting: loopback}
	starters := p.starters(ctx, nil)
	names := make([]string, len(starters))
	found := map[string]figures{}
	for range o.rounds {
		for i, start := range starters {
			err := alone(start, func(s store) error {
				names[i] = s.name()
				if found[s.name()] == nil {
					found[s.name()] = figures{}
				}
				return measure(s, found[s.name()])
			})
			if err != nil {
				return err
			}
		}
	}
	fmt.Fprintln(t)
	head := []string{c.title, names[0]}
	for _, other := range names[1:] {
		head = append(head, other, "fencekv ÷ "+other)
	}
	t.head(head...)
	for _, label := range c.labels {
		ours := found[names[0]][label]
		cells := []string{label, fmt.Sprintf("%.1f", median(ours))}
		for _, other := range names[1:] {
			theirs := found[other][label]
			cells = append(cells, fmt.Sprintf("%.1f", median(theirs)), showRatio(ours, theirs))
		}
		t.row(cells...)
	}
	return nil
}

// publish runs c as a whole benchmark with this name.
func (c lineup) publish(ctx context.Context, o *options, name string, measure func(store, figures) error) error {
	t := &table{}
	fmt.Fprintf(t, "%s\n", machine())
	if err := c.run(ctx, o, t, measure); err != nil {
		return err
	}
	return t.publish(o.reports, name)
}

// cpuDuring returns the milliseconds of processor time that all nodes of s use during work.
func cpuDuring(s store, work func() error) (float64, error) {
	before, err := usageOf(s.processes())
	if err == nil {
		err = work()
	}
	if err != nil {
		return 0, err
	}
	after, err := usageOf(s.processes())
	return millis(after.since(before).cpu), err
}

// alone starts a store, passes it to use, and discards it.
func alone(start func() (store, error), use func(store) error) error {
	s, err := start()
	if s != nil {
		defer discard(s)
	}
	if err != nil {
		return err
	}
	return use(s)
}
