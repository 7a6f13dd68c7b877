package main

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"slices"

	"github.com/fencekv/fencekv/client"
)

// importSchema is for the keys of importJob.
const importSchema = `{"additionalProperties":{"type":"object","properties":{"limit":{"type":"integer","maximum":100000}}}}`

// importedKeys is how many keys each row writes, unless -keys says otherwise. The kernel counts time coarsely.
const importedKeys = 4000

// importJob fills new trees.
type importJob struct {
	trees, keys  int
	batch, check bool
}

func (j importJob) label() string {
	how, schema := "`import`", "without a schema"
	if j.batch {
		how = "batches"
	}
	if j.check {
		schema = "under a tree schema"
	}
	return fmt.Sprintf("%s, trees of %d keys %s", how, j.keys, schema)
}

// imports measures what a tree schema costs the nodes when many keys are loaded.
func imports(ctx context.Context, o *options) error {
	o.peers, o.nodes = nil, 1
	c := lineup{title: "µs of the node's processor time for each key"}
	var jobs []importJob
	trees := max(1, int(o.keys/1000))
	for _, batch := range []bool{false, true} {
		jobs = append(jobs,
			importJob{trees: trees, keys: 1000, batch: batch},
			importJob{trees: 10 * trees, keys: 100, batch: batch, check: true},
			importJob{trees: trees, keys: 1000, batch: batch, check: true})
	}
	for _, job := range jobs {
		c.labels = append(c.labels, job.label())
	}
	return c.publish(ctx, o, "import", func(s store, found figures) error {
		kv, err := client.New(s.(*fencekv).config)
		if err != nil {
			return err
		}
		defer kv.Close()
		for i, job := range jobs {
			used, err := cpuDuring(s, func() error { return job.run(ctx, s.(*fencekv), kv, fmt.Sprintf("job%d/", i)) })
			if err != nil {
				return fmt.Errorf("%s: %s: %w", s.name(), job.label(), err)
			}
			found[job.label()] = append(found[job.label()], used*1000/float64(job.trees*job.keys))
		}
		return nil
	})
}

func (j importJob) run(ctx context.Context, s *fencekv, kv *client.Client, folder string) error {
	if j.check {
		if _, err := kv.Put(ctx, "_schema/"+folder+"*/@tree", []byte(importSchema)); err != nil {
			return err
		}
	}
	for tree := range j.trees {
		prefix := fmt.Sprintf("%s%d/", folder, tree)
		var file bytes.Buffer
		var ops []client.Op
		for i := range j.keys {
			fmt.Fprintf(&file, "c%d: {limit: %d}\n", i, i)
			ops = append(ops, client.PutOp(fmt.Sprintf("%sc%d/limit", prefix, i), fmt.Append(nil, i), client.Condition{}))
		}
		if j.batch {
			results, err := kv.Batch(ctx, ops)
			if i := slices.IndexFunc(results, func(r client.Result) bool { return r.Err != nil }); i >= 0 {
				err = results[i].Err
			}
			if err != nil {
				return err
			}
			continue
		}
		cmd := exec.CommandContext(ctx, s.binary, "import", "-", prefix, "--format", "yaml", "--addr", s.http[0])
		cmd.Stdin = &file
		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
	}
	return nil
}
