package consumers

import "testing"

// If this fails, render reads or writes another file than the one that was named.
func TestSplitPair(t *testing.T) {
	for _, c := range []struct{ system, arg, path, out string }{
		{"linux", `t:out`, `t`, `out`},
		{"linux", `C:/t:out`, `C`, `/t:out`},
		{"linux", `t`, `t`, ``},
		{"windows", `t:out`, `t`, `out`},
		{"windows", `C:\t:out`, `C:\t`, `out`},
		{"windows", `c:/t:-`, `c:/t`, `-`},
		{"windows", `C:nginx.tmpl:out`, `C:nginx.tmpl`, `out`},
		{"windows", `t:D:\out`, `t`, `D:\out`},
		{"windows", `-:D:\out`, `-`, `D:\out`},
		{"windows", `C:\t:D:\out`, `C:\t`, `D:\out`},
		{"windows", `\\?\C:\t:\\host\share\out`, `\\?\C:\t`, `\\host\share\out`},
		{"windows", `C:\t`, ``, ``},
		{"windows", `C:\t:`, ``, ``},
		{"windows", `one:two:three`, ``, ``},
	} {
		if path, out := splitPair(c.arg, c.system); path != c.path || out != c.out {
			t.Errorf("%s on %s: got %q and %q, want %q and %q", c.arg, c.system, path, out, c.path, c.out)
		}
	}
}
