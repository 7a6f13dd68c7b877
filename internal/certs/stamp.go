package certs

import (
	"os"
	"time"
)

// settleTime is the coarsest step in which file systems count. A file that is younger may change again unnoticed.
const settleTime = 2 * time.Second

// Stamp identifies one version of some Files, without reading them. The zero value matches none.
type Stamp struct {
	files   [3]version
	settled bool
}

// version is that of one file. Unlike the time of modification, changed can't be set by a program such as cp -p.
type version struct {
	device, inode           uint64
	size, modified, changed int64
}

// Stamp returns the current version. Take it before Load.
func (f Files) Stamp(now time.Time) (s Stamp) {
	for i, path := range []string{f.CA, f.Cert, f.Key} {
		if path == "" {
			continue
		}
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() {
			return Stamp{}
		}
		v, known := versionOf(info)
		if !known || now.Sub(time.Unix(0, v.changed)) < settleTime {
			return Stamp{}
		}
		s.files[i] = v
	}
	s.settled = true
	return s
}

// Matches reports whether the files are certain to be the same at both times.
func (s Stamp) Matches(other Stamp) bool { return s.settled && s == other }
