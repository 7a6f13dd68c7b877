package fsm

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm/codec"
)

// Txn applies all its operations or none.
type Txn struct {
	Resource string   // the request ID is unique there
	Tokens   []uint64 // for each fenced key, one of them must be valid
	Ops      []Op     // *Put, *Delete and *Check, each key at most once

	Unchanged []Unchanged // with any of them, Ops may be empty

	// Rollback says that it returns a tree to an earlier revision, and needs Level3. It sets the Origin of the
	// values, and may let them exceed a quota (key_undo.go). The fingerprint leaves it out, because the level may
	// rise before a resend.
	Rollback bool
}

// These take the place of a Kind in the log. No Kind has these numbers.
const (
	putWithKindMark = 253 // begins a put with a ValueKind
	rollbackMark    = 255 // follows the operations and conditions of a rollback
)

func hasValueKind(op Op) bool {
	put, ok := op.(*Put)
	return ok && put.ValueKind != ""
}

// Kind returns KindTxn.
func (*Txn) Kind() Kind { return KindTxn }

func (op *Txn) traits() traits {
	if op.Rollback || slices.ContainsFunc(op.Ops, hasValueKind) || slices.ContainsFunc(op.Unchanged, func(u Unchanged) bool { return u.IgnoreLeased }) {
		return writing(Level3, op.Resource, op)
	}
	if len(op.Unchanged) > 0 {
		return writing(Level2, op.Resource, op)
	}
	return writing(Level1, op.Resource, op)
}

func (op *Txn) needs(r *Request, to []Need) []Need {
	for _, one := range op.Ops {
		to = one.needs(r, to)
	}
	for _, u := range op.Unchanged {
		to = append(to, Need{RightRead, u.Prefix})
	}
	return append(to, Need{RightWrite, op.Resource}) // its request ID is recorded there
}

func (op *Txn) validate() error {
	if err := validateResource("resource", op.Resource); err != nil {
		return err
	}
	if err := validateUnchanged(op.Unchanged); err != nil {
		return err
	}
	if len(op.Ops)+len(op.Unchanged) == 0 || len(op.Ops) > MaxTxnOps {
		return invalid("ops", "must be 1 to %d operations", MaxTxnOps)
	}
	if len(op.Tokens) > MaxTxnTokens {
		return invalid("tokens", "are more than %d", MaxTxnTokens)
	}
	for _, token := range op.Tokens {
		if token == 0 || token > MaxNumber {
			return invalid("tokens", "must be 1 to %d", uint64(MaxNumber))
		}
	}
	seen := make(map[string]bool, len(op.Ops))
	bytes := 0
	for i, one := range op.Ops {
		if err := validateWrite(one); err != nil {
			return fmt.Errorf("ops[%d]: %w", i, err)
		}
		key, _ := keyAndCondition(one)
		if seen[key] {
			return invalid("ops", "name the key %q twice", key)
		}
		seen[key] = true
		bytes += len(key)
		if put, ok := one.(*Put); ok {
			bytes += len(put.ContentType) + len(put.Value)
		}
		if token, sequence := TokenAndSequence(one); token != 0 || sequence != 0 {
			return invalid("ops", "carry no tokens or sequence numbers of their own")
		}
	}
	if bytes > MaxTxnBytes {
		return invalid("ops", "hold more than %d bytes of keys and values", MaxTxnBytes)
	}
	return nil
}

func (op *Txn) encode(e *codec.Encoder) {
	e.String(op.Resource)
	e.Uint(uint64(len(op.Tokens)))
	for _, token := range op.Tokens {
		e.Uint(token)
	}
	var marks []byte
	if op.Rollback {
		marks = []byte{rollbackMark}
	}
	e.Uint(uint64(len(op.Ops) + len(op.Unchanged) + len(marks)))
	for _, one := range op.Ops {
		if hasValueKind(one) {
			e.Byte(putWithKindMark)
		} else {
			e.Byte(byte(one.Kind()))
		}
		one.encode(e)
	}
	encodeUnchanged(e, op.Unchanged, true)
	e.Bytes = append(e.Bytes, marks...)
}

