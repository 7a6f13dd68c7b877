// Package admit decides how much a node does at once, and for which caller. It has the limits of the
// node, the quotas of principals and addresses, and the accounting of memory. It knows nothing of
// HTTP, and does not check rights.
//
// A node has one [Gate]. Each request has one [Ticket], however it arrives:
//
//  1. [Ticket.Enter] counts the request for the node, before any work is spent on it.
//  2. [Ticket.Admit] counts it for its caller, and says how long a write must wait.
//  3. The request adds what it uses, for example with [Ticket.HoldBody] or [Ticket.StartWaiting].
//  4. [Ticket.Release] gives everything back.
//
// A request that exceeds a limit gets a [Refusal]. [Gate.DelayRefusal] says when to send it.
package admit
