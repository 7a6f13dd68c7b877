package certs

import (
	"io/fs"
	"syscall"
)

func versionOf(info fs.FileInfo) (v version, known bool) {
	s, known := info.Sys().(*syscall.Stat_t)
	if !known {
		return version{}, false
	}
	return version{uint64(s.Dev), s.Ino, s.Size, s.Mtim.Nano(), s.Ctim.Nano()}, true
}
