package plans

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file finds the hotfixes of a plan. The rule comes first, and then the search that collects its facts.

// verdict says what a plan does to the last write of a key, if that may be a hotfix. JSON shows its text.
type verdict string

// These refuse a plan.
const (
	revertsHotfix     verdict = "reverts"
	mayRevertPassword verdict = "unknown_password"
	mayRevertHotfix   verdict = "unknown_deployment"
)

// These get a warning, except for the first.
const (
	noHotfix           verdict = ""
	setsNewValue       verdict = "new_value"
	changesPassword    verdict = "password"
	lacksHistory       verdict = "missing_history"
	revertsOtherAuthor verdict = "other_author"
)

func (v verdict) refuses() bool {
	return v == revertsHotfix || v == mayRevertPassword || v == mayRevertHotfix
}

// keyPast has the facts about one key that a plan changes.
type keyPast struct {
	writes       []keyWrite // the newest first
	isComplete   bool       // the key did not exist before the oldest of them
	isAbsent     bool       // now
	deletes      bool       // the plan deletes the key
	setsPassword bool

	// isLeftToApply says that keyWrite.isPlanned and isCurrent are unknown, because the caller may not compare passwords.
	isLeftToApply bool
}

// keyWrite is one version of a key.
type keyWrite struct {
	wire.ValueMeta
	origin    history.Origin
	isPlanned bool // the plan gives the key this state
	isCurrent bool // the key has this state now
	hasFailed bool // the node knows that its rollout was undone or aborted
}

func (w keyWrite) author() history.Author { return history.AuthorOf(w.Author, w.Person) }

func (w keyWrite) isOwn() bool { return w.origin == history.ByApplier }

// isDeployment reports whether the files are known to have had the value of the write.
func (w keyWrite) isDeployment() bool { return w.isOwn() || w.origin == history.ByPipeline }

func (w keyWrite) isForeign() bool { return w.origin == history.ByHand || w.origin == history.ByOther }

func (w keyWrite) isEdit() bool {
	return w.origin == history.ByHand || w.origin == history.ProbablyByApplier
}

// prefixPast has the facts about a prefix. The revision of an event is 0 if none is known.
type prefixPast struct {
	firstChange uint64
	firstFenced uint64 // every plan has a token, so none was applied before this
	firstMark   uint64
}

// judgeHotfix returns the verdict on a key, and the write that it is about. A plan reverts a hotfix if:
//
//  1. The key's last write is no deployment. See lastWrite for those that don't count.
//  2. The plan returns the key to a state that it has had since its last deployment, or to any kept state if it has
//     none. Absence is a state. For a password, every kept value counts, because any of them may have leaked.
//
// If the store has forgotten some of those states, nobody can tell that the plan has a new one.
func judgeHotfix(k keyPast, prefix prefixPast) (verdict, keyWrite) {
	at := k.lastWrite()
	switch {
	case at == len(k.writes) && k.isComplete:
		return noHotfix, keyWrite{}
	case at == len(k.writes):
		return lacksHistory, k.writes[0]
	}
	last := k.writes[at]
	switch last.origin {
	case history.ByApplier, history.ProbablyByApplier:
		return k.judgeRotation()
	case history.ByPipeline:
		return k.judgePipeline(at, prefix)
	}

	earlier, hasDeployment := k.since(at, keyWrite.isDeployment)
	if k.setsPassword {
		earlier = k.writes[at+1:]
	}
	// To delete keys is routine, unless somebody has added them beside the files.
	isAddedLater := prefix.firstFenced != 0 && last.Revision > prefix.firstFenced
	takesBackAdd := k.deletes && !hasDeployment && k.isComplete && isAddedLater
	lacksDeployment := !hasDeployment && !k.isComplete
	switch {
	case takesBackAdd, hasPlanned(earlier):
		return revertsHotfix, last
	case k.setsPassword && !k.isComplete:
		return mayRevertPassword, last
	case k.isLeftToApply:
		return changesPassword, last
	case lacksDeployment && last.origin == history.ByHand:
		return mayRevertHotfix, last
	case lacksDeployment: // the other author may be a second pipeline
		return lacksHistory, last
	case last.origin == history.ByOther, !isAddedLater:
		return noHotfix, keyWrite{}
	}
	return setsNewValue, last
}

