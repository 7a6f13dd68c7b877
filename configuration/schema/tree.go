package schema

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	doc "github.com/fencekv/fencekv/internal/text/document"
)

// A tree with a schema is always valid or empty. These limits let one transaction fill or delete it.
const (
	maxTreeKeys  = fsm.MaxTxnOps
	maxTreeBytes = fsm.MaxTxnBytes
)

// change is what an operation writes. The put of a deleted key is nil.
type change struct {
	op   fsm.Op
	puts map[string]*fsm.Put
	keys []string // in order
}

func changeOf(op fsm.Op) *change {
	c := &change{op: op, puts: map[string]*fsm.Put{}}
	for key, put := range fsm.Writes(op) {
		c.puts[key], c.keys = put, append(c.keys, key)
	}
	slices.Sort(c.keys)
	return c
}

func (c *change) has(key string) bool {
	_, has := c.puts[key]
	return has
}

// keysUnder returns those of the keys that start with prefix.
func (c *change) keysUnder(prefix string) []string {
	first, _ := slices.BinarySearch(c.keys, prefix)
	end := first
	for end < len(c.keys) && strings.HasPrefix(c.keys[end], prefix) {
		end++
	}
	return c.keys[first:end]
}

// schemaOf returns the schema that tree has after c.
func (c *change) schemaOf(state *fsm.State, tree fsm.SchemaTree) *fsm.Entry {
	if put := c.puts[tree.Schema]; put != nil { // it has no revision yet, so it is cached by its text
		return fsm.NewEntry(fmt.Sprintf("%x", sha256.Sum256(put.Value)), 0, fsm.Value{Data: put.Value})
	}
	return state.Entry(tree.Schema)
}

// treeRefusals yields a refusal with all violations for each of trees that op would leave invalid.
func (c *Checker) treeRefusals(work *budget, state *fsm.State, op fsm.Op, trees []fsm.SchemaTree) iter.Seq[*Error] {
	return func(yield func(*Error) bool) {
		if len(trees) == 0 {
			return
		}
		change := changeOf(op)
		passed := make([]*document, len(trees))
		for i, tree := range trees {
			d := &document{prefix: tree.Prefix, change: change, records: state.Level() >= fsm.Level3, work: work}
			if refusal := c.checkTree(state, tree, d); refusal == nil {
				passed[i] = d
			} else if !yield(refusal) {
				return
			}
		}

		// Only now do the puts have their final kinds.
		rereading := newBudget(work.ctx, c.maxSteps)
		for i, d := range passed {
			if d == nil || !d.records {
				continue
			}
			if refusal := c.checkAsRead(rereading, state, trees[i], d); refusal != nil && !yield(refusal) {
				return
			}
		}
	}
}

// checkTree loads and settles d, and compares it with the schema of tree.
func (c *Checker) checkTree(state *fsm.State, tree fsm.SchemaTree, d *document) *Error {
	change, work := d.change, d.work
	refusal := Error{Key: tree.Prefix, Schema: tree.Schema}
	schema := change.schemaOf(state, tree)
	refusal.Revision = schema.Now.Revision
	// Below Level3, the key of a lease refuses a write anywhere in its tree.
	if _, isTxn := change.op.(*fsm.Txn); !isTxn && !change.has(tree.Schema) && state.Level() >= fsm.Level3 {
		// After an error, the whole tree is compared, which reports it.
		_ = c.validators.use(work.ctx, func(v *validator) error {
			loaded, err := v.load(schema, work)
			if err == nil {
				d.part = d.findPart(state, loaded.outline)
			}
			return err
		})
	}
	if d.load(state); !change.has(tree.Schema) {
		d.leased = nil // they were compared with this schema when they were written
	}
	if len(d.violations) == 0 && (!d.isEmpty() || d.leased != nil) {
		err := c.validators.use(work.ctx, func(v *validator) error { return v.validateTree(schema, d) })
		invalid, ok := errors.AsType[*jsonschema.ValidationError](err)
		if ok {
			d.explain(invalid)
		} else if err != nil {
			return unusable(err, fmt.Sprintf("the schema %q is not usable", tree.Schema), refusal)
		}
	}
	return refusal.listing(change, d.violations)
}

// listing returns e with the violations in order, or nil if there are none.
func (e *Error) listing(change *change, violations []Violation) *Error {
	if len(violations) == 0 {
		return nil
	}
	// The keys that the caller wrote come first, because a response has space for only a few.
	rank := func(v Violation) int {
		if change.puts[v.Key] != nil {
			return 0
		}
		return 1
	}
	slices.SortFunc(violations, func(a, b Violation) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Key, b.Key), cmp.Compare(a.At, b.At), cmp.Compare(a.Rule, b.Rule))
	})
	e.Violations = slices.CompactFunc(violations, func(a, b Violation) bool {
		return a.Key == b.Key && a.At == b.At && a.Message == b.Message
	})
	return e
}

