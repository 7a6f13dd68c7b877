package access

import (
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/accessinput"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/textfile"
	"github.com/fencekv/fencekv/internal/text/yamlfile"
)

// accessFile is a file of principals and issuers.
type accessFile struct {
	wire.Access
	path string
	top  *yaml.Node

	onSlash map[string]fsm.Right // of each principal, the rights whose prefix is written as /
}

// check runs the store's validation on a change that was planned from f. The error has the name and the line.
func (f *accessFile) check(now *accessNow, change *wire.AccessChange) error {
	whole := fsm.ChangeAccess{RemoveIssuers: change.RemoveIssuers}
	for n, p := range change.Principals { // those of the file come first
		principal := accessinput.ParsePrincipal(&p)
		if err := validateChange(&fsm.ChangeAccess{Principals: []fsm.Principal{principal}}); err != nil {
			return f.locate("principal", n, p.Name, err)
		}
		whole.Principals = append(whole.Principals, principal)
	}
	for n, i := range change.Issuers {
		issuer, err := now.parseIssuer(&i)
		if err != nil {
			return f.locate("issuer", n, i.Name, err)
		}
		whole.Issuers = append(whole.Issuers, issuer)
	}
	if err := validateChange(&whole); err != nil {
		return &textfile.Error{File: f.path, Text: describeInvalid(err)}
	}
	return nil
}

// checkLimits gives all principals and issuers to an empty store, which says if they are too many.
func (f *accessFile) checkLimits(principals []wire.Principal, issuers []wire.Issuer) error {
	var op fsm.ChangeAccess
	for _, p := range principals {
		op.Principals = append(op.Principals, accessinput.ParsePrincipal(&p))
	}
	for _, i := range issuers {
		issuer, _ := accessinput.ParseIssuer(&i) // an invalid one counts as well
		op.Issuers = append(op.Issuers, issuer)
	}
	if _, d := fsm.New().Apply(fsm.Position{Index: 1}, trialCommand(&op)); d.Code == fsm.LimitExceeded {
		return &textfile.Error{File: f.path, Text: "would exceed the store's limit of " + d.Limit}
	}
	return nil
}

func (now *accessNow) parseIssuer(i *wire.Issuer) (fsm.Issuer, error) {
	issuer, err := accessinput.ParseIssuer(i)
	if err != nil {
		return issuer, err
	}
	old, _ := now.issuer(i.Name)
	if invalid := accessinput.CheckKeepsSignOn(&issuer, old.SignOn != nil); invalid != nil {
		return issuer, invalid
	}
	return issuer, validateChange(&fsm.ChangeAccess{Issuers: []fsm.Issuer{issuer}})
}

func validateChange(op *fsm.ChangeAccess) error { return fsm.Validate(trialCommand(op)) }

// trialCommand returns a command that never leaves this process.
func trialCommand(op *fsm.ChangeAccess) *fsm.Command {
	return fsm.NewCommand(fsm.Request{ID: "dry-run", Credential: fsm.SocketCredential}, op)
}

// locate says where err is in f. kind is "principal" or "issuer", and n counts those from 0. The line is that
// of the invalid field if the item has it only once, or else that of the item.
func (f *accessFile) locate(kind string, n int, name string, err error) error {
	located := &textfile.Error{File: f.path, Text: fmt.Sprintf("%s %.64q is invalid: %s", kind, name, describeInvalid(err))}
	for key, list := range yamlfile.Pairs(f.top) {
		if !strings.EqualFold(key.Value, kind+"s") || n >= len(list.Content) {
			continue
		}
		located.Line = list.Content[n].Line
		if invalid, ok := errors.AsType[*fsm.InvalidError](err); ok {
			if lines := linesOfField(list.Content[n], invalid.Field); len(lines) == 1 {
				located.Line = lines[0]
			}
		}
	}
	return located
}

func linesOfField(n *yaml.Node, field string) (lines []int) {
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 && strings.EqualFold(child.Value, field) {
			lines = append(lines, child.Line)
		}
		lines = append(lines, linesOfField(child, field)...)
	}
	return lines
}

func describeInvalid(err error) string {
	if invalid, ok := errors.AsType[*fsm.InvalidError](err); ok {
		return invalid.Field + " " + invalid.Problem
	}
	return err.Error()
}
