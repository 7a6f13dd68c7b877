package plans

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/history"
)

// Saved is a plan from a file. It applies only while the tree under its prefix is unchanged, except by the
// plan itself. The log decides that for each transaction. The checks here explain a refusal, and avoid
// taking the lock for one.
//
// The request IDs of its transactions begin with its checksum. So the tree's history tells how much
// of the plan was applied, long after the store has forgotten the requests.
type Saved struct {
	name string
	file planFile
}

// MakingFlags are the flags that say how a plan is made. A saved plan has no use for them.
var MakingFlags = append([]string{"in-parts", "prune", "record-kinds", "from-prefix", "override", "expand-overrides", "exclude"}, treefile.ParsingFlags...)

const makeNewPlan = "Nothing was applied. Make a new plan with fencekv diff --out PLAN."

// Prefix returns the prefix whose keys the plan changes.
func (s *Saved) Prefix() string { return s.file.Prefix }

// Strategy returns how the plan is to be rolled out, or nil if it was not made from a target.
func (s *Saved) Strategy() Strategy { return s.file.Strategy }

// Show prints the plan as it was saved. It needs no cluster.
func (s *Saved) Show(ctx context.Context, a *cli.App, f *Flags) error {
	p := &Plan{Have: &trees.Tree{Prefix: s.file.Prefix, Revision: s.file.Revision, Kinds: s.kinds().have}, Want: s.want(), mask: s.mask(), saved: s}
	for _, c := range s.file.Changes {
		p.Changes = append(p.Changes, tree.Change{Key: c.Key, Kind: c.Kind, Have: c.Have.value(), Want: c.Want.value()})
	}
	return p.Show(ctx, a, f)
}

// Review is like Plan, and also asks the store whether it would accept the changes.
func (s *Saved) Review(ctx context.Context, c *cli.Caller, f *Flags) (*Plan, error) {
	p, err := s.plan(ctx, c.Client)
	if err != nil {
		return nil, err
	}
	f.InParts = s.file.InParts
	p.Refused = checkPlan(ctx, c, s.name, p, f)
	return p, nil
}

// plan returns the changes that are not applied yet, or an *OutdatedError.
func (s *Saved) plan(ctx context.Context, c *client.Client) (*Plan, error) {
	have, err := trees.Read(ctx, c, s.file.Prefix)
	if err != nil {
		return nil, err
	}
	done, err := s.readProgress(ctx, c, have)
	if err != nil {
		return nil, err
	}
	if done.hasBegun() && done.revision > have.Revision { // a part has arrived in between
		return s.plan(ctx, c)
	}
	if done.hasAborted && done.changes == 0 {
		return s.planAfterAbort(ctx, c, have)
	}
	p := &Plan{Have: have, Want: s.want(), client: c, saved: s, done: done}
	for _, saved := range s.file.Changes {
		if done.changes > 0 && s.isApplied(have, saved) {
			continue
		}
		p.Changes = append(p.Changes, tree.Change{Key: saved.Key, Kind: saved.Kind, Have: have.Values[saved.Key], Want: saved.Want.value()})
	}
	if err := p.checkTargets(); err != nil {
		return nil, err
	}
	return p, nil
}

// progress says how much of a saved plan was applied.
type progress struct {
	changes    int    // how many
	revision   uint64 // of the last of them, or else of the plan
	hasAborted bool   // it has taken over a stuck rollout, see Plan.AbortID
}

func (p progress) hasBegun() bool { return p.changes > 0 || p.hasAborted }

