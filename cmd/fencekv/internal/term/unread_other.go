//go:build !linux

package term

import "io"

// unreadBytes returns 0, so only finished writes count as progress.
func unreadBytes(io.Writer) int { return 0 }
