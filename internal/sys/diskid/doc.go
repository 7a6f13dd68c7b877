// Package diskid lets processes find out whether their directories are on the same file system.
package diskid