// judgeRotation is judgeHotfix for a last write of the applier. A password that somebody else has replaced may have
// leaked, however many deployments have followed.
func (k keyPast) judgeRotation() (verdict, keyWrite) {
	planned := slices.IndexFunc(k.writes, func(w keyWrite) bool { return w.isPlanned })
	if !k.setsPassword || planned < 1 || k.writes[planned].isCurrent || !k.writes[planned-1].isForeign() {
		return noHotfix, keyWrite{}
	}
	return revertsHotfix, k.writes[planned-1]
}

// judgePipeline is judgeHotfix for a last write of the usual pipeline. Whoever takes that back may be correcting it,
// or may have an old checkout.
func (k keyPast) judgePipeline(at int, prefix prefixPast) (verdict, keyWrite) {
	last := k.writes[at]
	if k.setsPassword && hasPlanned(k.writes[at+1:]) { // it may have leaked
		return revertsHotfix, last
	}
	earlier, hasOwn := k.since(at, keyWrite.isOwn)
	takesBackAdd := k.deletes && !hasOwn && k.isComplete && last.Revision > prefix.firstChange
	if takesBackAdd || hasPlanned(earlier) {
		return revertsOtherAuthor, last
	}
	return noHotfix, keyWrite{}
}

func hasPlanned(writes []keyWrite) bool {
	return slices.ContainsFunc(writes, func(w keyWrite) bool { return w.isPlanned })
}

// lastWrite returns the position of the newest write that counts, or len(k.writes). These don't:
//
//   - an undo, and the write that it has undone
//   - edits by hand that their author has taken back
func (k keyPast) lastWrite() int {
	at := 0
	for at < len(k.writes) {
		next := k.skipRetracted(at)
		if k.writes[at].origin == history.ByUndo {
			next = min(at+2, len(k.writes))
		}
		if next == at {
			break
		}
		at = next
	}
	return at
}

// skipRetracted looks at the edits that one author has made in a row, up to the write at a position. If they have
// led back to an earlier state, it returns the position of the write that had it. Otherwise it returns at.
func (k keyPast) skipRetracted(at int) int {
	found, editor := at, k.writes[at].author()
	for i := at; k.writes[i].isEdit() && k.writes[i].author() == editor; i++ {
		if i+1 == len(k.writes) {
			if k.isComplete && k.isAbsent {
				return i + 1
			}
			break
		}
		if i > at && k.writes[i+1].isCurrent {
			found = i + 1
		}
	}
	return found
}

// since returns the writes before a position, down to the first for which isEnd is true, unless that has failed its
// rollout. It includes the undone writes, because the files may still have their values.
func (k keyPast) since(at int, isEnd func(keyWrite) bool) (earlier []keyWrite, hasEnd bool) {
	for i := at + 1; i < len(k.writes); i++ {
		if w := k.writes[i]; w.origin == history.ByUndo {
			i++
		} else if isEnd(w) && !w.hasFailed { // an abort leaves no undo in a key that a hotfix has replaced
			return k.writes[at+1 : i+1], true
		}
	}
	return k.writes[at+1:], false
}

// hotfixSearch collects the facts for judgeHotfix. Except for passwords, it needs only the right to read.
type hotfixSearch struct {
	*Plan
	passwords concealed
	prefix    prefixPast
	bulk      map[uint64]bool // the tokens of the changes that look like a plan's

	applier     history.Author
	pipeline    history.Author // the zero value in doubt
	deployments map[history.Author]int
	isReviewer  bool // the caller may not write, so applier is the pipeline
	isOnCall    bool // the caller is a person, or may abort the rollouts of others
}

