package plans

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"strings"
	"sync"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// parallelReads is the number of keys whose pasts are read at once.
const parallelReads = 8

// pastReader collects the facts for judgeHotfix. Except for passwords, it needs only the right to read.
type pastReader struct {
	plan      *Plan
	passwords concealed
	authors   *authors
}

// findHotfixes judges the keys that the plan changes. It reads the pasts of at most so many.
func (p *Plan) findHotfixes(ctx context.Context, most int) (*hotfixReport, error) {
	passwords, err := p.readPasswords(ctx)
	if err != nil {
		return nil, err
	}
	r := pastReader{plan: p, passwords: passwords}
	newest, err := r.readChanges(ctx)
	if err != nil {
		return nil, err
	}
	r.authors = p.findAuthors(ctx, newest)
	changes := r.findDoubtful(newest)
	changes = changes[:min(len(changes), most)]
	pasts := make([]keyPast, len(changes))
	err = inParallel(ctx, len(changes), func(ctx context.Context, i int) (err error) {
		pasts[i], err = r.readKey(ctx, changes[i])
		return err
	})
	if err != nil {
		return nil, err
	}
	prefix, err := r.readPrefix(ctx, newest, pasts)
	if err != nil {
		return nil, err
	}
	err = inParallel(ctx, len(changes), func(ctx context.Context, i int) error { return r.examine(ctx, changes[i], &pasts[i], prefix) })
	if err != nil {
		return nil, err
	}
	report := &hotfixReport{revision: newest.StoreRevision}
	for i, c := range changes {
		verdict, write := judgeHotfix(pasts[i], prefix)
		keepsValue := c.Kind == tree.Update && bytes.Equal(c.Have.Data, c.Want.Data) // only its content type changes
		if verdict == noHotfix || keepsValue && verdict != revertsHotfix {
			continue
		}
		h := newHotfix(p.Have.Prefix, c, verdict, write, pasts[i])
		h.isRollback = pasts[i].isRolledBack(prefix)
		report.found = append(report.found, h)
		report.corrected = append(report.corrected, p.Have.Prefix+c.Key)
	}
	for _, change := range newest.Changes {
		if change.Rollback {
			report.corrected = append(report.corrected, keysOf(change.Keys)...)
		}
	}
	return report, nil
}

// readPasswords returns the changes whose values the plan hides, in whole or in part.
func (p *Plan) readPasswords(ctx context.Context) (concealed, error) {
	m, err := p.readMask(ctx)
	if err != nil {
		return nil, err
	}
	return m.conceal(p.Changes, p.prefixes()...), nil
}

func (r pastReader) readChanges(ctx context.Context, options ...client.ReadOption) (*client.Changes, error) {
	options = append([]client.ReadOption{client.Limit(wire.MaxPage)}, options...)
	return r.plan.client.Changes(ctx, r.plan.Have.Prefix, options...)
}

// findDoubtful returns the changes of the plan whose keys may have a last write by hand, or by another
// author. Usually the newest page of the history clears all keys, so that none needs a request.
func (r pastReader) findDoubtful(newest *client.Changes) (doubtful []tree.Change) {
	cleared, deleted := map[string]bool{}, map[string]bool{}
	for _, c := range r.plan.Changes {
		deleted[r.plan.Have.Prefix+c.Key] = c.Kind == tree.Delete
	}
	listsAllKeys := newest.Next == 0
	for _, change := range newest.Changes {
		for _, k := range change.Keys {
			isCleared, seen := cleared[k.Key]
			setsPassword := !deleted[k.Key] && r.passwords.hasPassword(strings.TrimPrefix(k.Key, r.plan.Have.Prefix))
			if !seen || isCleared && setsPassword { // any rotation by hand counts, see judgeRotation
				hasNoPast := k.Version == 1 && !deleted[k.Key] // that the plan could return to
				isOrdinary := hasNoPast || authorOf(change.Author, change.Person) == r.authors.applier
				cleared[k.Key] = r.authors.isDeployed(change) && isOrdinary
			}
		}
		if len(change.MoreKeys) > 0 && !r.authors.isDeployed(change) {
			listsAllKeys = false
			break
		}
	}
	for _, c := range r.plan.Changes {
		isCleared, seen := cleared[r.plan.Have.Prefix+c.Key]
		if !seen {
			isCleared = listsAllKeys
		}
		if !isCleared && !changesOnlyKind(c) {
			doubtful = append(doubtful, c)
		}
	}
	return doubtful
}

func changesOnlyKind(c tree.Change) bool { return c.Kind == tree.Update && c.Have.Equal(c.Want) }

// inParallel calls read for each number below n, and stops at the first error.
func inParallel(ctx context.Context, n int, read func(context.Context, int) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var readers sync.WaitGroup
	for first := range min(parallelReads, n) {
		readers.Go(func() {
			for i := first; i < n && ctx.Err() == nil; i += parallelReads {
				if err := read(ctx, i); err != nil {
					fail(err)
				}
			}
		})
	}
	readers.Wait()
	return context.Cause(ctx)
}

func (r pastReader) readKey(ctx context.Context, c tree.Change) (keyPast, error) {
	h, err := r.plan.client.History(ctx, r.plan.Have.Prefix+c.Key)
	if client.CodeOf(err) == wire.CodeKeyNotFound {
		return keyPast{isComplete: true}, nil
	}
	if err != nil {
		return keyPast{}, err
	}
	past := pastOf(h)
	past.isPassword, past.deletes, past.isAbsent = r.passwords.hasPassword(c.Key), c.Kind == tree.Delete, c.Kind == tree.Add
	return past, nil
}

