package schema

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/fencekv/fencekv/fsm"
	doc "github.com/fencekv/fencekv/internal/text/document"
)

const (
	// maxViolations limits the violations listed in one Error.
	maxViolations = 8
	// maxDetailBytes limits what the library says about an unusable schema.
	maxDetailBytes = 1024
)

// Reason says why a value was refused.
type Reason int

// The reasons.
const (
	Violated Reason = iota // the value doesn't match its schema
	Unusable               // the schema is malformed or takes too many steps to use
	Busy                   // too many other values are being compared; try again
)

// Error says why a write was not proposed.
type Error struct {
	Reason     Reason
	Detail     string      // empty if Busy
	Key        string      // the key of the refused value
	Schema     string      // the key of its schema; empty if the value itself is the unusable schema
	Revision   uint64      // of Schema
	Violations []Violation // at most 8

	InTxn    bool   // an operation of a transaction names Key
	Resource string // of the transaction
	FailedOp int64  // index of that operation
}

// Error returns the detail.
func (e *Error) Error() string {
	if e.Reason == Busy {
		return "too many values are being compared with their schemas"
	}
	return e.Detail
}

// Violation is a rule that a value breaks. At and Rule are JSON pointers (RFC 6901).
type Violation struct {
	At      string // place in the value, shortened if it is very long
	Rule    string // place in the schema
	Message string // such as "is above the maximum of 1000"
	Key     string // for a tree schema, the key or folder; At is inside its value
}

// Checker compares values with schemas.
type Checker struct {
	validators validators
	maxSteps   int // for one value
	turns      *turns
}

// NewChecker returns a Checker.
func NewChecker() *Checker {
	return &Checker{validators: newValidators(), maxSteps: maxSteps, turns: newTurns()}
}

// checkCommand compares the values in command, and the trees that it changes, with the schemas in state.
func (c *Checker) checkCommand(ctx context.Context, state *fsm.State, command *fsm.Command) error {
	command.Request.TreeSum = 0
	if err := c.check(ctx, state, command.Op); err != nil {
		return err
	}
	return c.checkTrees(ctx, state, command, state.TreesToCheck(command.Op))
}

// checkTrees notes the sum of trees on command if it leaves them valid. The state machine refuses the
// command if that sum changes.
func (c *Checker) checkTrees(ctx context.Context, state *fsm.State, command *fsm.Command, trees []fsm.SchemaTree) error {
	if len(trees) == 0 {
		return nil
	}
	for refusal := range c.treeRefusals(newBudget(ctx, c.maxSteps), state, command.Op, trees) {
		return refusal.with(command.Op, refusal.Violations)
	}
	if refusal := c.checkHeldBack(ctx, state, command.Op, trees); refusal != nil {
		return refusal
	}
	command.Request.TreeSum = state.TreeSum(trees)
	return nil
}

// check compares the values in op with the schemas in state. It notes the revision of the
// schema on each put, so that the state machine can refuse the put if the schema changes.
func (c *Checker) check(ctx context.Context, state *fsm.State, op fsm.Op) error {
	write, leased := fsm.WriteOf(op)
	switch write := write.(type) {
	case *fsm.Put:
		var refusal *Error
		if work := newBudget(ctx, c.maxSteps); leased {
			refusal = c.checkLeased(work, state, write)
		} else {
			stateKeptType(state, op, write)
			refusal = c.checkPut(work, state, write)
		}
		if refusal != nil {
			return refusal
		}
	case *fsm.Txn:
		for refusal := range c.valueRefusals(ctx, state, write) {
			return refusal
		}
	}
	return nil
}

// Refusals compares all values in op, and the trees that it changes, with the schemas in state. It yields
// the reasons for which Propose would refuse op, one for each key and schema.
func (c *Checker) Refusals(ctx context.Context, state *fsm.State, op *fsm.Txn) iter.Seq[*Error] {
	return func(yield func(*Error) bool) {
		trees := state.TreesToCheck(op)
		for refusal := range c.valueRefusals(ctx, state, op) {
			if !yield(refusal) {
				return
			}
			trees = slices.DeleteFunc(trees, func(t fsm.SchemaTree) bool { return t.Schema == refusal.Key })
		}
		for ofTree := range c.treeRefusals(newBudget(ctx, c.maxSteps), state, op, trees) {
			for refusal := range ofTree.byKey(op) {
				if !yield(refusal) {
					return
				}
			}
		}
	}
}

// KeepsTrees is false if op is known to leave a tree that doesn't match its schema.
func (c *Checker) KeepsTrees(ctx context.Context, state *fsm.State, op *fsm.Txn) bool {
	for refusal := range c.treeRefusals(newBudget(ctx, c.maxSteps), state, op, state.TreesToCheck(op)) {
		if refusal.Reason == Violated {
			return false
		}
	}
	return true
}

func (c *Checker) valueRefusals(ctx context.Context, state *fsm.State, op *fsm.Txn) iter.Seq[*Error] {
	return func(yield func(*Error) bool) {
		work := newBudget(ctx, c.maxSteps)
		for i, one := range op.Ops {
			put, ok := one.(*fsm.Put)
			if !ok {
				continue
			}
			stateKeptType(state, op, put)
			if refusal := c.checkPut(work, state, put); refusal != nil {
				refusal.InTxn, refusal.Resource, refusal.FailedOp = true, op.Resource, int64(i)
				if !yield(refusal) {
					return
				}
			}
		}
	}
}

