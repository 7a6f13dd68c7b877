//go:build !linux

package memory

func ofMachine() int64 { return 0 }
