// Package javascript embeds the JavaScript client, so that a node can serve it to the console.
package javascript

import (
	"embed"
	"io/fs"
	"strings"
)

//go:embed fencekv.js lib/*.js
var files embed.FS

// Source is the module fencekv.js, with all that it imports, as one file.
var Source = join()

// join needs each import on one line, and no name at the top level of two files.
func join() string {
	var all strings.Builder
	parts, _ := fs.Glob(files, "lib/*.js") // the pattern is valid
	for _, name := range append(parts, "fencekv.js") {
		text, _ := files.ReadFile(name) // it is embedded
		for line := range strings.Lines(string(text)) {
			switch statement, _, links := strings.Cut(line, ` from "./`); {
			case links && strings.HasPrefix(line, "export "):
				all.WriteString(statement + ";\n")
			case links:
			case name == "fencekv.js":
				all.WriteString(line)
			default:
				all.WriteString(strings.TrimPrefix(line, "export "))
			}
		}
	}
	return all.String()
}
