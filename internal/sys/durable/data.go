package durable

import "syscall"

// OpenFile is the part of an os.File that SyncData needs.
type OpenFile interface {
	syscall.Conn
	Name() string
	Sync() error
}

// SyncData is like Sync, but need not save the time of the last write. On a file system with a journal, saving that
// costs a second flush of the disk.
func SyncData(file OpenFile) error { return syncData(file) }