func (op *Txn) decode(d *codec.Decoder) {
	op.Resource = d.String(maxBlob)
	for range d.Count(maxBlob) {
		op.Tokens = append(op.Tokens, d.Uint())
	}
	for left := d.Count(maxBlob); left > 0 && d.Err() == nil; left-- {
		switch kind := Kind(d.Byte()); kind {
		case KindPut, putWithKindMark:
			put := new(Put)
			if put.decodeLevel1(d); kind == putWithKindMark {
				put.decodeKind(d)
			}
			op.Ops = append(op.Ops, put)
		case KindDelete, KindCheck:
			one := kinds[kind].empty()
			one.decode(d)
			op.Ops = append(op.Ops, one)
		case unchangedMark, unchangedTreeMark:
			op.Unchanged = append(op.Unchanged, Unchanged{d.String(maxBlob), d.Uint(), kind == unchangedTreeMark})
		case rollbackMark:
			if op.Rollback = true; left > 1 {
				d.Fail(codec.ErrCanonical)
			}
		default:
			d.Fail(fmt.Errorf("a transaction cannot hold kind %d", kind))
		}
	}
}

func (op *Txn) fingerprint(e *codec.Encoder) {
	e.String(op.Resource)
	e.Uint(uint64(len(op.Ops) + len(op.Unchanged)))
	for _, one := range op.Ops {
		e.Byte(byte(one.Kind()))
		one.fingerprint(e)
	}
	encodeUnchanged(e, op.Unchanged, false)
}

// apply checks each rule of a write for all operations before it checks the next rule. Nothing
// changes until all have passed.
func (op *Txn) apply(b *Batch) Decision {
	owners, refusal := op.checkTokens(b)
	if refusal != nil {
		return *refusal
	}
	record, refusal := b.checkRequest()
	if refusal != nil {
		return *refusal
	}
	if record != nil {
		return b.replayWrite(record, owners...)
	}
	if refusal := op.checkKeyOwners(b); refusal != nil {
		return *refusal
	}
	if refusal := b.checkNumbersLeft(); refusal != nil {
		return *refusal
	}
	for refusal := range op.refusedOps(b) { // the first decides
		if refusal.Code == RevisionMismatch || refusal.Code == KeyNotFound {
			return b.recordRefusal(refusal)
		}
		return *refusal
	}
	if refusal := b.checkTrees(op); refusal != nil {
		return *refusal
	}
	next, places := op.nextEntries(b, owners)
	if refusal := b.checkGrowth(0, next...); refusal != nil {
		return *refusal
	}

	revision := b.nextRevision()
	d := Decision{Outcome: OutcomeApplied, Code: Committed, Revision: revision, Versions: make([]uint64, len(op.Ops))}
	b.changes = slices.Grow(b.changes, len(next)) // watches would keep the spare room of append
	for i, e := range next {
		b.setEntry(e)
		d.Versions[places[i]] = e.Now.Version
	}
	b.s.limitDeleted(b.s.settings.deletedShare(), len(next))
	for _, owner := range owners {
		b.enforceToken(owner, revision)
		d.Token = max(d.Token, owner.token)
	}
	d.MaxToken = d.Token
	b.recordRequest(Record{
		Verdict: VerdictApplied, Revision: revision, Token: d.Token,
		More: &RecordMore{Versions: d.Versions},
	})
	return d
}

// checkKeyOwners is checkKeyOwner for all operations.
func (op *Txn) checkKeyOwners(b *Batch) *Decision {
	for i, one := range op.Ops {
		if refusal := b.checkKeyOwner(one); refusal != nil {
			refusal.FailedOp = int64(i)
			return refusal
		}
	}
	return nil
}

// refusedOps yields the refusals that are about a tree or a single operation.
func (op *Txn) refusedOps(b *Batch) iter.Seq[*Decision] {
	return func(yield func(*Decision) bool) {
		if refusal := b.checkUnchanged(op.Unchanged); refusal != nil && !yield(refusal) {
			return
		}
		for _, check := range []func(Op) *Decision{b.checkCondition, b.checkSchema, b.checkValueSize} {
			for i, one := range op.Ops {
				refusal := check(one)
				if refusal == nil {
					continue
				}
				refusal.FailedOp = int64(i)
				if !yield(refusal) {
					return
				}
			}
		}
	}
}

// nextEntries returns the entries of the keys that op writes, and their places in op.Ops.
func (op *Txn) nextEntries(b *Batch, owners []tokenOwner) (next []*Entry, places []int) {
	next, places = make([]*Entry, 0, len(op.Ops)), make([]int, 0, len(op.Ops))
	for i, one := range op.Ops {
		if one.Kind() != KindCheck {
			next, places = append(next, b.nextEntry(one, owners[i])), append(places, i)
		}
	}
	return next, places
}

// Refusals yields every reason for which the store would refuse op now, and changes nothing. It
// checks tokens only if op has some: a caller may want to know this before it takes a lock. It does
// not check the right to write, because whoever reviews a change is often not the one who applies it.
// Validate must have accepted the command.
func (s *State) Refusals(r Request, op *Txn) iter.Seq[*Decision] {
	return s.RefusalsOfPart(r, op, nil)
}

