package safefile

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

const posixACL = "system.posix_acl_access"

// copyACL gives a file the ACL of the one at path. Without it, the ACL's mask would become the rights of the
// group. If there is none, it removes the one that the file has inherited from its directory. WatchReaders
// reports a failure.
func copyACL(file *os.File, path string) {
	if acl := attribute(path, posixACL); acl != nil {
		_ = unix.Fsetxattr(int(file.Fd()), posixACL, acl, 0)
	} else {
		_ = unix.Fremovexattr(int(file.Fd()), posixACL)
	}
}

// accessRules returns a text that changes with the ACL and the security label of a file.
func accessRules(path string) string {
	return fmt.Sprintf("%x %x %x", attribute(path, posixACL), attribute(path, "system.nfs4_acl"), attribute(path, "security.selinux"))
}

// attribute returns an extended attribute, or nil.
func attribute(path, name string) []byte {
	size, err := unix.Getxattr(path, name, nil)
	if err != nil || size == 0 {
		return nil
	}
	value := make([]byte, size)
	if size, err = unix.Getxattr(path, name, value); err != nil {
		return nil
	}
	return value[:size]
}
