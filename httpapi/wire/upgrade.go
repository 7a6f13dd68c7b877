package wire

// Finalized answers POST /v1/upgrade/finalize.
type Finalized struct {
	Level       uint64 `json:"level"`
	LevelBefore uint64 `json:"levelBefore"` // the same as Level if there was nothing to raise
	Node        string `json:"node"`
}

// RaiseWaits reports whether every member knows a higher level than the cluster has, so that the
// upgrade can be finalized.
func (s *Status) RaiseWaits() bool {
	for _, m := range s.Members {
		if m.KnownLevel <= s.Level {
			return false
		}
	}
	return len(s.Members) > 0 && s.KnownLevel > s.Level
}