// RefusalsOfPart is Refusals for a transaction that follows those of t, and writes other keys. It adds op to
// t, unless the caller stops early. t may be nil.
func (s *State) RefusalsOfPart(r Request, op *Txn, t *Trial) iter.Seq[*Decision] {
	return func(yield func(*Decision) bool) {
		b := &Batch{draft: draft{s: s}, cmd: &Command{Request: r, Op: op}} // the checks only read s
		if t != nil {
			b.trial, b.id = *t, strings.Repeat("x", t.ExtraBytes)
		}
		b.findCaller()
		refuse := func(refusal *Decision) bool {
			refusal.Op, refusal.Resource, refusal.ClockMs = KindTxn, op.Resource, s.clockMs
			return yield(refusal)
		}
		owners := make([]tokenOwner, len(op.Ops))
		if len(op.Tokens) > 0 {
			valid, refusal := op.checkTokens(b)
			switch {
			case refusal == nil:
				owners = valid
			case !refuse(refusal):
				return
			}
		}
		for i, one := range op.Ops { // the part of checkKeyOwner that is the same for every caller
			if put, ok := one.(*Put); ok && s.belongsToCluster(put.Key) {
				refusal := b.checkRecordPut(put.Key)
				if refusal.FailedOp = int64(i); !refuse(refusal) {
					return
				}
			}
		}
		if refusal := b.checkNumbersLeft(); refusal != nil && !refuse(refusal) {
			return
		}
		for refusal := range op.refusedOps(b) {
			if !refuse(refusal) {
				return
			}
		}
		next, _ := op.nextEntries(b, owners)
		if refusal := b.checkGrowth(0, next...); refusal != nil {
			refuse(refusal)
		}
		if t != nil {
			t.add(s, next)
		}
	}
}

// checkTokens returns the token owner of each operation: that of the first token that may write
// the key. Checks need no token, and neither do keys without a fence. If no token may write a
// key, the refusal is about the highest one.
//
// A token that may write none of the keys is refused too. Its holder believes that it still has a
// lock, and may have relied on it.
func (op *Txn) checkTokens(b *Batch) ([]tokenOwner, *Decision) {
	owners := make([]tokenOwner, len(op.Ops))
	useful, tokens := make([]bool, len(op.Tokens)), make([]knownToken, len(op.Tokens))
	for t, token := range op.Tokens {
		tokens[t] = b.findToken(token)
	}
	cached := newKeyRules(b.s)
	for i, one := range op.Ops {
		key, _ := keyAndCondition(one)
		rules := cached.of(key)
		highest, problem := uint64(0), TokenRequired // problem is "" once a token was found
		for t, token := range op.Tokens {
			if problem == "" && useful[t] {
				continue
			}
			owner, code := rules.findOwner(&tokens[t])
			if code == "" {
				useful[t] = true
			}
			if problem == "" {
				continue
			}
			if code == "" {
				owners[i], problem = owner, ""
			} else if token > highest {
				highest, problem = token, code
			}
		}
		switch {
		case one.Kind() == KindCheck:
			owners[i] = tokenOwner{}
		case problem != "" && rules.needsToken():
			return nil, op.refuseToken(b, i, highest, problem)
		}
	}
	for t, token := range op.Tokens {
		if useful[t] {
			continue
		}
		owner, refusal := op.checkTreeToken(b, &tokens[t])
		if refusal != nil {
			return nil, refusal
		}
		if owner.token == 0 {
			i, problem := op.whyUseless(b, &tokens[t])
			return nil, op.refuseToken(b, i, token, problem)
		}
		owners = append(owners, owner)
	}
	return owners, nil
}

// whyUseless says why a token may write none of the keys. It returns the index of the operation
// that explains it best: the first on a key that the token was issued for, or else the first.
func (op *Txn) whyUseless(b *Batch, token *knownToken) (int, Code) {
	cached := newKeyRules(b.s)
	for i, one := range op.Ops {
		key, _ := keyAndCondition(one)
		rules := cached.of(key)
		if _, code := rules.findOwner(token); code != TokenNotIssued {
			return i, code
		}
	}
	return 0, TokenNotIssued
}

// refuseToken refuses the transaction because of a token at operation i.
func (op *Txn) refuseToken(b *Batch, i int, token uint64, code Code) *Decision {
	key, _ := keyAndCondition(op.Ops[i])
	rules := b.s.tokenRules(key)
	refusal := b.refuseToken(code, key, token, &rules)
	refusal.Key, refusal.FailedOp = key, int64(i)
	return refusal
}
