package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func accessCanCommand(a *accessApp) *cobra.Command {
	return &cobra.Command{
		Use:   "can NAME RIGHT [KEY]",
		Short: "Say whether a principal may do something, and which grant decides",
		Long: `Say whether a principal may do something, and which grant decides. The exit code
is 0 for yes and 3 for no. Without KEY, it is about the whole store. Everybody
may ask about themselves.

NAME may be the name or ID of a person who is signed in.

The result for write includes what else the write needs, such as the lock right
if the key is fenced.`,
		Example:           "  fencekv access can bill write app/bill/limits",
		Args:              cobra.RangeArgs(2, 3),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			need, err := parseNeed(args[1], args[2:])
			if err != nil {
				return err
			}
			c, err := a.caller()
			if err != nil {
				return err
			}
			who, err := a.findCaller(cmd.Context(), c, args[0])
			if err != nil {
				return err
			}
			a.warnOpen(who.AccessControl)
			p := who.Principal
			if who.Person.ID != "" {
				p.Name = term.Printable(who.Person.Name)
			}
			answer := decide(cmd.Context(), c, &p, need)
			text := map[bool]string{true: "yes: ", false: "no: "}[answer.Allowed] + answer.Reason + "\n"
			text += answer.explainRoles(who.Roles, need)
			if err := a.say(answer, text+term.Mark(answer.Note != "", answer.Note+"\n")); err != nil || answer.Allowed {
				return err
			}
			return cli.ExitStatus(wire.ExitNotFound)
		},
	}
}

func parseNeed(right string, key []string) (need fsm.Need, err error) {
	if need.Right = fsm.ParseRight(right); need.Right == 0 || strings.Contains(right, ",") {
		return need, fmt.Errorf("%q is no right\nUse one of %s", right, rightsFor(""))
	}
	if len(key) == 0 || parsePrefix(key[0]) == "" || need.Right&rightsFor(key[0]) == 0 { // some rights are about the whole store
		return need, nil
	}
	if problem := fsm.ResourceProblem(key[0]); problem != "" {
		return need, fmt.Errorf("the key %q %s", key[0], problem)
	}
	if need.Right == fsm.RightRollout && !strings.HasSuffix(key[0], "/") {
		return need, fmt.Errorf("the rollout right is about a tree\nAsk about a prefix that ends in a slash, not %q", key[0])
	}
	need.Key = key[0]
	return need, nil
}

// verdict is the answer of access can.
type verdict struct {
	Allowed bool        `json:"allowed"`
	Grant   *wire.Grant `json:"grant,omitempty"` // that decides
	Reason  string      `json:"reason"`
	Note    string      `json:"note,omitempty"`  // what a yes does not cover
	Roles   []wire.Role `json:"roles,omitempty"` // that give a person the right
}

// decide says whether p could do what need stands for.
func decide(ctx context.Context, c *cli.Caller, p *wire.Principal, need fsm.Need) verdict {
	if p.Disabled {
		return verdict{Reason: fmt.Sprintf("%s is %s", p.Name, stateOf(p))}
	}
	grants := principalOf(p)
	lacks := func(right fsm.Right) bool { return grants.GrantFor(right, need.Key) == nil }
	no := func(right fsm.Right, why string) verdict {
		lacking := fsm.Need{Right: right, Key: need.Key}
		least, onTree := lacking.RolloutGrant()
		if !onTree {
			least = lacking.Grant()
		}
		return verdict{Reason: fmt.Sprintf("%s. It takes %s on %s", why, least.Rights, place(least.Prefix))}
	}
	g := grants.GrantFor(need.Right, need.Key)
	if g == nil && need.Right == fsm.RightRollout {
		g = grantUnderRollouts(grants, need.Key)
	}
	if g == nil && need.Right == fsm.RightAudit {
		g = grants.GrantFor(fsm.RightAccess, "")
	}
	if g == nil {
		return no(need.Right, p.Name+" has no grant for that")
	}
	yes := verdict{
		Allowed: true, Grant: &wire.Grant{Prefix: g.Prefix, Rights: g.Rights.Names()},
		Reason: fmt.Sprintf("%s has %s on %s", p.Name, g.Rights, place(g.Prefix)),
	}
	if need.Right != fsm.RightWrite {
		return yes
	}
	missing := slices.DeleteFunc([]fsm.Right{fsm.RightRead, fsm.RightLock}, func(r fsm.Right) bool { return !lacks(r) })
	if len(missing) == 0 {
		return yes
	}
	if _, isTree := fsm.TreePattern(need.Key); isTree && lacks(fsm.RightRead) {
		return no(fsm.RightRead, "a tree schema is compared with the values of its tree")
	}
	if strings.HasPrefix(need.Key, "terraform/") {
		return no(missing[0], "Terraform reads and locks a state to write it")
	}
	if lacks(fsm.RightLock) {
		if isFenced(ctx, c, need.Key) {
			return no(fsm.RightLock, fmt.Sprintf("%s is fenced, and %s can't take its lock", term.Printable(need.Key), p.Name))
		}
		yes.Note = "That is not enough for a key that is fenced, now or later. It also takes lock"
	}
	if need.Key == "" || strings.HasSuffix(need.Key, "/") {
		yes.Note = "That is not enough for apply, import and rollback, which also take read and lock"
		yes.Note += term.Mark(lacks(fsm.RightLock), ". Fenced keys take lock, too")
	}
	return yes
}

// grantUnderRollouts returns a grant that does what the rollout right on a tree does, or nil.
func grantUnderRollouts(p *fsm.Principal, tree string) *fsm.Grant {
	prefix := wire.RolloutPrefix + tree
	if p.GrantFor(fsm.RightRead, prefix) == nil || p.GrantFor(fsm.RightLock, prefix) == nil {
		return nil
	}
	return p.GrantFor(fsm.RightWrite, prefix)
}

// isFenced reports whether a write to a key, or to any key under a prefix, is known to need a token.
func isFenced(ctx context.Context, c *cli.Caller, key string) bool {
	if key == "" {
		return false
	}
	fenced, err := cli.Call(ctx, c, func(ctx context.Context) (bool, error) { return c.FencedForOthers(ctx, key) })
	if err != nil {
		// The caller asks about itself. If this fails too, the note of decide applies.
		key += term.Mark(strings.HasSuffix(key, "/"), "-")
		fenced, _ = cli.Call(ctx, c, func(ctx context.Context) (bool, error) { return c.IsFenced(ctx, key) })
	}
	return fenced
}