func (v *validator) validateTree(e *fsm.Entry, d *document) error {
	schema, err := v.load(e, d.work)
	if err != nil {
		return err
	}
	for _, key := range d.leased {
		top, path := place{schema.outline}, key[len(d.prefix):]
		if top.describes(path, d.work) || top.hasValueAbove(path, d.work) || top.describesVariable(variableOf(path), d.work) {
			d.report(leaseViolation(key))
		}
	}
	d.dropJobRecords(place{schema.outline})
	if d.isEmpty() {
		return nil
	}
	d.settle(schema.outline)
	d.arrange()
	if err := d.compare(v, schema); err != nil || d.decimal == nil {
		return err
	}
	for k, text := range d.decimal {
		k.Data = []byte(text)
	}
	return d.compare(v, schema)
}

func (d *document) arrange() {
	d.top = doc.Arrange(d.keys)
	d.part.addSections(d.top)
}

func (d *document) compare(v *validator, schema prepared) error {
	return d.part.excuseOthers(v.compare(schema, d.value(d.top)))
}

// isEmpty reports whether the tree has no keys after its change. One with a part has others.
func (d *document) isEmpty() bool { return len(d.keys) == 0 && d.part == nil }

// load adds the keys that the part has after the change, unless the whole tree would exceed its limits.
func (d *document) load(state *fsm.State) {
	written := d.writtenKeys(state)
	if !d.isWithinLimits(state, written) {
		d.report(Violation{Key: d.prefix, Message: fmt.Sprintf("has more than %d keys or %d MiB, the limit for a tree with a schema", maxTreeKeys, maxTreeBytes>>20)})
		return
	}
	d.jobs = map[string]bool{}
	add := func(key string, k doc.Key) {
		if state.Level() < fsm.Level3 && state.LeaseOfKey(key) != nil {
			d.report(leaseViolation(key))
		}
		k.Name = key[len(d.prefix):]
		d.keys = append(d.keys, k)
		if isJobRecord(state, k.ContentType) {
			d.jobs[k.Name] = true
		}
	}
	for e := range d.part.entries(state, d.prefix) {
		switch {
		case d.change.has(e.Key):
		case state.ValueTotals(e.Key, e.Now).Keys == 0: // it is no part of its tree, because it expires
			d.leased = append(d.leased, e.Key)
		default:
			add(e.Key, doc.Key{Data: e.Now.Data, ContentType: e.Now.ContentType, Kind: e.Now.Kind})
		}
	}
	for _, k := range written {
		add(k.Name, k)
	}
}

// writtenKeys returns the keys that the change puts into the tree, with their full names.
func (d *document) writtenKeys(state *fsm.State) (written []doc.Key) {
	for _, key := range d.change.keysUnder(d.prefix) {
		if put := d.change.puts[key]; put != nil {
			k := keyOf(state, d.change.op, put)
			k.Name = key
			written = append(written, k)
		}
	}
	return written
}

// isWithinLimits reports whether the tree is small enough after the change.
func (d *document) isWithinLimits(state *fsm.State, written []doc.Key) bool {
	before := state.TreeTotals(d.prefix)
	keys, bytes := before.Keys, before.Bytes
	for _, key := range d.change.keysUnder(d.prefix) {
		if old := state.Entry(key); old != nil {
			removed := state.ValueTotals(key, old.Now)
			keys, bytes = keys-removed.Keys, bytes-removed.Bytes
		}
	}
	for _, k := range written {
		added := state.ValueTotals(k.Name, &fsm.Value{Attributes: &fsm.Attributes{ContentType: k.ContentType}, Data: k.Data})
		keys, bytes = keys+added.Keys, bytes+added.Bytes
	}
	return keys <= maxTreeKeys && bytes <= maxTreeBytes
}

// checkTreeLevel refuses a new tree schema that the store would not enforce.
func checkTreeLevel(state *fsm.State, key string) *Error {
	if _, isTree := fsm.TreePattern(key); !isTree || state.Level() >= fsm.Level2 {
		return nil
	}
	if history.LiveEntry(state, key) != nil { // the schema of a key with this name
		return nil
	}
	return &Error{Reason: Unusable, Key: key, Detail: "a tree schema needs cluster level 2: upgrade every node, then run fencekv upgrade finalize"}
}

// with returns the refusal of a tree as one about the first of violations, which may be empty.
func (e *Error) with(op fsm.Op, violations []Violation) *Error {
	e = new(*e)
	if len(violations) > 0 {
		first := violations[0]
		e.Key, e.Detail = first.Key, first.Key+first.At+" "+first.Message
		e.Violations = violations[:min(len(violations), maxViolations)]
	}
	if txn, ok := op.(*fsm.Txn); ok {
		e.Resource = txn.Resource
		i := slices.IndexFunc(txn.Ops, func(one fsm.Op) bool { return one.Kind() != fsm.KindCheck && fsm.Scope(one) == e.Key })
		e.InTxn, e.FailedOp = i >= 0, int64(max(i, 0))
	}
	return e
}

// byKey yields the refusal of a tree as one refusal for each key.
func (e *Error) byKey(op fsm.Op) iter.Seq[*Error] {
	return func(yield func(*Error) bool) {
		for rest := e.Violations; ; {
			n := 0
			for n < len(rest) && rest[n].Key == rest[0].Key {
				n++
			}
			if !yield(e.with(op, rest[:n])) || n == len(rest) {
				return
			}
			rest = rest[n:]
		}
	}
}
