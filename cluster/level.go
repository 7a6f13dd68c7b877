package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// CheckLevel refuses an operation above the cluster's level, because a member with an older build
// would have to stop at the entry. finalize checks a Raise.
func CheckLevel(op fsm.Op, level uint64) error {
	if needed := fsm.LevelOf(op); needed > level && op.Kind() != fsm.KindRaise {
		return &Error{Reason: Conflict, Err: needsLevel("this request", needed, level)}
	}
	return nil
}

func needsLevel(what string, needed, level uint64) error {
	return fmt.Errorf("%s needs cluster level %d, and the cluster is at level %d: upgrade every node, then run fencekv upgrade finalize",
		what, needed, level)
}

// checkJoinerLevel refuses a node whose build could not apply the log.
func checkJoinerLevel(j Joiner, level uint64) error {
	if j.KnownLevel == 0 || j.KnownLevel >= level {
		return nil
	}
	return &Error{Reason: Conflict, Err: fmt.Errorf(
		"the cluster is at level %d, and the request to add %s comes from a build that knows only level %d: upgrade it first",
		level, j.Name, j.KnownLevel)}
}

// finalize does what Node.FinalizeUpgrade promises.
func (c *memberChanges) finalize(ctx context.Context, by fsm.Who) (before uint64, err error) {
	if !c.members.Leads() {
		return 0, noLeader(c.members)
	}
	if err := c.beginChange(ctx); err != nil { // no node may join meanwhile
		return 0, err
	}
	defer c.endChange()
	before, level := c.store.Head.Load().Level, fsm.KnownLevel()
	if before >= level {
		return before, nil
	}
	if err := checkNoTreeSchemas(c.store.State()); err != nil {
		return before, err
	}
	if err := c.checkMembersKnow(ctx, level); err != nil {
		return before, err
	}
	d, err := c.proposer.commit(ctx, maxPatience, commandBy(by, &fsm.Raise{Level: level}))
	if err == nil {
		err = notAllowed(&d)
	}
	if err == nil && d.Outcome != fsm.OutcomeApplied {
		err = &Error{Reason: Conflict, Err: fmt.Errorf("%v went back to an older build meanwhile", d.Names)}
	}
	return before, err
}

// checkMembersKnow refuses unless every member knows level. It checks what the store will check, and
// asks each member as well: one that is down may have been stepped back since it announced its build.
func (c *memberChanges) checkMembersKnow(ctx context.Context, level uint64) error {
	ctx, cancel := context.WithTimeout(ctx, roster.PresenceLimit)
	defer cancel()
	servers := c.members.Servers()
	for _, err := range roster.AskAll(servers, func(s raftfix.Server) error { return c.checkKnows(ctx, s, level) }) {
		if err != nil {
			return &Error{Reason: Conflict, Err: err}
		}
	}
	for m := range c.store.State().Members() {
		switch {
		case m.Format >= level:
		case slices.ContainsFunc(servers, func(s raftfix.Server) bool { return string(s.ID) == m.ServerID }):
			return &Error{Reason: NotReady, RetryAfter: time.Second, Err: errors.New("a member has not announced its new build yet")}
		default:
			return &Error{Reason: Conflict, Err: fmt.Errorf("%s is on record, but is no member: run %s", m.Name, shell.Command("fencekv members remove %s", m.Name))}
		}
	}
	return nil
}

func (c *memberChanges) checkKnows(ctx context.Context, s raftfix.Server, level uint64) error {
	if s.ID == c.members.Self {
		return nil
	}
	var m *fsm.Member
	record, err := c.peers.Call(ctx, s, roster.MethodRecord, nil)
	if err == nil {
		m, err = roster.DecodeMember(s.ID, record)
	}
	switch {
	case err != nil:
		return fmt.Errorf("%s does not respond, so its build is unknown: start it, or remove it from the cluster", NameOf(s.ID))
	case m.Format < level:
		return fmt.Errorf("%s runs a build that knows only level %d: upgrade every node first", m.Name, m.Format)
	}
	return nil
}
