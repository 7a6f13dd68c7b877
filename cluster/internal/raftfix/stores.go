package raftfix

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
)

// KeyTerm is where Raft keeps its term.
const KeyTerm = "CurrentTerm"

// HasState reports whether Raft has ever written to the stores.
func HasState(s *storage.Stores) (bool, error) {
	return raft.HasExistingState(s.Log, s.Stable, s.Snapshots)
}

// CheckTerm refuses stores whose term is below that of their newest entry or snapshot. Raft stores a term before
// anything of that term, so the stable store must be an old copy.
func CheckTerm(s *storage.Stores) error {
	stored, newest, err := readTerms(s)
	if err == nil && stored < newest {
		err = fmt.Errorf("raft/stable.db has term %d, but the data has term %d. That file is an old copy, so %s",
			stored, newest, storage.LostVoteAdvice)
	}
	return err
}

// readTerms returns the term in the stable store, and the highest of the log and the snapshots.
func readTerms(s *storage.Stores) (stored, newest uint64, err error) {
	if stored, err = s.Stable.GetUint64([]byte(KeyTerm)); err != nil && err.Error() != "not found" { // as Raft compares it
		return 0, 0, fmt.Errorf("read term: %w", err)
	}
	last, err := s.Log.LastIndex()
	var entry raft.Log
	if err == nil && last > 0 {
		err = s.Log.GetLog(last, &entry)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("read end of log: %w", err)
	}
	snapshots, err := s.Snapshots.List()
	if err != nil {
		return 0, 0, fmt.Errorf("list snapshots: %w", err)
	}
	newest = entry.Term
	for _, meta := range snapshots {
		newest = max(newest, meta.Term)
	}
	return stored, newest, nil
}

// Bootstrap writes the first configuration of a cluster, before Raft starts.
func (g *Raft) Bootstrap(servers []raft.Server) error {
	s := g.cfg.Stores
	return raft.BootstrapCluster(g.cfg.settings(), s.Log, s.Stable, s.Snapshots, g.network, raft.Configuration{Servers: servers})
}

// StoredEnd says where the contents of the stores end.
type StoredEnd struct {
	Index, Term uint64 // of the newest entry
	Servers     []raft.Server
}

// ReadStores gives the newest snapshot to restore, and every log entry after it to apply, committed or not.
func ReadStores(s *storage.Stores, restore func(io.ReadCloser) error, apply func(*raft.Log) error) (p StoredEnd, err error) {
	snapshots, err := s.Snapshots.List()
	if err != nil {
		return p, fmt.Errorf("list snapshots: %w", err)
	}
	for _, listed := range snapshots {
		meta, content, err := s.Snapshots.Open(listed.ID)
		if err != nil {
			continue // storage.Open made sure that the log goes back to one that opens
		}
		if err := restore(content); err != nil {
			return p, err
		}
		p.Index, p.Term, p.Servers = meta.Index, meta.Term, meta.Configuration.Servers
		break
	}
	last, err := s.Log.LastIndex()
	if err != nil {
		return p, fmt.Errorf("read end of log: %w", err)
	}
	for index := p.Index + 1; index <= last; index++ {
		var entry raft.Log
		if err := s.Log.GetLog(index, &entry); err != nil {
			return p, fmt.Errorf("read entry %d: %w", index, err)
		}
		if entry.Type == raft.LogConfiguration {
			p.Servers = raft.DecodeConfiguration(entry.Data).Servers
		}
		if err := apply(&entry); err != nil {
			return p, err
		}
		p.Index, p.Term = entry.Index, entry.Term
	}
	if p.Index == 0 {
		return p, errors.New("there is no raft state")
	}
	return p, nil
}

// ResetStores leaves a cluster in the stores whose only member is self. Its snapshot ends at index, and write
// writes it. Raft's RecoverCluster would let the lost nodes come back with their old log.
func ResetStores(s *storage.Stores, self raft.Server, index uint64, write func(io.Writer) error) error {
	stored, newest, err := readTerms(s)
	if err != nil {
		return err
	}
	term := max(stored, newest) + 1 // snapshots sort by term, and stable.db may be an old copy
	if err := s.Stable.SetUint64([]byte(KeyTerm), term); err != nil {
		return fmt.Errorf("record term: %w", err)
	}
	self.Suffrage = raft.Voter
	if err := writeSnapshot(s.Snapshots, index, term, self, write); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	// Otherwise the leader would send the log of the old cluster to nodes that join.
	first, err := s.Log.FirstIndex()
	if err != nil {
		return fmt.Errorf("read start of log: %w", err)
	}
	last, err := s.Log.LastIndex()
	if err != nil {
		return fmt.Errorf("read end of log: %w", err)
	}
	if last > 0 {
		if err := s.Log.DeleteRange(first, last); err != nil {
			return fmt.Errorf("drop log: %w", err)
		}
	}
	return s.EndRecovery()
}

// writeSnapshot writes the first snapshot of a cluster whose only member is self.
func writeSnapshot(to raft.SnapshotStore, index, term uint64, self raft.Server, write func(io.Writer) error) error {
	_, transport := raft.NewInmemTransport(self.Address) // only encodes the address
	servers := raft.Configuration{Servers: []raft.Server{self}}
	sink, err := to.Create(raft.SnapshotVersionMax, index, term, servers, index, transport)
	if err != nil {
		return err
	}
	if err := write(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}
