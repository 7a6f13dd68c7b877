package templates

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"runtime/metrics"
	"strconv"
	"text/template"
	"text/template/parse"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/sys/memory"
)

// The template package has no limits, and can't be stopped. So each loop and each call of a function or
// template first asks whether the run may continue.

// Limits are the limits for one run of a template.
type Limits struct {
	Timeout time.Duration // 0 for none
	memory  uint64        // by which the heap may grow
}

// UsualLimits returns the default limits for this machine.
func UsualLimits() Limits {
	l := Limits{Timeout: 30 * time.Second, memory: 1 << 30}
	if available := memory.Available(); available > 0 {
		l.memory = min(l.memory, uint64(memory.Usable(available)))
	}
	return l
}

// within returns the result of work, or an error as soon as that exceeds a limit. Work's context ends then.
func within[T any](ctx context.Context, l Limits, name string, work func(context.Context) (T, error)) (T, error) {
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if l.Timeout > 0 {
		timer := time.AfterFunc(l.Timeout, func() {
			cancel(fmt.Errorf("%s takes longer than %s\nCheck its loops, or raise --template-timeout", name, l.Timeout))
		})
		defer timer.Stop()
	}
	go func(most uint64) {
		if heapExceeds(limited, most) {
			cancel(fmt.Errorf("%s needs more than %d MiB of memory, the limit for a template\nCheck its loops", name, l.memory>>20))
		}
	}(heapBytes() + l.memory)
	result, err := cli.Interruptible(limited, func() (T, error) { return work(limited) })
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = context.Cause(limited)
	}
	return result, err
}

// heapExceeds returns true when more than so many bytes are in use, or false when ctx ends.
func heapExceeds(ctx context.Context, most uint64) bool {
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-ticker.C:
		}
		if heapBytes() > most {
			if runtime.GC(); readMetric("/gc/heap/live:bytes") > most {
				return true
			}
		}
	}
}

// heapBytes returns the size of the heap, with its garbage.
func heapBytes() uint64 { return readMetric("/memory/classes/heap/objects:bytes") }

func readMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// guardSteps adds calls of the functions of runGuard to each loop, and around each call of a template.
// The list is inside so many others.
func guardSteps(list *parse.ListNode, depth int) {
	if list == nil {
		return
	}
	var nodes []parse.Node
	for _, node := range list.Nodes {
		if _, isCall := node.(*parse.TemplateNode); isCall {
			nodes = append(nodes, stepAction(node, depth+1), node, stepAction(node, -depth-1))
			continue
		}
		if loop, isLoop := node.(*parse.RangeNode); isLoop {
			guardSteps(loop.List, depth+rangeLevels)
			guardSteps(loop.ElseList, depth+rangeLevels)
			loop.List.Nodes = append([]parse.Node{stepAction(node, 0)}, loop.List.Nodes...)
		} else if branch := branchOf(node); branch != nil {
			guardSteps(branch.List, depth+1)
			guardSteps(branch.ElseList, depth+1)
		}
		nodes = append(nodes, node)
	}
	list.Nodes = nodes
}

// stepAction returns {{step LEVELS}} at the place of a node.
func stepAction(at parse.Node, levels int) parse.Node {
	pos := at.Position()
	number := &parse.NumberNode{NodeType: parse.NodeNumber, Pos: pos, IsInt: true, Int64: int64(levels), Text: strconv.Itoa(levels)}
	return &parse.ActionNode{NodeType: parse.NodeAction, Pos: pos, Pipe: callPipeline(pos, "step", number)}
}

// runGuard ends one run of a template.
type runGuard struct {
	ctx   context.Context
	depth int // at which the current template was called
}

// step goes some levels deeper, or back. It prints nothing.
func (g *runGuard) step(levels int) (string, error) {
	if g.depth += levels; g.depth > maxNesting {
		return "", fmt.Errorf("templates call each other more than %d levels deep", maxNesting)
	}
	return "", g.ctx.Err()
}

// guarded returns functions that fail once the run has ended. With checkSize, they also refuse too large
// arguments. They do so with a panic, which the template package returns as an error.
func (g *runGuard) guarded(functions template.FuncMap, checkSize bool) template.FuncMap {
	for name, function := range functions {
		f := reflect.ValueOf(function)
		call := f.Call
		if f.Type().IsVariadic() {
			call = f.CallSlice
		}
		functions[name] = reflect.MakeFunc(f.Type(), func(args []reflect.Value) []reflect.Value {
			if err := g.ctx.Err(); err != nil {
				panic(err)
			}
			for size, i := 0, 0; checkSize && i < len(args); i++ {
				if size += sizeOf(args[i].Interface()); size > maxText {
					panic(errTooLarge)
				}
			}
			return call(args)
		}).Interface()
	}
	return functions
}