// findHotfixes judges the keys that the plan changes.
func (p *Plan) findHotfixes(ctx context.Context) (*hotfixReport, error) {
	passwords, err := p.readPasswords(ctx)
	if err != nil {
		return nil, err
	}
	s := &hotfixSearch{Plan: p, passwords: passwords, bulk: map[uint64]bool{}}
	newest, err := s.readPage(ctx)
	if err != nil {
		return nil, err
	}
	s.findAuthors(ctx, newest.Changes)
	changes := s.findDoubtful(newest)
	pasts := make([]keyPast, len(changes))
	if err := inParallel(ctx, len(changes), func(ctx context.Context, i int) error { return s.readKey(ctx, changes[i], &pasts[i]) }); err != nil {
		return nil, err
	}
	if err := s.readOlderPages(ctx, newest, pasts); err != nil {
		return nil, err
	}
	if err := inParallel(ctx, len(changes), func(ctx context.Context, i int) error { return s.examine(ctx, changes[i], &pasts[i]) }); err != nil {
		return nil, err
	}

	report := &hotfixReport{revision: p.Have.Revision}
	for i, c := range changes {
		verdict, write := judgeHotfix(pasts[i], s.prefix)
		replacesValue := verdict != noHotfix && !keepsValue(c)
		if verdict == revertsHotfix || replacesValue {
			report.found = append(report.found, s.newHotfix(c, verdict, write, pasts[i]))
			report.corrected = append(report.corrected, p.Have.Prefix+c.Key)
		}
	}
	for _, change := range newest.Changes {
		for _, k := range change.Keys {
			if change.Rollback {
				report.corrected = append(report.corrected, k.Key)
			}
		}
	}
	return report, nil
}

// keepsValue reports whether a change is only about the content type or the kind of a key.
func keepsValue(c tree.Change) bool {
	return c.Kind == tree.Update && bytes.Equal(c.Have.Data, c.Want.Data)
}

func changesOnlyKind(c tree.Change) bool { return c.Kind == tree.Update && c.Have.Equal(c.Want) }

// readPasswords returns the changes whose values the plan hides, in whole or in part.
func (p *Plan) readPasswords(ctx context.Context) (concealed, error) {
	m, err := p.readMask(ctx)
	if err != nil {
		return nil, err
	}
	return m.conceal(p.Changes, p.prefixes()...), nil
}

// readPage reads a page of the prefix's history, and adds it to the facts. It must get the newest page first.
func (s *hotfixSearch) readPage(ctx context.Context, options ...client.ReadOption) (*client.Changes, error) {
	page, err := s.client.Changes(ctx, s.Have.Prefix, append(options, client.Limit(wire.MaxPage))...)
	if err != nil {
		return nil, err
	}
	for _, change := range page.Changes {
		s.prefix.firstChange = change.Revision
		if change.Token != 0 {
			s.prefix.firstFenced = change.Revision
		}
		if history.HasMark(change.RequestID, history.PlanMark) {
			s.prefix.firstMark = change.Revision
		}
		hasSeveral := len(change.Keys) > 1 || change.Parts > 0
		if hasSeveral && slices.ContainsFunc(change.Keys, func(k wire.ChangedKey) bool { return k.Action != wire.ActionDelete }) {
			s.bulk[change.Token] = true
		}
	}
	return page, nil
}

