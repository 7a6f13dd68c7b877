// Package raftfix runs hashicorp/raft, with a guard for each of its bugs and traps. The DESIGN.md of package
// cluster lists them. Raft gets one log (log.go) and one transport (transport.go), and starts in Raft.Start.
//
// Packages storage and transport implement interfaces of hashicorp/raft. The rest of the node doesn't import it,
// and knows only the names below, and the calls of Handle.
package raftfix

import "github.com/hashicorp/raft"

// Types of hashicorp/raft.
type (
	ServerID      = raft.ServerID
	ServerAddress = raft.ServerAddress
	Server        = raft.Server
	RaftState     = raft.RaftState
	Log           = raft.Log
	LogStore      = raft.LogStore
	StableStore   = raft.StableStore
	Future        = raft.Future
	ApplyFuture   = raft.ApplyFuture
	FSMSnapshot   = raft.FSMSnapshot
	SnapshotSink  = raft.SnapshotSink
)

// Constants of hashicorp/raft.
const (
	Leader     = raft.Leader
	Follower   = raft.Follower
	Candidate  = raft.Candidate
	Voter      = raft.Voter
	LogCommand = raft.LogCommand
)

// Errors of hashicorp/raft.
var (
	ErrLogNotFound          = raft.ErrLogNotFound
	ErrNothingNewToSnapshot = raft.ErrNothingNewToSnapshot
	ErrRaftShutdown         = raft.ErrRaftShutdown
)
