// Package platform has the system calls that differ between Unix and Windows, so that other packages
// need no build tags. Windows gets what clients and the node of package clienttest need.
package platform

import (
	"io/fs"
	"runtime"
)

// Windows says whether this build is for Windows.
const Windows = runtime.GOOS == "windows"

// OthersMay reports whether mode has one of the bits for the group or for all users. On Windows it
// never has, because access lists decide there, and Go makes the bits up.
func OthersMay(mode, bits fs.FileMode) bool { return !Windows && mode&bits != 0 }