// readProgress returns an *OutdatedError unless the tree has only changes of this plan.
func (s *Saved) readProgress(ctx context.Context, c *client.Client, have *trees.Tree) (done progress, err error) {
	prefix := s.file.Prefix
	if have.Store != s.file.Store {
		return done, &trees.OutdatedError{Prefix: prefix, Wrong: "the plan was made for another cluster", Advice: "Nothing was applied. Check --addr or --context, or make a new plan."}
	}
	later, err := readLaterChanges(ctx, c, prefix, s.file.Revision, s.hasSent)
	if err != nil {
		return done, err
	}
	done.revision = s.file.Revision
	for _, change := range later.own {
		switch {
		case strings.HasPrefix(change.RequestID, s.abortID()):
			done.hasAborted = true
		case !done.hasAborted: // otherwise that later abort has undone it
			done.changes = min(done.changes+trees.CountKeys(change), len(s.file.Changes))
		}
		done.revision = max(done.revision, change.Revision)
	}
	if done.hasAborted && done.changes > 0 { // one transaction has made all that the abort had left to do
		done.changes = len(s.file.Changes)
	}
	others := later.others
	// A part of the plan is only applied to an unchanged tree, so it needs no history before it.
	continuesPart := others == nil && done.changes > 0
	if later.areAllOwn() || continuesPart {
		if !later.isComplete {
			done.changes = s.countApplied(have)
		}
		if unchanged, err := isUnchanged(ctx, c, prefix, done.revision); unchanged || err != nil {
			return done, err
		}
		since, err := trees.ReadChanges(ctx, c, prefix, 0, client.AfterRevision(done.revision))
		if err != nil {
			return done, err
		}
		others = since.Changes // they have just arrived
	}
	outdated := trees.Outdated(prefix, others, makeNewPlan)
	if done.changes > 0 {
		outdated.Wrong = fmt.Sprintf("%s was applied at revision %d, but %s has changed since", s.appliedPart(done), done.revision, prefix)
		outdated.Advice = "Nothing was applied now. Make a new plan with fencekv diff --out PLAN."
	}
	return done, outdated
}

// countApplied returns how many changes the parts of the plan have made, although the store may have
// forgotten the keys that they deleted.
func (s *Saved) countApplied(have *trees.Tree) (n int) {
	for _, c := range s.file.Changes {
		if s.isApplied(have, c) {
			n++
		}
	}
	return n
}

// isApplied reports whether a tree has c, if nothing but the plan has changed it. The parts need not follow
// the order of the file.
func (s *Saved) isApplied(have *trees.Tree, c savedChange) bool {
	if _, exists := have.Values[c.Key]; !exists {
		return c.Kind == tree.Delete
	}
	return have.Revisions[c.Key] > s.file.Revision
}

func (s *Saved) appliedPart(done progress) string {
	return term.Mark(done.changes < len(s.file.Changes), "a part of ") + "this plan"
}

func (s *Saved) id() string { return "plan-" + s.file.Sum[:24] + "-" }

// hasSent reports whether a run of this plan has made a request.
func (s *Saved) hasSent(requestID string) bool {
	return strings.HasPrefix(requestID, s.id()) || strings.HasPrefix(requestID, s.abortID())
}

// options returns what makes a transaction the next part of the plan. Each lock gets its own request ID,
// because a refusal or a seal uses one up.
func (s *Saved) options(done progress, token uint64) []client.WriteOption {
	return []client.WriteOption{client.IfConfigUnchanged(s.file.Prefix, done.revision), client.RequestID(s.requestID(done.changes, token))}
}

func (s *Saved) requestID(applied int, token uint64) string {
	return fmt.Sprintf("%s%d-%d%s", s.id(), applied, token, history.PlanMark)
}

func (s *Saved) mask() mask {
	m := mask{}
	for _, note := range s.file.Notes {
		if key, isShown := strings.CutPrefix(note, shownNote); isShown {
			m[key] = false
		}
	}
	for _, c := range s.file.Changes {
		if c.WriteOnly {
			m[c.Key] = true
		}
	}
	return m
}

func (s *Saved) want() treefile.Tree { return treefile.Tree{Kinds: s.kinds().want, Notes: s.notes()} }

func (s *Saved) kinds() kindPair {
	k := kindPair{tree.Kinds{}, tree.Kinds{}}
	for _, c := range s.file.Changes {
		_, k.have[c.Key] = c.Have.origin()
		_, k.want[c.Key] = c.Want.origin()
	}
	return k
}

func (s *Saved) notes() []string {
	notes := slices.DeleteFunc(slices.Clone(s.file.Notes), func(note string) bool {
		return strings.HasPrefix(note, saltNote) || strings.HasPrefix(note, shownNote)
	})
	for i, note := range notes {
		notes[i] = term.Printable(note)
	}
	return notes
}

// isUnchanged asks the store whether the configuration of a tree is still that of a revision.
func isUnchanged(ctx context.Context, c *client.Client, prefix string, revision uint64) (bool, error) {
	refusals, err := c.CheckTxn(ctx, prefix, nil, client.IfConfigUnchanged(prefix, revision))
	if err == nil && len(refusals) > 0 && !isConflict(refusals[0].Code) {
		err = &refusals[0]
	}
	return err == nil && len(refusals) == 0, cli.AsRefusal(err)
}
