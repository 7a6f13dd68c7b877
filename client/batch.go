package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// MaxBatch limits the operations of one Batch.
const MaxBatch = 1000

// batchWait is how much longer than other calls a Batch may take.
const batchWait = time.Minute

// sealsAtOnce is how many refused operations of a Batch are sealed side by side.
const sealsAtOnce = 32

// Result says what happened to one operation of a Batch. One of its fields is set.
type Result struct {
	Written *Written
	Err     error // the error that Put or Delete would have returned
}

// Batch makes up to MaxBatch independent puts and deletes, many at a time. Unlike with Txn, a refused
// operation does not keep the others out. Operations on the same key run in order. Fence and Reason
// apply to all of them. Fence(0) sends no token. For IfUnchanged you need a Txn.
//
// The results are in the order of ops. Batch retries until the store has decided on all operations,
// and runs none twice. It may take a minute longer than Config.Timeout. If it returns an
// [UnknownError], any of them may have taken effect: repeat the call with its Resend option.
func (c *Client) Batch(ctx context.Context, ops []Op, options ...WriteOption) ([]Result, error) {
	op, err := newBatch(ops, collectOptions(options))
	if err != nil {
		return nil, err
	}
	newID := op.RequestID == ""
	op.deadline = time.Now().Add(c.cfg.Timeout + op.Wait) // for all calls of do together
	if err := c.assignRequestID(ctx, &op); err != nil {
		return nil, err
	}
	var results []Result
	op.Sink = func(answers io.Reader) (err error) {
		results, err = readResults(answers, len(ops), len(c.cfg.Endpoints) > 1)
		return err
	}
	a, err := c.do(ctx, op)
	for err == nil && newID && !a.resent && op.replaceOutdatedBatchBase(a, results) {
		a, err = c.do(ctx, op)
	}
	if err != nil {
		return nil, err
	}
	var sealing sync.WaitGroup
	turns := make(chan struct{}, sealsAtOnce)
	for i, r := range results {
		if r.Err == nil {
			continue
		}
		// The refusal may not hold for an earlier try.
		line := Call{RequestID: op.RequestID + "." + strconv.Itoa(i+1), RequestBase: op.RequestBase, store: op.store, deadline: op.deadline}
		if newID && passedProxy(a.Header) && isWorthSealing(r.Err) {
			turns <- struct{}{}
			sealing.Go(func() {
				defer func() { <-turns }()
				results[i].Err = line.finalError(a.endpoint.URL, r.Err, false, !c.sealRefused(ctx, &line, ops[i].key))
			})
			continue
		}
		mayHaveApplied := a.resent || passedProxy(a.Header) && (wasReceived(r.Err) || hasApplied(r.Err))
		results[i].Err = line.finalError(a.endpoint.URL, r.Err, false, mayHaveApplied)
	}
	sealing.Wait()
	return results, nil
}

// replaceOutdatedBatchBase restarts a batch whose base is outdated. A new ID would run all its operations
// again, so none of them may have been applied.
func (op *Call) replaceOutdatedBatchBase(a *Answer, results []Result) (replaced bool) {
	if slices.ContainsFunc(results, func(r Result) bool { return r.Err == nil }) {
		return false
	}
	for _, r := range results {
		if op.hasOutdatedBase(a, r.Err) {
			op.restart(a, r.Err)
			return true
		}
	}
	return false
}

func newBatch(ops []Op, opts *writeOptions) (Call, error) {
	if err := opts.allow("Batch", optFence|optReason|optPartOf|optNow); err != nil {
		return Call{}, err
	}
	if len(ops) > MaxBatch {
		return Call{}, fmt.Errorf("client: a Batch has at most %d operations", MaxBatch)
	}
	var body bytes.Buffer
	lines := newEncoder(&body)
	for _, o := range ops {
		line := wire.BatchLine{TxnOp: o.wire()}
		if len(opts.tokens) == 1 {
			line.Token = opts.tokens[0]
		}
		if err := lines.Encode(line); err != nil {
			return Call{}, fmt.Errorf("encode request: %w", err)
		}
	}
	op := Call{
		Method: http.MethodPost, Path: wire.RouteBatch, Header: http.Header{"Content-Type": {wire.TypeLines}},
		Body: body.Bytes(), Wait: batchWait,
	}
	opts.setRequestFields(&op)
	return op, nil
}

// readResults reads the answers to count operations. It asks for another try unless all are decided.
func readResults(answers io.Reader, count int, otherNodes bool) ([]Result, error) {
	results := make([]Result, count)
	lines := json.NewDecoder(answers)
	var undecided error // of the first operation that needs another try
	mayHaveApplied := false
	for i := range results {
		var line wire.BatchResult
		var problem *Problem
		err := lines.Decode(&line)
		switch {
		case err != nil:
		case line.Status/100 == 2:
			err = json.Unmarshal(line.Answer, &results[i].Written)
		default:
			err = json.Unmarshal(line.Answer, &problem)
		}
		if err != nil {
			return nil, Retryable(fmt.Errorf("read response: %w", err))
		}
		if problem == nil {
			mayHaveApplied = true
		} else {
			results[i].Err = typedError(problem)
			// After a 401, the credential has ended during the batch. The next try reads it again.
			rules := rulesOf(problem)
			if rules.Has(wire.TryLater) || rules.Has(wire.Undecided) && otherNodes || line.Status == http.StatusUnauthorized {
				undecided, mayHaveApplied = cmp.Or(undecided, results[i].Err), mayHaveApplied || wasReceived(problem)
			}
		}
		if undecided != nil && mayHaveApplied { // the other answers can't change that
			break
		}
	}
	if undecided != nil {
		return nil, &fault.Error{Err: undecided, Sent: mayHaveApplied}
	}
	return results, nil
}
