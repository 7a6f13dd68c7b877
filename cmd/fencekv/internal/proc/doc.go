// Package proc supervises the commands that fencekv runs. Its rule is that work never runs on
// without its lock being renewed, and that a lock is never released while its work runs. The work is
// a command and all processes that descend from it.
//
//	shell ── fencekv ─┬─ keeper ── command ── its children
//	                  └─ witness
//
// The keeper is a second process of this binary. It starts the command, adopts its orphans and knows
// when the lease ends. So it can end the work when fencekv is stopped or killed. If the keeper is
// killed, fencekv ends the work.
//
// Without a terminal the command gets its own process group. With one it stays in the group of
// fencekv, because a terminal serves only one group: prompts, pagers, Ctrl-C and Ctrl-Z then work
// without any help. A signal for that group must not be passed on a second time. The witness is a
// member of the group, and tells such a signal from one that was sent to fencekv alone.
//
// Only Linux lets a process adopt orphans. On macOS the keeper finds them by their process group,
// and misses those that have left it. Windows is refused.
package proc
