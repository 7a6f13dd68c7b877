package templates

import (
	"fmt"
	"strconv"
	"text/template"
	"text/template/parse"
	"unicode/utf8"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A null reaches programs as empty text. In a template, that can leave a hole where a format needs a
// value, as in {"timeout": }. So render warns of each action that prints a null.

// watchNulls turns each action {{PIPELINE}} into {{printAction (beginAction) "FILE:LINE" (PIPELINE)}}, and
// one that sets a variable likewise. The template package has no other way to see what an action prints,
// and would write a null as "<no value>".
func watchNulls(file string, list *parse.ListNode) {
	if list == nil {
		return
	}
	for _, node := range list.Nodes {
		if n, ok := node.(*parse.ActionNode); ok {
			if declared := n.Pipe.Decl; len(declared) == 0 {
				n.Pipe = watchedPipeline("printAction", fmt.Sprintf("%s:%d", file, n.Line), n.Pipe)
			} else {
				inner := *n.Pipe
				inner.Decl = nil
				n.Pipe.Cmds = watchedPipeline("setAction", declared[0].Ident[0], &inner).Cmds
			}
		}
		if branch := branchOf(node); branch != nil {
			watchNulls(file, branch.List)
			watchNulls(file, branch.ElseList)
		}
	}
}

func watchedPipeline(function, subject string, p *parse.PipeNode) *parse.PipeNode {
	text := func(s string) parse.Node {
		return &parse.StringNode{NodeType: parse.NodeString, Pos: p.Pos, Quoted: strconv.Quote(s), Text: s}
	}
	variable := ""
	if v, ok := p.Cmds[0].Args[0].(*parse.VariableNode); ok && len(v.Ident) == 1 {
		variable = v.Ident[0]
	}
	return callPipeline(p.Pos, function, callPipeline(p.Pos, "beginAction", text(variable)), text(subject), p)
}

// callPipeline returns the call of a function.
func callPipeline(pos parse.Pos, name string, args ...parse.Node) *parse.PipeNode {
	args = append([]parse.Node{parse.NewIdentifier(name).SetPos(pos)}, args...)
	return &parse.PipeNode{NodeType: parse.NodePipe, Pos: pos, Cmds: []*parse.CommandNode{{NodeType: parse.NodeCommand, Pos: pos, Args: args}}}
}

// branchOf returns the lists of an if, range or with, or nil for another node.
func branchOf(node parse.Node) *parse.BranchNode {
	switch n := node.(type) {
	case *parse.IfNode:
		return &n.BranchNode
	case *parse.RangeNode:
		return &n.BranchNode
	case *parse.WithNode:
		return &n.BranchNode
	}
	return nil
}

// nullWatch collects the warnings of one run of the templates.
type nullWatch struct {
	read       string            // the newest key that the current action has read and that is null
	inVariable map[string]string // the null key that each variable was last set from
	warnings   map[string]bool   // an action in a loop warns once for each key
	last       string            // the newest key that was read, null or not
}

func (w *nullWatch) functions() template.FuncMap {
	return template.FuncMap{"beginAction": w.beginAction, "printAction": w.printAction, "setAction": w.setAction}
}

// text returns a value for a template, and notes if it is null.
func (w *nullWatch) text(name string, v tree.Value) string {
	text := v.Text()
	w.last = name
	if text == "" && len(v.Data) > 0 {
		w.read = name
	}
	return text
}

// beginAction gets the variable with which the action begins, or "".
func (w *nullWatch) beginAction(variable string) bool {
	w.read = w.inVariable[variable]
	return true
}

func (w *nullWatch) setAction(_ bool, variable string, v any) any {
	if w.inVariable[variable] = ""; v == "" {
		w.inVariable[variable] = w.read
	}
	return v
}

func (w *nullWatch) printAction(_ bool, place string, v any) string {
	text := textOf(v)
	switch name := strconv.Quote(w.read); {
	case text != "":
	case w.read != "":
		w.warnings[fmt.Sprintf(`%s: warning: the key %s is null, and prints as nothing. For null, write keyJSON %[2]s. For nothing, write keyOrDefault %[2]s ""`, place, name)] = true
	case v == nil:
		w.warnings[place+`: warning: a null prints as nothing. For null, add | toJSON. For nothing, add | default ""`] = true
	}
	return text
}

// keyJSON returns the value of a key as JSON, with the types of its document.
func (k *Keys) keyJSON(name string) (string, error) {
	v, err := k.value(name)
	key := k.withKinds()[name].InUTF8()
	switch {
	case err != nil:
		return "", err
	case !utf8.Valid(key.Data):
		return "", errBinary
	case v.ContentType == wire.TypeJSON:
		data, err := parseJSON(string(v.Data))
		if err != nil {
			return "", err
		}
		return toJSON(data, "")
	}
	key.ContentType = ""
	return toJSON(key.Plain(), "")
}
