// Package records keeps what a node must remember outside the log, in the stable store. A Ban is the record
// that it must not run.
package records

import (
	"encoding/json"
	"fmt"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
)

// Load reads what Save saved under key. It leaves record alone if there is nothing.
func Load(from raftfix.StableStore, key string, record any) error {
	saved, _ := from.Get([]byte(key))
	if len(saved) == 0 {
		return nil
	}
	if err := json.Unmarshal(saved, record); err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	return nil
}

// Save saves record as JSON, and returns when it is on disk.
func Save(to raftfix.StableStore, key string, record any) error {
	encoded, err := json.Marshal(record)
	if err == nil {
		err = to.Set([]byte(key), encoded)
	}
	if err != nil {
		return fmt.Errorf("record %s: %w", key, err)
	}
	return nil
}
