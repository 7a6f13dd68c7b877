package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// simWrite is an acknowledged write of one key.
type simWrite struct {
	simRequest     // the ID is empty for numbered writes
	place      int // position of the key in its transaction
	key        string
	token      uint64
	revision   uint64
	version    uint64
}

// matches reports whether r is the record of the write.
func (one *simWrite) matches(r *fsm.Record) bool {
	if r == nil || r.Verdict != fsm.VerdictApplied || r.Revision != one.revision {
		return false
	}
	if r.Op == fsm.KindTxn {
		return r.More.Versions[one.place] == one.version
	}
	return r.Version == one.version
}

func (w *simWorld) acknowledge(one simWrite, text string) {
	w.checkValue(simVersion{one.key, one.revision}, text)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes = append(w.writes, one)
}

// write puts or deletes a key. If it gets no answer, it seals the request to find out what
// happened.
func (w *simWorld) write(rng *rand.Rand, id string, h *simHolder) {
	key := h.resource
	if key == "app/" {
		key = []string{"app/a", "app/b"}[rng.IntN(2)]
	}
	op, text := fsm.Op(&fsm.Put{Key: key, Value: []byte(id), Token: h.token}), id
	if rng.IntN(6) == 0 {
		op, text = &fsm.Delete{Key: key, Token: h.token}, deleted
	}
	d, ok := w.try(rng, id, 1+rng.IntN(5), func(string) fsm.Op { return op })
	if !ok {
		d, ok = w.send(rng, id, func(string) fsm.Op { return &fsm.Seal{Scope: key} })
		if ok && d.Code == fsm.Sealed {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.refused = append(w.refused, simRefusal{simRequest{key, id}, []string{"sealed"}})
			return
		}
	}
	if ok && d.Outcome != fsm.OutcomeRefused && (d.Code == fsm.Written || d.Code == fsm.Deleted) {
		w.acknowledge(simWrite{simRequest: simRequest{key, id}, key: key, token: h.token, revision: d.Revision, version: d.Version}, text)
	}
}

// transact writes both keys in one transaction. If the holder has locked only one, it locks the
// other.
func (w *simWorld) transact(rng *rand.Rand, id string, h *simHolder) {
	keys := []string{"app/a", "app/b"}
	tokens := []uint64{h.token, h.token}
	if other := 1 - slices.Index(keys, h.resource); other < 2 {
		second, ok := w.lock(rng, id+"-lock", keys[other])
		if !ok {
			return
		}
		tokens[other] = second.token
	}
	op := &fsm.Txn{Resource: "app/", Tokens: tokens}
	for _, key := range keys {
		op.Ops = append(op.Ops, &fsm.Put{Key: key, Value: []byte(id)})
	}
	d, ok := w.send(rng, id, func(string) fsm.Op { return op })
	if !ok || d.Outcome == fsm.OutcomeRefused {
		return
	}
	for i, key := range keys {
		w.acknowledge(simWrite{
			simRequest: simRequest{op.Resource, id}, place: i, key: key, token: tokens[i], revision: d.Revision, version: d.Versions[i],
		}, id)
	}
}

// numberedKey gets only numbered writes. Their values consist of token and number.
const numberedKey = "app/numbered"

// writeNumbered sends some numbered writes, and repeats earlier ones in between.
func (w *simWorld) writeNumbered(rng *rand.Rand, id string, h *simHolder) {
	for range 1 + rng.IntN(8) {
		number := h.numbered + 1 - rng.Uint64N(min(3, h.numbered+1))
		text := fmt.Sprintf("%d %d", h.token, number)
		d, ok := w.try(rng, id, 1+rng.IntN(5), func(string) fsm.Op {
			return &fsm.Put{Key: numberedKey, Value: []byte(text), Token: h.token, Sequence: number}
		})
		switch {
		case !ok, isDenied(d), d.Code == fsm.StaleOwner, d.Code == fsm.TokenRetired, d.Code == fsm.TokenNotIssued:
			return
		case d.Code == fsm.SequencePassed && number <= h.numbered:
		case d.Code == fsm.Written && (d.Outcome == fsm.OutcomeReplayed || number > h.numbered):
			h.numbered = max(h.numbered, number)
			w.acknowledge(simWrite{key: numberedKey, token: h.token, revision: d.Revision, version: d.Version}, text)
		default:
			w.t.Errorf("numbered write %q after number %d: %s %s", text, h.numbered, d.Outcome, d.Code)
		}
	}
}

// checkNumbers: numbered writes take effect once, in order and without a gap.
func (w *simWorld) checkNumbers(state *fsm.State) {
	e := state.Entry(numberedKey)
	if e == nil {
		return
	}
	var last, token, lastNumber, number uint64
	for i, v := range slices.Backward(append([]*fsm.Value{e.Now}, e.Earlier...)) {
		last, lastNumber = token, number
		if _, err := fmt.Sscan(string(v.Data), &token, &number); err != nil {
			w.t.Errorf("%s has the value %q: %v", e.Key, v.Data, err)
		}
		if i < len(e.Earlier) && (token != last || number != lastNumber+1) && (token <= last || number != 1) {
			w.t.Errorf("number %d of token %d was applied after number %d of token %d", number, token, lastNumber, last)
		}
	}
}
