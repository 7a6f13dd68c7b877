package planted

// bug is a mistake that somebody could make.
type bug struct {
	what string // what users would suffer from
	file string
	old  string // text that occurs once in the file
	new  string
}

var bugs = []bug{
	{
		what: "the newest token that was replaced can still write",
		file: "fsm/lock_token.go", old: "token < r.enforced:", new: "token+1 < r.enforced:",
	},
	{
		what: "tokens of a prefix are not enforced on the keys under it",
		file: "fsm/lock_token.go", old: "if f.MaxToken > 0 && f.MaxToken >= r.enforced {",
		new: "if f.Resource == r.resource && f.MaxToken > 0 && f.MaxToken >= r.enforced {",
	},
	{
		what: "delegates can use the token of a principal that was disabled",
		file: "fsm/lock_token.go", old: "case !b.s.keepsTokens(issued.Principal):", new: "case false:",
	},
	{
		what: "a person has the grants of roles that are not theirs",
		file: "fsm/access_roles.go", old: " && r.roles[one.role/64]&(1<<(one.role%64)) != 0", new: " && true",
	},
	{
		what: "a fence is forgotten before that of its prefix",
		file: "fsm/lock_grant.go", old: "next.KeptUntilMs = max(next.KeptUntilMs, f.KeptUntilMs)", new: "_ = f",
	},
	{
		what: "a worker believes that nobody else had the lock, although the prefix was locked",
		file: "fsm/lock_acquire.go", old: "newest = max(newest, over.Issued)", new: "_ = over",
	},
	{
		what: "the fence of a prefix is forgotten before those under it",
		file: "fsm/draft.go", old: "hasPrefix(s.fences, f.Resource, f.Resource)", new: "false",
	},
	{
		what: "a late copy of an old renewal shortens the lease",
		file: "fsm/lock_renew.go", old: "max(l.deadlineMs, b.s.clockMs+l.ttlMs)", new: "b.s.clockMs + l.ttlMs",
	},
	{
		what: "a renewal runs with the rights of another one in the same log entry",
		file: "fsm/lock_renewals.go", old: "op.Each[i].Request,", new: "op.Each[0].Request,",
	},
	{
		what: "a worker can still write after it has released its lock",
		file: "fsm/lock_lease.go", old: "next.Tokens[i].Released = released", new: "next.Tokens[i].Released = false",
	},
	{
		what: "a request takes effect twice if its record was the last to be forgotten",
		file: "fsm/request_brief.go", old: "return r.Base < s.horizon", new: "return r.Base+1 < s.horizon",
	},
	{
		what: "a brief request takes effect twice if it is sent again without its base",
		file: "fsm/request_brief.go", old: "return s.gapAfter(author, scope, r.ID, 0) != 0", new: "return false",
	},
	{
		what: "a brief request takes effect twice if another principal sends it again",
		file: "fsm/request_brief.go", old: "r, s.level >= Level5)", new: "r, false)",
	},
	{
		what: "a write with a short record takes effect twice after a restore",
		file: "fsm/request_restore.go", old: "s.hashKey = image.hashKey", new: "s.hashKey = shortrecord.Key{1}",
	},
	{
		what: "a request takes effect twice within its window if a flood has pushed out its record",
		file: "fsm/request_hashes.go", old: "if left.AtMs <= s.clockMs {", new: "if left.AtMs <= s.clockMs+BriefRecordMs {",
	},
	{
		what: "a request from before the raise takes effect twice within its window",
		file: "fsm/cluster_level.go", old: "b.s.windows = longestWindows(&b.s.settings)", new: "b.s.windows = Windows{}",
	},
	{
		what: "an acquire that was sealed gets its lock later",
		file: "fsm/request_seal.go", old: "\tif w != nil {\n\t\tb.withdrawWaiter(w)\n\t}\n", new: "",
	},
	{
		what: "the horizon is one too low after a record was forgotten",
		file: "fsm/request_recordtable.go", old: "l.pop().Horizon)", new: "l.pop().Horizon-1)",
	},
	{
		what: "a late command of an old leader moves the clock, and leases end early",
		file: "fsm/apply.go", old: "if c.Stamp.Term == at.Term {", new: "if c.Stamp.Term != 0 {",
	},
	{
		what: "a write that was refused for its condition takes effect when it is sent again",
		file: "fsm/key_write.go", old: "return b.recordRefusal(refusal)", new: "return *refusal",
	},
	{
		what: "the new holder finishes a request of the old one, who can still write after that",
		file: "fsm/key_write.go", old: "if !numbersLeft || !b.raisesMaxToken(owner) {", new: "if numbersLeft || !b.raisesMaxToken(owner) {",
	},
	{
		what: "a revoked worker whose lease had lapsed can still write",
		file: "fsm/lock_revoke.go", old: "if above := f.Issued + 1; above > f.MaxToken {", new: "if above := f.Issued; above > f.MaxToken {",
	},
	{
		what: "a transaction takes effect although one of its locks was lost",
		file: "fsm/key_txn.go", old: "if useful[t] {", new: "if len(op.Tokens) > 1 || useful[t] {",
	},
	{
		what: "a waiter that asks again loses its place in the queue",
		file: "fsm/lock_queue.go", old: "next.setCaller(b)", new: "next.setCaller(b)\n\tnext.Order = b.nextRevision()",
	},
	{
		what: "a revoked credential is valid again after a restore",
		file: "fsm/cluster_restore.go", old: "b.s.accessTable = s.accessTable.copy()", new: "b.s.accessTable = image.accessTable.copy()",
	},
	{
		what: "keys that were locked take writes without a token after a restore",
		file: "fsm/cluster_restore.go", old: "KeptUntilMs: s.clockMs + TokenLifeMs", new: "KeptUntilMs: f.KeptUntilMs",
	},
	{
		what: "a join secret adds more than one node",
		file: "fsm/cluster_members.go", old: "\tb.s.credentials.Delete(c.ID)\n\tb.s.accessRevision", new: "\tb.s.accessRevision",
	},

	{
		what: "heartbeats bypass Raft's main loop, and a term has two leaders (hashicorp/raft#695)",
		file: "cluster/internal/raftfix/transport.go", old: "SetHeartbeatHandler(_ func(raft.RPC)) {",
		new: "SetHeartbeatHandler(handle func(raft.RPC)) {\n\tt.heartbeat = handle",
	},
	{
		what: "transfers of leadership to a silent member block all writes (hashicorp/raft#696)",
		file: "cluster/internal/raftfix/transfers.go", old: "\tif len(voters) == 0 {",
		new: "\tif len(voters) > 0 {\n\t\treturn true, lifetime.WaitFor(ctx, t.node.raft.Load().LeadershipTransferToServer(voters[0].ID, voters[0].Address).Error)\n\t} else {",
	},
	{
		what: "entries count as stored when they are only under way to a follower",
		file: "cluster/internal/raftfix/pipeline.go", old: "0, count), joined.last", new: "0, count), p.sent.Index",
	},
	{
		what: "a leader that was replaced still answers reads",
		file: "cluster/read.go", old: "if !confirmed {", new: "if !confirmed && lead == nil {",
	},
	{
		what: "a new leader answers before it has applied everything",
		file: "cluster/leader.go", old: "err = r.Barrier(0).Error(); err == nil &&", new: "err = nil; err == nil &&",
	},
	{
		what: "the clock of the cluster is a quarter too fast, and leases end early",
		file: "cluster/internal/roster/membership.go", old: "l.ClockMs + (l.Elapsed() - l.Since).Milliseconds()", new: "l.ClockMs + (l.Elapsed()-l.Since).Milliseconds()*5/4",
	},
	{
		what: "a write counts as not applied if the leader lost its leadership meanwhile",
		file: "cluster/propose.go", old: "Reason: Lost, Unknown: true, Err: err}", new: "Reason: Lost, Err: err}",
	},
	{
		what: "a follower says that a write was not applied if its connection to the leader broke",
		file: "cluster/forward.go", old: "\tcase err != nil:\n\t\treturn nil, &Error{Reason: Lost, Unknown: true, Err: err}",
		new: "\tcase err != nil:\n\t\treturn nil, &Error{Reason: NoLeader, Err: err}",
	},
	{
		what: "a snapshot that arrives late replaces a newer state",
		file: "cluster/internal/machine/store.go", old: "if next.Index() < s.Head.Load().Index {", new: "if next == nil {",
	},
	{
		what: "no progress: a candidate that names a dead leader never votes again",
		file: "cluster/internal/raftfix/timers.go", old: `state != raft.Follower && leader != ""`, new: `state == raft.Leader && leader != ""`,
	},
	{
		what: "no progress: a former leader with many uncommitted entries never catches up",
		file: "cluster/internal/raftfix/backtrack.go", old: "maxStep = 1 << 16", new: "maxStep = 1",
	},
	{
		what: "no progress: nobody is elected on slow disks",
		file: "cluster/internal/raftfix/timers.go", old: "voteMargin = 3", new: "voteMargin = 0",
	},
	{
		what: "no progress: a leader blames the others for the time in which it did not run",
		file: "cluster/internal/raftfix/timers.go", old: "time.Duration(t.patience.Load())), never", new: "time.Duration(t.patience.Load())), timeout",
	},
	{
		what: "no progress: a follower blames the leader for the time in which it did not run",
		file: "cluster/internal/raftfix/timers.go", old: "c.HeartbeatTimeout = never", new: "c.HeartbeatTimeout = timeout",
	},
	{
		what: "no progress: a member on a thin line gets the same call again and again",
		file: "cluster/transport/pulses.go", old: "(*dialedStream) SetDeadline(time.Time) error { return nil }",
		new: "(s *dialedStream) SetDeadline(t time.Time) error { return s.Conn.SetDeadline(t) }",
	},
	{
		what: "no progress: a leader stays although nobody can dial it",
		file: "cluster/leader.go", old: "l.life.Run(func() { l.reach.Run(lead) })", new: "",
	},
	{
		what: "a lock is taken from its holder because an earlier connection of it broke",
		file: "fsm/lock_absence.go", old: ` && f.Lock.RenewID == "":`, new: ":",
	},
	{
		what: "a waiter that came back and was told of its lock loses it",
		file: "fsm/lock_acquire.go", old: "b.s.removeAbsence(Wait{resource, b.id})", new: "",
	},
	{
		what: "a member that is removed just before it gets its vote comes back",
		file: "cluster/memberchanges.go", old: "if !c.members.Has(s.ID) {", new: `if s.ID == "" {`,
	},
	{
		what: "a cluster that starts from old files issues tokens again",
		file: "cluster/internal/duties/continuity.go", old: "e.Bool(c.Witness())", new: "e.Bool(true)",
	},
	{
		what: "old files: a replica serves lost writes after the leader's log has grown past them",
		file: "cluster/internal/raftfix/forks.go", old: "q.Leader = m.encode()", new: "_ = m",
	},
	{
		what: "old files: a replica serves lost writes that are in its snapshot",
		file: "cluster/read.go", old: "if index < own.Index {", new: "if own == nil {",
	},
	{
		what: "an old copy of a node replaces the original while all nodes move",
		file: "cluster/internal/discovery/finder.go", old: "return moves && named &&", new: "return moves && !named &&",
	},
	{
		what: "a node that crashes at the end of a log segment loses the last entry",
		file: "cluster/storage/wal.go", old: "time.Now(), next-1, tail.index", new: "time.Now(), next-2, tail.index",
	},
	{
		what: "a flipped bit in the log is applied",
		file: "cluster/storage/log.go", old: "if err := verifySum(entry); err != nil {", new: "if err := verifySum(entry); err != nil && index == 0 {",
	},

	{
		what: "a client counts its lease from the answer, and believes in it for too long",
		file: "client/lease.go", old: "l.lastSent, l.remaining = a.Sent,", new: "l.lastSent, l.remaining = time.Now(),",
	},
	{
		what: "a client sends a lost call again as a new request",
		file: "client/call.go", old: "a, err := c.try(ctx, op, endpoint)",
		new: "if op.WithRequestID && tries > 1 {\n\t\t\top.RequestID = NewRequestID()\n\t\t}\n\t\ta, err := c.try(ctx, op, endpoint)",
	},
	{
		what: "a client says that a call had no effect although its answer was lost",
		file: "client/retries.go", old: "s.inDoubt || op.mutates() && wasReceived(r.err)", new: "s.inDoubt && wasReceived(r.err)",
	},
	{
		what: "a watch misses the first change after a lost connection",
		file: "client/watch.go", old: "if e.Revision <= w.after {", new: "if e.Revision <= w.after+1 {",
	},

	{
		what: "unattended: a node finishes a change that breaks a service, because another write hides the cause",
		file: "configuration/rollouts/suspects.go", old: "mayBeLate && r.isDriven", new: "mayBeLate && IsUnderWay(r.Phase)",
	},
	{
		what: "unattended: a node gives a change up as untested, although its job would have waited",
		file: "configuration/rollouts/untested.go", old: "case status.Rollout.Unattended:", new: "case false:",
	},
	{
		what: "unattended: a quick retry fails, and leaves the bad value in the store",
		file: "cmd/fencekv/internal/rollout/pipeline.go", old: "return len(s.changes) == 0 && !s.inherits", new: "return len(s.changes) == 0",
	},
	{
		what: "unattended: a node stores the phase stuck, which releases all instances",
		file: "httpapi/internal/driver/run.go", old: "err = r.store(ctx, state.Record)\n",
		new: "state.Record.StoredPhase = r.live.Phase\nerr = r.store(ctx, state.Record)\n",
	},
	{
		what: "unattended: a node takes a stuck rollout for one whose job lives, and leaves its undo to that",
		file: "httpapi/internal/driver/run.go", old: "return r.live.Phase == wire.PhaseStuck", new: "return false",
	},
	{
		what: "unattended: the stages end early for instances that work without the change",
		file: "configuration/rollouts/shortcut.go", old: "c.failing || !sc.awaitsCure(c)", new: "c.failing",
	},
	{
		what: "canaries: a place passes to running instances without a limit, so a deadly value kills all",
		file: "configuration/canaries/places.go", old: "if n.Replaced {\n\t\treturn false", new: "if false {\n\t\treturn false",
	},
	{
		what: "canaries: a pass releases shelved writes, so a correction in stages brings the bad value to all",
		file: "configuration/canaries/rules.go", old: "n.released.union(passed.without(n.shelved))", new: "n.released.union(passed)",
	},
}
