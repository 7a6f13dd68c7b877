//go:build !linux

package bulk

import (
	"errors"
	"os"
)

// Only Linux can write a file back without a sync.
func canPace(*os.File) bool { return false }

func deviceOf(string) uint64       { return 0 }
func writeBack(*os.File) error     { return errors.ErrUnsupported }
func unusedBytes(*os.File) int64   { return 0 }
func shrink(*os.File, int64) error { return errors.ErrUnsupported }
