//go:build !linux

package diskid

// Of returns no name, because only Linux can tell.
func Of(string) string { return "" }