// readOlderPages continues until it has a mark before the last writes in doubt. Older marks would change no verdict.
func (s *hotfixSearch) readOlderPages(ctx context.Context, page *client.Changes, pasts []keyPast) (err error) {
	for _, past := range pasts {
		if len(past.writes) == 0 || s.originOf(&past.writes[0].ValueMeta, history.Circumstances{}) == history.ByApplier {
			continue
		}
		for page.Next != 0 && !s.prefix.hasMarkBefore(past.writes[0].Revision) {
			if page, err = s.readPage(ctx, client.BeforeRevision(page.Next)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p prefixPast) hasMarkBefore(revision uint64) bool {
	return p.firstMark != 0 && p.firstMark < revision
}

// originOf adds what is known of the prefix to the circumstances of a write.
func (s *hotfixSearch) originOf(w *wire.ValueMeta, c history.Circumstances) history.Origin {
	c.Applier, c.IsBulk, c.FollowsMark = s.applier, s.bulk[w.Token], s.prefix.hasMarkBefore(w.Revision)
	return history.OriginOf(w, c)
}

// writeOf returns what all writes of a change have in common.
func writeOf(c *wire.TreeChange) *wire.ValueMeta {
	return &wire.ValueMeta{
		Revision: c.Revision, Token: c.Token, Holder: c.Holder, RequestID: c.RequestID, Now: c.Now,
		Author: c.Author, Person: c.Person, Reason: c.Reason,
	}
}

// minPipelineChanges tells a pipeline from on-call, whose few tries can be most of the changes of a young prefix.
const minPipelineChanges = 5

// findAuthors learns who deploys the prefix. The caller is the applier, unless it may only review, or the node doesn't
// name it.
func (s *hotfixSearch) findAuthors(ctx context.Context, newest []wire.TreeChange) {
	deployed := slices.DeleteFunc(slices.Clone(newest), func(c wire.TreeChange) bool {
		return s.originOf(writeOf(&c), history.Circumstances{}) != history.ByOther // there is no applier yet
	})
	s.deployments = map[history.Author]int{}
	for _, change := range deployed {
		s.deployments[history.AuthorOf(change.Author, change.Person)]++
	}
	usual, _ := usualAuthor(deployed)
	if pipeline := (history.Author{Principal: usual}); s.deployments[pipeline] >= min(len(deployed), minPipelineChanges) {
		s.pipeline = pipeline
	}
	caller, err := s.client.Whoami(ctx)
	if err != nil || !has(caller, fsm.RightWrite, s.Have.Prefix) {
		s.applier, s.isReviewer = s.pipeline, true
		return
	}
	s.applier = history.AuthorOf(caller.Name, caller.Person)
	isOperator := caller.Person.ID != "" || has(caller, fsm.RightAdmin, s.Have.Prefix)
	s.isOnCall = caller.AccessControl && isOperator
}

func has(caller *wire.Caller, right fsm.Right, prefix string) bool {
	allows := func(g wire.Grant) bool {
		covers := g.Prefix == "" || fsm.Covers(g.Prefix, prefix)
		return covers && slices.Contains(g.Rights, right.String())
	}
	return !caller.AccessControl || slices.ContainsFunc(caller.Grants, allows)
}

// isPipeline reports whether the applier may take back what an author has deployed. On-call must be able to correct
// the pipeline, but the pipeline must not revert what on-call has applied from a checkout.
func (s *hotfixSearch) isPipeline(author history.Author, k *keyPast) bool {
	switch {
	case s.isReviewer: // apply knows better, and checks again
		return true
	case s.isOnCall && s.deployments[author] > s.deployments[s.applier]:
		return true
	case k.setsPassword && !k.isComplete: // an erase also removes the changes that would show who the pipeline is
		return false
	}
	return author == s.pipeline && s.deployments[author] >= minPipelineChanges
}

// findDoubtful returns the changes of the plan whose keys need a look at their own history. Usually the newest page
// shows that the applier has last deployed them all, so that even a large import needs no further request.
func (s *hotfixSearch) findDoubtful(newest *client.Changes) []tree.Change {
	var own []wire.TreeChange
	deletedAt, listsAllDeletes := map[string]uint64{}, newest.Next == 0
	for _, change := range slices.Backward(newest.Changes) {
		if s.originOf(writeOf(&change), history.Circumstances{}) == history.ByApplier {
			own = append(own, change)
		} else if change.MoreKeys[wire.ActionDelete] > 0 {
			listsAllDeletes = false
		}
		for _, k := range change.Keys {
			if k.Action == wire.ActionDelete {
				deletedAt[k.Key] = change.Revision
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(s.Changes), func(c tree.Change) bool {
		written := s.Have.Revisions[c.Key]
		if c.Kind == tree.Add {
			written = deletedAt[s.Have.Prefix+c.Key]
		}
		switch {
		case changesOnlyKind(c):
			return true
		case written == 0:
			return listsAllDeletes
		case s.setsPassword(c): // an earlier rotation by hand counts too, see judgeRotation
			return false
		}
		i, _ := slices.BinarySearchFunc(own, written, func(c wire.TreeChange, revision uint64) int { return cmp.Compare(c.Revision, revision) })
		return i < len(own) && cmp.Or(own[i].FirstRevision, own[i].Revision) <= written
	})
}

func (s *hotfixSearch) setsPassword(c tree.Change) bool {
	return c.Kind != tree.Delete && s.passwords.hasPassword(c.Key)
}

// readKey fills past with the writes of a key as its tree sees them. A value that expires is no part of the tree, so
// it counts only if it has replaced an ordinary one, and then as a delete.
func (s *hotfixSearch) readKey(ctx context.Context, c tree.Change, past *keyPast) error {
	*past = keyPast{isComplete: true, isAbsent: c.Kind == tree.Add, deletes: c.Kind == tree.Delete, setsPassword: s.setsPassword(c)}
	h, err := s.client.History(ctx, s.Have.Prefix+c.Key)
	if client.CodeOf(err) == wire.CodeKeyNotFound {
		return nil
	}
	if err != nil {
		return err
	}
	versions := append([]wire.ValueMeta{h.ValueMeta}, h.History...)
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
	return nil
}

// examine adds to a past where its writes come from, and which of them have the planned or the current state.
func (s *hotfixSearch) examine(ctx context.Context, c tree.Change, past *keyPast) error {
	isFirstValue := past.isComplete && len(past.writes) == 1 && past.writes[0].Revision == s.prefix.firstChange
	if len(past.writes) == 0 || isFirstValue { // it is no hotfix, whoever has written it
		past.writes = nil
		return nil
	}
	var keyToken uint64 // only before the first mark does it take the key's lock to tell a put from an apply
	if past.writes[0].Token != 0 && !s.prefix.hasMarkBefore(past.writes[len(past.writes)-1].Revision+1) {
		lock, err := s.client.LockDetail(ctx, s.Have.Prefix+c.Key)
		if err == nil {
			keyToken = lock.Issued
		} else if client.CodeOf(err) != wire.CodeLockNotFound {
			return err
		}
	}
	for i, w := range past.writes {
		past.writes[i].origin = s.originOf(&w.ValueMeta, history.Circumstances{IsPipeline: s.isPipeline(w.author(), past), HasKeyLock: w.Token == keyToken})
	}
	if !slices.ContainsFunc(past.writes, func(w keyWrite) bool { return !w.isOwn() && w.origin != history.ByUndo }) {
		return nil
	}
	return s.compare(ctx, c, past)
}

// compare sets isPlanned and isCurrent of the earlier writes that matter. A retention can keep many more.
func (s *hotfixSearch) compare(ctx context.Context, c tree.Change, past *keyPast) (err error) {
	current, planned := &c.Have, &c.Want
	switch c.Kind {
	case tree.Add:
		current = nil
	case tree.Delete:
		planned = nil
	}
	count := len(past.writes)
	if !past.setsPassword {
		recent, _ := past.since(-1, keyWrite.isOwn)
		count = min(count, len(recent)+1) // isRolledBack needs the state before the deployment
	}
	values := &earlierValues{client: s.client, key: s.Have.Prefix + c.Key, isPassword: s.passwords.hasPassword(c.Key), mayWrite: !s.isReviewer}
	for i := 1; i < count; i++ {
		w := &past.writes[i]
		if w.isPlanned, err = values.has(ctx, w.ValueMeta, planned); err != nil {
			return err
		}
		if w.isCurrent, err = values.has(ctx, w.ValueMeta, current); err != nil {
			return err
		}
		if keepsValue(c) { // the file has the value of the hotfix, so only the content type can go back
			w.isPlanned = w.isPlanned && w.ContentType == c.Want.ContentType
			w.isCurrent = w.isCurrent && w.ContentType == c.Have.ContentType
		}
	}
	past.isLeftToApply = values.isLeftToApply
	return nil
}

// inParallel calls read for each number below n, and stops at the first error.
func inParallel(ctx context.Context, n int, read func(context.Context, int) error) error {
	const parallelReads = 8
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
