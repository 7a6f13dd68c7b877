// Package client lets Go programs read and write a fencekv cluster, and take locks on it.
//
// To change something that only one worker may change at a time, take its lock, do the work under
// the lease's context, and write the result with the lock's fencing token:
//
//	c, err := client.NewFromEnv() // or client.New(client.Config{Endpoints: …})
//	lease, err := c.Lock(ctx, "app/report", client.LockOptions{Wait: time.Minute})
//	defer lease.Release(context.WithoutCancel(ctx))
//	_, err = c.Put(lease.Context(), "app/report", result, lease.Fence())
//
// Pass [Lease.Fence] to every write under the lock. The lease's context usually stops the work in
// time, but a process that is paused notices too late that it lost the lock. The store sees the old
// token and refuses its late write.
//
// # Methods by task
//
// Locks and fenced writes:
//
//   - Write under a lock: [Client.Lock], then [Client.Put], [Client.Delete] or [Client.Txn].
//   - Run a job once: [Client.RunOnce], [Client.StartRun].
//   - Renew a lease yourself: [Client.Acquire], [Client.Renew], [Client.Release].
//   - Shut out other writers: [Client.Touch], [Client.Require], [Client.Revoke], [Client.RevokeIf].
//   - Record that your database enforces a token: [Client.ReportPoint].
//   - Inspect locks: [Client.Locks], [Client.LockDetail], [Client.IsFenced], [Client.Decisions].
//
// Keys:
//
//   - Read: [Client.Get], [Client.Tree] for a prefix, [Client.All] or [Client.List] for many keys.
//   - Write: [Client.Put] and [Client.Delete], with [If] to write only if nobody else has.
//   - Write several keys: [Client.Txn] for all or none, [Client.Batch] for independent writes.
//   - Try a write first: [Client.CheckTxn], [Client.CheckKinds], [Client.CheckUndo], [Client.CheckPart].
//   - Write a key that expires: [Client.PutWithTTL], or [Client.Register] for a running server.
//   - Stay current: [Client.Follow], or [Client.Watch] and [Client.WatchStore] for every change.
//   - Look back: [Client.History], [Client.Changes], [Client.TreeAt], [Client.Diff].
//   - Go back: [Client.Rollback], [Client.CheckRollback].
//   - Limit the history: [Client.Policies], [Client.SetPolicy], [Client.Erase].
//
// Configuration:
//
//   - Keep it current and take part in rollouts: [FollowConfig], or its parts [Client.NewReporter]
//     and [Client.NewGate].
//   - Supervise rollouts: [Client.Rollouts], [Client.RolloutStatus], [Client.AbortRollout],
//     [Client.AcceptRollout].
//   - Find the values that must not be shown: [Client.WriteOnly], [Client.WriteOnlyMarks].
//
// The cluster:
//
//   - Inspect it: [Client.Status], [Client.Ready], [Client.Cluster], [Client.StoreID].
//   - Change it: [Client.PromoteMember], [Client.RemoveMember], [Client.TransferLeadership],
//     [Client.FinalizeUpgrade].
//   - Back up and restore: [Client.Backup], [Client.PlainBackup], [Client.Restore], [Client.CheckRestore].
//   - Control access: [Client.Whoami], [Client.Access], [Client.ChangeAccess], [Client.CheckIssuer].
//
// The client itself:
//
//   - Log in early, and close connections: [Client.Login], [Client.Close].
//   - Resolve an unknown outcome: [Client.RequestFate], [Client.Seal].
//   - Make your own requests: [Client.Do], [Client.AuthToken], [Client.Trusts], [Client.CheckPrivate].
//
// To test your code against a real store, use [github.com/fencekv/fencekv/client/clienttest].
// The examples are whole programs. Start "fencekv dev", and they find it.
//
// # Retries
//
// The client finds the leader by itself and tries another node if one does not answer. It sends a
// call again, with growing pauses, until the context ends or [Config.Timeout] is over. All tries of
// a write have the same request ID, so the write takes effect at most once. A refusal is the
// store's decision, and is never sent again.
//
// # Errors
//
// Use errors.As to find out what a failed call means:
//
//   - A refusal, for example [*StaleOwnerError] or [*LockHeldError]: the store decided against the
//     call. Every refusal contains a [*Problem] with the reasons. Nothing changed, unless its
//     Applied is set: then an earlier try took effect, and only its resend was refused.
//   - [*UnavailableError]: no node could decide, and nothing changed. Call again later.
//   - [*UnknownError]: the call may have taken effect, or may still do so. Send it again with
//     [UnknownError.Resend], look it up with [Client.RequestFate], or rule it out with
//     [Client.Seal].
//
// Any other error means that the call was wrong and was not sent, or that its answer could not be
// read.
package client
