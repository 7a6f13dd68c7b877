//go:build !linux

package certs

import "io/fs"

func versionOf(fs.FileInfo) (v version, known bool) { return version{}, false }