// examine adds to a past where its writes come from, and which of them have the planned or the current state.
func (r pastReader) examine(ctx context.Context, c tree.Change, past *keyPast, prefix prefixPast) error {
	isFirstValue := past.isComplete && len(past.writes) == 1 && past.writes[0].Revision == prefix.firstChange
	if len(past.writes) == 0 || isFirstValue { // it is no hotfix, whoever has written it
		past.writes = nil
		return nil
	}
	lock, err := r.plan.client.LockDetail(ctx, r.plan.Have.Prefix+c.Key)
	var ownToken uint64
	if err == nil {
		ownToken = lock.Issued
	} else if client.CodeOf(err) != wire.CodeLockNotFound {
		return err
	}
	for i, w := range past.writes {
		past.writes[i].origin = r.authors.findOrigin(w, *past, prefix, ownToken)
	}
	if at := past.lastWrite(); at == len(past.writes) || past.writes[at].origin == byApplier && !past.mayHaveRotation() {
		return nil
	}
	current, planned := &c.Have, &c.Want
	switch c.Kind {
	case tree.Add:
		current = nil
	case tree.Delete:
		planned = nil
	}
	values := &earlierValues{client: r.plan.client, key: r.plan.Have.Prefix + c.Key, isPassword: past.isPassword, mayWrite: !r.authors.isGuess}
	keepsValue := c.Kind == tree.Update && bytes.Equal(c.Have.Data, c.Want.Data)
	for i := 1; i < len(past.writes); i++ {
		w := &past.writes[i]
		if w.isPlanned, err = values.has(ctx, w.ValueMeta, planned); err != nil {
			return err
		}
		if w.isCurrent, err = values.has(ctx, w.ValueMeta, current); err != nil {
			return err
		}
		if keepsValue { // the file has the value of the hotfix, so only the content type can go back
			w.isPlanned = w.isPlanned && w.ContentType == c.Want.ContentType
			w.isCurrent = w.isCurrent && w.ContentType == c.Have.ContentType
		}
		if past.hasEnoughAt(i) { // a retention can keep many more
			break
		}
	}
	past.isLeftToApply = values.isLeftToApply
	return nil
}

// hasEnoughAt reports whether the writes before a position can change neither the verdict nor the advice.
func (k keyPast) hasEnoughAt(i int) bool {
	at := k.lastWrite()
	if at >= i || k.isPassword {
		return false
	}
	isEnd := keyWrite.isDeployment
	if k.writes[at].origin == byPipeline {
		isEnd = keyWrite.isOwn
	}
	earlier, hasEnd := k.since(at, isEnd)
	return k.writes[at].isOwn() || hasEnd && i > at+len(earlier)
}

// pastOf returns the writes of a key as its tree sees them. A value that expires is no part of the tree, so it
// counts only if it has replaced an ordinary one, and then as a delete.
func pastOf(h *client.History) keyPast {
	versions := append([]wire.ValueMeta{h.ValueMeta}, h.History...)
	var past keyPast
	for i, v := range versions {
		if v.Leased {
			if i+1 == len(versions) || versions[i+1].Leased || versions[i+1].Deleted {
				continue
			}
			v.Deleted = true
		}
		failure := h.FailedRollouts[v.Version]
		hasFailed := failure.Phase == wire.PhaseRolledBack && failure.Revision == v.Revision
		past.writes = append(past.writes, keyWrite{ValueMeta: v, hasFailed: hasFailed})
	}
	past.isComplete = len(past.writes) == 0 || versions[len(versions)-1].Version == 1
	return past
}

// readPrefix reads the history from its newest page on, until it has a mark before all unmarked last writes. Older
// marks would change no verdict.
func (r pastReader) readPrefix(ctx context.Context, page *client.Changes, pasts []keyPast) (_ prefixPast, err error) {
	var prefix prefixPast
	note := func(revision, token uint64, requestID string) {
		if token != 0 {
			prefix.firstFenced = min(revision, cmp.Or(prefix.firstFenced, revision))
		}
		if isMarked(requestID) {
			prefix.firstMark = min(revision, cmp.Or(prefix.firstMark, revision))
		}
	}
	oldestUnmarked := uint64(math.MaxUint64)
	for _, past := range pasts {
		for _, w := range past.writes {
			note(w.Revision, w.Token, w.RequestID)
		}
		if at := past.lastWrite(); at < len(past.writes) && !isMarked(past.writes[at].RequestID) {
			oldestUnmarked = min(oldestUnmarked, past.writes[at].Revision)
		}
	}
	for {
		for _, change := range page.Changes {
			note(change.Revision, change.Token, change.RequestID)
			prefix.firstChange = change.Revision
		}
		hasOlderMark := prefix.firstMark != 0 && prefix.firstMark < oldestUnmarked
		if page.Next == 0 || hasOlderMark || oldestUnmarked == math.MaxUint64 {
			return prefix, nil
		}
		if page, err = r.readChanges(ctx, client.BeforeRevision(page.Next)); err != nil {
			return prefix, err
		}
	}
}

// isUnchangedSince reports whether the tree has had no write after a revision.
func (r pastReader) isUnchangedSince(ctx context.Context, revision uint64) (bool, error) {
	since, err := r.readChanges(ctx, client.AfterRevision(revision), client.Limit(1))
	if err != nil {
		return false, err
	}
	return since.Complete && len(since.Changes) == 0, nil
}

func keysOf(changed []wire.ChangedKey) []string {
	keys := make([]string, 0, len(changed))
	for _, k := range changed {
		keys = append(keys, k.Key)
	}
	return keys
}
