//go:build !linux

package safefile

import "os"

// Only the ACLs of Linux are known.

func copyACL(*os.File, string)  {}
func accessRules(string) string { return "" }
