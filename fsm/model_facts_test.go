package fsm_test

import (
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/everyop"
)

// facts is everything that the tests of this package know about the operation O.
type facts[O fsm.Op] struct {
	samples []O // one for each form that it has in the log

	// draws put it into random histories. One that is listed twice comes twice as often. It needs none if
	// author.op or the draw of another operation makes it.
	draws []draw

	scope func(O) string // where its request ID is unique; nil for none

	right fsm.Right                       // that its caller needs on the scope
	needs func(O, fsm.Request) []fsm.Need // replaces right if that is not enough

	// Only the cluster itself proposes it. The two other fields are for such operations.
	byCluster        bool
	refusesStrangers bool           // a command with an unknown caller is refused all the same
	forwarding       fsm.Forwarding // all operations of clients are forwarded

	code     fsm.Code // of a success that leaves a request record
	event    fsm.Code // of a success that model.apply adds to the evidence log
	enforces enforcement

	write func(O) change                             // the put or delete that it is or carries
	rule  func(*model, *fsm.Command, O) fsm.Decision // nil if the rules of that write are all
}

// enforcement says how an operation enforces the token that it comes with, if it does.
type enforcement int

const (
	withWrite enforcement = iota + 1
	withoutWrite
)

// The facts of all operations, and lists that follow from them. Only define changes them.
var (
	operations   = map[fsm.Kind]*facts[fsm.Op]{}
	everyOp      []fsm.Op // all samples
	rareDraws    []draw
	isEvidence   = map[fsm.Code]bool{}
	enforcements = map[fsm.Code]enforcement{} // by the code of a success
)

// factsOf returns the facts of op. None of their functions is nil.
func factsOf(op fsm.Op) *facts[fsm.Op] {
	f := operations[op.Kind()]
	if f == nil {
		panic("model_operations_test.go has no entry for " + op.Kind().String())
	}
	return f
}

func scopeOf(op fsm.Op) string { return factsOf(op).scope(op) }

// define adds an operation to the model.
func define[O fsm.Op](f facts[O]) {
	all := &facts[fsm.Op]{
		byCluster: f.byCluster, refusesStrangers: f.refusesStrangers, forwarding: f.forwarding, code: f.code, enforces: f.enforces,
		scope: func(op fsm.Op) string {
			if f.scope == nil {
				return ""
			}
			return f.scope(op.(O))
		},
		needs: func(op fsm.Op, r fsm.Request) []fsm.Need {
			switch {
			case f.needs != nil:
				return f.needs(op.(O), r)
			case f.right != 0:
				return []fsm.Need{{Right: f.right, Key: scopeOf(op)}}
			}
			return nil
		},
		write: func(op fsm.Op) change {
			if f.write == nil {
				return change{}
			}
			return f.write(op.(O))
		},
		rule: func(m *model, c *fsm.Command, op fsm.Op) fsm.Decision {
			switch {
			case f.rule != nil:
				return f.rule(m, c, op.(O))
			case f.write != nil:
				return m.write(c, f.write(op.(O)))
			}
			panic("the model has no rule for " + op.Kind().String())
		},
	}
	for _, op := range f.samples {
		operations[op.Kind()], everyOp = all, append(everyOp, op)
	}
	rareDraws = append(rareDraws, f.draws...)
	isEvidence[f.event], enforcements[f.code] = true, f.enforces
}

// always is the rule of an operation that is never refused.
func always[O fsm.Op](do func(*model, O)) func(*model, *fsm.Command, O) fsm.Decision {
	return unlessRefused(func(m *model, op O) *fsm.Decision {
		do(m, op)
		return nil
	})
}

// unlessRefused is the rule of an operation that is recorded, unless do returns a refusal.
func unlessRefused[O fsm.Op](do func(*model, O) *fsm.Decision) func(*model, *fsm.Command, O) fsm.Decision {
	return func(m *model, _ *fsm.Command, op O) fsm.Decision {
		if refusal := do(m, op); refusal != nil {
			return *refusal
		}
		return m.applied(fsm.Recorded)
	}
}

// If this fails, the model lacks an operation, or the operation's traits or row declare something else than
// the model. Then schemas, resends or the alert on late writes miss it.
func TestDeclarationsAgreeWithModel(t *testing.T) {
	for _, kind := range everyop.Kinds() {
		if operations[kind] == nil {
			t.Errorf("model_operations_test.go has no entry with a sample for %s", kind)
		}
	}
	type declared struct {
		Scope           string
		Needs           []fsm.Need
		Token, Sequence uint64
		Enforces        bool
	}
	for _, op := range everyOp {
		f := factsOf(op)
		want := declared{Scope: f.scope(op), Token: f.write(op).token, Sequence: f.write(op).sequence, Enforces: f.enforces != 0}
		if !f.byCluster {
			want.Needs = f.needs(op, fsm.Request{})
		}
		got := declared{Scope: fsm.Scope(op), Needs: fsm.Needs(op), Enforces: op.Kind().Writes()}
		got.Token, got.Sequence = fsm.TokenAndSequence(op)
		if diff := gocmp.Diff(want, got); diff != "" {
			t.Errorf("%s %s (-model +package):\n%s", op.Kind(), show(op), diff)
		}
	}
}
