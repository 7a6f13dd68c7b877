//go:build !linux

package bulk

import "os"

// Hold does nothing here, so a deletion frees the file's blocks itself.
func (*Pace) Hold(string) (free func()) { return func() {} }

// writeBack does nothing, because only Linux can write a file back without a sync.
func writeBack(*os.File) error { return nil }
