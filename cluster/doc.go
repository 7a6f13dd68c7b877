// Package cluster runs one node of a cluster that replicates the commands of package fsm with
// Raft.
//
// Start returns a Node. Propose commits a command and returns the decision, Read returns a current
// state, and Watch reports changes. Join, Remove and Transfer change the members and the leader.
//
// DESIGN.md lists the invariants, and the traps of hashicorp/raft with their guards.
package cluster
