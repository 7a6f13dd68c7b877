package treefile

import (
	"os"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/textfile"
	"github.com/fencekv/fencekv/internal/text/yamlfile"
)

// SplitPosition splits file:line. The line is 0 for a value that is a whole file.
func SplitPosition(position string) (file string, line int) {
	colon := strings.LastIndexByte(position, ':')
	if n, err := strconv.ParseUint(position[colon+1:], 10, 31); colon > 0 && err == nil {
		return position[:colon], int(n)
	}
	return position, 0
}

// partLines finds the lines of the parts of values. It parses each file once, and keeps its lists by
// the line of their name. The whole file has the line 0.
type partLines map[string]map[int]*yaml.Node

// find returns the line of the part of v that a JSON pointer names, or 0 if it is not known.
func (l partLines) find(v tree.Value, pointer string) int {
	if pointer == "" {
		return 0
	}
	file, nameLine := SplitPosition(v.Position)
	if l[file] == nil {
		l[file] = readLists(file)
	}
	node := l[file][nameLine]
	for _, name := range strings.Split(pointer, "/")[1:] {
		if node = childNode(node, pointerEscapes.Replace(name)); node == nil {
			return 0
		}
	}
	return node.Line
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

func readLists(file string) map[int]*yaml.Node {
	lists := map[int]*yaml.Node{}
	format, _ := tree.FormatOf(file)
	if !isRegular(file) || format == tree.TOML {
		return lists // a pipe cannot be read twice
	}
	text, err := textfile.Read(file, textfile.MaxData)
	if err != nil {
		return lists
	}
	documents, _ := yamlfile.Parse(file, yamlfile.FromJSON(text))
	for _, top := range documents {
		lists[0] = top
		addLists(lists, top)
	}
	return lists
}

func isRegular(file string) bool {
	info, err := os.Stat(file)
	return err == nil && info.Mode().IsRegular()
}

func addLists(lists map[int]*yaml.Node, n *yaml.Node) {
	if n.Kind != yaml.MappingNode {
		return
	}
	for name, value := range yamlfile.Pairs(n) {
		if value.Kind == yaml.SequenceNode && lists[name.Line] == nil {
			lists[name.Line] = value
		}
		addLists(lists, value)
	}
}

func childNode(n *yaml.Node, name string) *yaml.Node {
	if n == nil {
		return nil
	}
	if i, err := strconv.ParseUint(name, 10, 31); n.Kind == yaml.SequenceNode && err == nil && int(i) < len(n.Content) {
		return yamlfile.Follow(n.Content[i])
	}
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return yamlfile.Follow(n.Content[i+1])
		}
	}
	return nil
}