// Concerns reports whether Propose may have something to check in op. If not, op can be proposed
// without a Checker. The store decides fsm.SchemaChanged if a schema has appeared meanwhile.
func Concerns(node Node, op fsm.Op) bool {
	write, _ := fsm.WriteOf(op)
	switch write := write.(type) {
	case *fsm.Put:
		return node.HasSchema(write.Key) || strings.HasPrefix(write.Key, fsm.SchemaPrefix)
	case *fsm.Delete:
		return node.HasSchema(write.Key)
	case *fsm.Txn:
		return slices.ContainsFunc(write.Ops, func(one fsm.Op) bool { return Concerns(node, one) })
	}
	return false
}

func (c *Checker) checkPut(work *budget, state *fsm.State, put *fsm.Put) *Error {
	put.Schema = 0
	if strings.HasPrefix(put.Key, fsm.SchemaPrefix) {
		if refusal := cmp.Or(checkPlace(put.Key), checkTreeLevel(state, put.Key)); refusal != nil {
			return refusal
		}
		err := c.validators.use(work.ctx, func(v *validator) error {
			_, err := v.prepare(put.Value)
			return err
		})
		return unusable(err, "the value is not a usable JSON Schema", Error{Key: put.Key})
	}
	schema := state.Schema(put.Key)
	if schema == nil {
		return nil
	}
	put.Schema = schema.Now.Revision
	if isJobRecord(state, put.ContentType) && hasRecordName(put.Key) {
		return nil
	}
	refusal := Error{Key: put.Key, Schema: schema.Key, Revision: schema.Now.Revision}
	key := keyOf(state, put, put)
	for _, reading := range readings(key) {
		err := c.validators.use(work.ctx, func(v *validator) error { return v.validate(schema, reading.value, work) })
		if written, _ := doc.ParseKind(key.Kind); err == nil && state.Level() >= fsm.Level3 {
			if kind, changed := settled(key, reading.as, written.Joined); changed {
				put.ValueKind = kind
			}
		}
		invalid, ok := errors.AsType[*jsonschema.ValidationError](err)
		if !ok {
			return unusable(err, fmt.Sprintf("the schema %q is not usable", schema.Key), refusal)
		}
		if refusal.Violations == nil {
			refusal.Violations = violations(nil, invalid)
		}
	}
	if len(refusal.Violations) > 0 {
		first := refusal.Violations[0]
		refusal.Detail = put.Key + first.At + " " + first.Message + whyText(put.Value)
		return &refusal
	}
	refusal.Detail = put.Key + " " + notJSON(put.Value)
	if put.ContentType != typeJSON && !utf8.Valid(put.Value) {
		refusal.Detail = put.Key + " is not JSON, and not UTF-8 text"
	}
	return &refusal
}

const typeJSON = "application/json"

// reading is one meaning of a value.
type reading struct {
	value any
	as    doc.Type
}

// readings returns what a value can mean, the most likely first. `8080` in a shell may be
// the number or the text. A value whose content type is JSON means only one thing.
func readings(k doc.Key) (all []reading) {
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(k.Data))
	as := k.Type()
	if err == nil && computable(v) {
		if all = append(all, reading{v, as}); as == doc.String {
			all[0].as = doc.JSON
		}
	}
	switch v.(type) {
	case nil, bool, json.Number:
		if !utf8.Valid(k.Data) || k.ContentType == typeJSON {
			break
		}
		if all = append(all, reading{string(k.Data), doc.String}); as == doc.Date {
			all[len(all)-1].as = as
		}
	}
	if written, _ := doc.ParseKind(k.Kind); written.Type == doc.String {
		slices.Reverse(all)
	}
	return all
}

// unusable completes refusal for a schema that could not be used because of err, and
// returns nil if err is nil. The store can hold such a schema, because a restore doesn't
// check schemas.
func unusable(err error, what string, refusal Error) *Error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errBusy):
		return &Error{Reason: Busy}
	}
	detail := err.Error()
	if len(detail) > maxDetailBytes { // the library lists everything that is wrong
		detail = strings.ToValidUTF8(detail[:maxDetailBytes], "") + " …"
	}
	refusal.Reason, refusal.Detail = Unusable, what+": "+detail
	return &refusal
}

// violations adds the rules that e is about to all. They don't contain the value, because
// answers end up in logs.
func violations(all []Violation, e *jsonschema.ValidationError) []Violation {
	if len(all) == maxViolations {
		return all
	}
	if len(e.Causes) == 0 || isChoice(e.ErrorKind) {
		return append(all, violationOf(e))
	}
	for _, cause := range e.Causes {
		all = violations(all, cause)
	}
	return all
}

func violationOf(e *jsonschema.ValidationError) Violation {
	_, rule, _ := strings.Cut(e.SchemaURL, "#")
	broken := ruleOf(e)
	return Violation{At: shorten(pointer(e.InstanceLocation)), Rule: rule + pointer(broken.KeywordPath()), Message: message(broken)}
}

// pointer returns path as a JSON pointer.
func pointer(path []string) string {
	var b strings.Builder
	for _, segment := range path {
		b.WriteByte('/')
		b.WriteString(pointerEscapes.Replace(segment))
	}
	return b.String()
}

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")
