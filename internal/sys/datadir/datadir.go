// Package datadir changes the data directory of a node that is stopped.
//
// A data directory is two things that belong together: the identity and the Raft state. No system
// call replaces both, and the directory itself may be a mount point that cannot be renamed. So a
// migration replaces them in three steps:
//
//  1. It puts the new Raft state and a copy of the old identity beside the old data.
//  2. It replaces the identity. Until then the directory is the old one, and from then on the new one.
//  3. It moves the old Raft state to the old identity, and the new one into its place.
//
// Whoever finds a new identity calls Finish, which does what a crash has left of step 3.
package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/fencekv/fencekv/internal/sys/durable"
	"github.com/fencekv/fencekv/internal/sys/platform"
)

// The names in a data directory.
const (
	Identity = "identity.json"
	Raft     = "raft"
	Original = "format1" // the data directory as it was before its migration
)

// incoming returns where the new Raft state waits for its identity. The name has the instance ID, so
// that no other identity ever gets that state.
func incoming(dir, instance string) string { return filepath.Join(dir, "raft.for-"+instance) }

// CheckOwner returns an error if another user runs the node of dir. The node could not read its data
// after a change, and could have put links there so that root writes elsewhere.
func CheckOwner(dir string) error {
	path := filepath.Join(dir, Identity)
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if user, _, ok := platform.Owner(info); ok && user != os.Geteuid() {
		return fmt.Errorf("%s belongs to the user with the ID %d\nRun this as that user", path, user)
	}
	return nil
}

// Replace moves the data in from to dir, and keeps that of dir as Original. Both must be on the same
// file system, and the data in from must be on disk. instance is the ID in the new identity.
func Replace(dir, from, instance string) error {
	for _, step := range replaceSteps(dir, from, instance) {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// replaceSteps returns the steps of Replace. The machine may stop between any two of them.
func replaceSteps(dir, from, instance string) []func() error {
	return append([]func() error{
		func() error { return prepare(dir) },
		func() error { return move(filepath.Join(from, Raft), incoming(dir, instance)) },
		func() error { return move(filepath.Join(from, Identity), filepath.Join(dir, Identity)) },
	}, finishSteps(dir, instance)...)
}

// prepare copies the identity to Original, and removes what an earlier attempt has left.
func prepare(dir string) error {
	if err := CheckUnused(dir); err != nil {
		return err
	}
	identity, err := os.ReadFile(filepath.Join(dir, Identity))
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if path := filepath.Join(dir, entry.Name()); strings.HasPrefix(path, incoming(dir, "")) {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	if err := errors.Join(err, durable.MakeDir(filepath.Join(dir, Original))); err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(dir, Original, Identity), 0o600, func(file *os.File) error {
		_, err := file.Write(identity)
		return err
	})
}

// CheckUnused returns an error if Original already has data, which Replace never overwrites.
func CheckUnused(dir string) error {
	kept, err := exists(filepath.Join(dir, Original, Raft))
	if kept {
		return fmt.Errorf("%s has the data of an earlier migration\nMove it away, and run the command again", filepath.Join(dir, Original))
	}
	return err
}

// Finish completes a Replace that was interrupted. It does nothing if there was none. instance is
// the ID in the identity that dir has now.
func Finish(dir, instance string) error {
	if pending, err := exists(incoming(dir, instance)); !pending {
		return err
	}
	for _, step := range finishSteps(dir, instance) {
		if err := step(); err != nil {
			return fmt.Errorf("finish the migration: %w", err)
		}
	}
	return nil
}

// finishSteps are safe if two processes run them at once, because a rename never replaces a
// directory that has contents.
func finishSteps(dir, instance string) []func() error {
	current := filepath.Join(dir, Raft)
	return []func() error{
		func() error {
			if found, err := exists(current); !found {
				return err
			}
			return move(current, filepath.Join(dir, Original, Raft))
		},
		func() error { return move(incoming(dir, instance), current) },
	}
}

func move(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(filepath.Dir(to)), durable.SyncDir(filepath.Dir(from)))
}

func exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
