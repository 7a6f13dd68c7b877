package plans

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"sync"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// parallelReads is the number of keys whose pasts are read at once.
const parallelReads = 8

// pastReader collects the facts for judgeHotfix. It needs only the right to read.
type pastReader struct {
	plan      *Plan
	passwords mask
	applier   author
}

// findHotfixes judges each key that the plan changes.
func (p *Plan) findHotfixes(ctx context.Context) (*hotfixReport, error) {
	passwords, err := p.readMask(ctx)
	if err != nil {
		return nil, err
	}
	r := pastReader{plan: p, passwords: passwords}
	newest, err := r.readChanges(ctx)
	if err != nil {
		return nil, err
	}
	pipeline := findPipeline(newest)
	r.applier = p.findApplier(ctx, pipeline)
	changes := r.findDoubtful(newest)
	pasts, err := r.readKeys(ctx, changes)
	if err != nil {
		return nil, err
	}
	prefix, err := r.readPrefix(ctx, newest, pasts)
	if err != nil {
		return nil, err
	}
	prefix.pipeline = pipeline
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

func (r pastReader) readChanges(ctx context.Context, options ...client.ReadOption) (*client.Changes, error) {
	options = append([]client.ReadOption{client.Limit(wire.MaxPage), client.IncludeLeased(false)}, options...)
	return r.plan.client.Changes(ctx, r.plan.Have.Prefix, options...)
}

// findDoubtful returns the changes of the plan whose keys may have a last write that is unmarked, or by another
// author. Usually the newest page of the history clears all keys, so that none needs a request.
func (r pastReader) findDoubtful(newest *client.Changes) (doubtful []tree.Change) {
	cleared, deleted := map[string]bool{}, map[string]bool{}
	for _, c := range r.plan.Changes {
		deleted[r.plan.Have.Prefix+c.Key] = c.Kind == tree.Delete
	}
	listsAllKeys := newest.Next == 0
	for _, change := range newest.Changes {
		for _, k := range change.Keys {
			if _, seen := cleared[k.Key]; !seen {
				hasNoPast := k.Version == 1 && !deleted[k.Key] // that the plan could return to
				isOrdinary := hasNoPast || authorOf(change.Author, change.Person) == r.applier
				cleared[k.Key] = isMarked(change.RequestID) && isOrdinary
			}
		}
		if len(change.MoreKeys) > 0 && !isMarked(change.RequestID) {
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

func (r pastReader) readKeys(ctx context.Context, changes []tree.Change) ([]keyPast, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	pasts := make([]keyPast, len(changes))
	var readers sync.WaitGroup
	for first := range min(parallelReads, len(changes)) {
		readers.Go(func() {
			for i := first; i < len(changes) && ctx.Err() == nil; i += parallelReads {
				var err error
				if pasts[i], err = r.readKey(ctx, changes[i]); err != nil {
					fail(err)
				}
			}
		})
	}
	readers.Wait()
	return pasts, context.Cause(ctx)
}

func (r pastReader) readKey(ctx context.Context, c tree.Change) (keyPast, error) {
	key := r.plan.Have.Prefix + c.Key
	h, err := r.plan.client.History(ctx, key)
	if client.CodeOf(err) == wire.CodeKeyNotFound {
		return keyPast{isComplete: true}, nil
	}
	if err != nil {
		return keyPast{}, err
	}
	past := pastOf(h)
	past.isPassword, past.deletes = r.passwords[c.Key], c.Kind == tree.Delete
	for i, w := range past.writes {
		past.writes[i].isByOther = authorOf(w.Author, w.Person) != r.applier
	}
	last, earlier, _ := past.splitAtLastWrite()
	if last != nil && isMarked(last.RequestID) && last.isByOther {
		earlier, _ = past.beforeOtherAuthor(last)
	}
	for i := range earlier {
		w := &earlier[i]
		if w.isPlanned, err = r.isPlanned(ctx, c, w.ValueMeta); err != nil || w.isPlanned {
			break
		}
	}
	if err == nil {
		past.isBack, err = r.isBack(ctx, c, past)
	}
	return past, err
}

// isBack returns keyPast.isBack.
func (r pastReader) isBack(ctx context.Context, c tree.Change, past keyPast) (bool, error) {
	planned, isAbsent := past.plannedIndex(), c.Kind == tree.Add
	switch {
	case planned < 0:
		return false, nil
	case planned == len(past.writes)-1:
		return past.isComplete && isAbsent, nil
	}
	toPresent := tree.Change{Key: c.Key, Kind: tree.Add, Want: c.Have}
	if isAbsent {
		toPresent.Kind = tree.Delete
	}
	return r.isPlanned(ctx, toPresent, past.writes[planned+1].ValueMeta)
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

// isPlanned reports whether a change gives its key the state of a version. It reads no password, because the
// audit log would record that.
func (r pastReader) isPlanned(ctx context.Context, c tree.Change, v wire.ValueMeta) (bool, error) {
	switch deletes := c.Kind == tree.Delete; {
	case deletes || v.Deleted:
		return deletes == v.Deleted, nil
	case v.Size != len(c.Want.Data) || r.passwords[c.Key]:
		return false, nil
	case c.Kind == tree.Update && bytes.Equal(c.Have.Data, c.Want.Data) && v.ContentType != c.Want.ContentType:
		return false, nil // the file has the value of the hotfix
	}
	earlier, err := r.plan.client.Get(ctx, r.plan.Have.Prefix+c.Key, client.AtVersion(v.Version))
	if err != nil {
		return false, err
	}
	return bytes.Equal(earlier.Value, c.Want.Data), nil
}

// readPrefix reads the history from its newest page on, until it has a mark before all unmarked last writes. Older
// marks would change no verdict.
func (r pastReader) readPrefix(ctx context.Context, page *client.Changes, pasts []keyPast) (_ prefixPast, err error) {
	prefix := prefixPast{restore: page.Restored}
	noteMark := func(revision uint64, requestID string) {
		if isMarked(requestID) {
			prefix.firstMark = min(revision, cmp.Or(prefix.firstMark, revision))
		}
	}
	oldestUnmarked := uint64(math.MaxUint64)
	for _, past := range pasts {
		for _, w := range past.writes {
			noteMark(w.Revision, w.RequestID)
		}
		if last, _, _ := past.splitAtLastWrite(); last != nil && !isMarked(last.RequestID) {
			oldestUnmarked = min(oldestUnmarked, last.Revision)
		}
	}
	for {
		for _, change := range page.Changes {
			noteMark(change.Revision, change.RequestID)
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
