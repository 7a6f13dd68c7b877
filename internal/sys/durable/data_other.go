//go:build !linux

package durable

// On macOS, only Sync empties the cache of the disk.
func syncData(file OpenFile) error { return file.Sync() }
