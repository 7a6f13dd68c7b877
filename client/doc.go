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
// # Other tasks
//
//   - To read or change one key, use [Client.Get], [Client.Put] and [Client.Delete]. Add [If] to
//     change it only if nobody else has.
//   - To change several keys, all or none, use [Client.Txn].
//   - To read all keys under a prefix, use [Client.Tree], or [Client.All] if there are many.
//   - To keep a configuration current, use [FollowConfig].
//   - To keep the keys under a prefix current, use [Client.Follow]. To see every change, use [Client.Watch].
//   - To list a server for as long as it runs, use [Client.Register].
//   - To test your code against a real store, use [github.com/fencekv/fencekv/client/clienttest].
//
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
