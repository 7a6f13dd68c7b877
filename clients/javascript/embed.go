// Package javascript embeds the JavaScript client, so that a node can serve it to the console.
package javascript

import (
	"bytes"
	"embed"
	"io/fs"
	"strings"
	"sync"
)

//go:embed fencekv.js lib/*.js
var files embed.FS

// Source returns the module fencekv.js, with all that it imports, as one file.
var Source = sync.OnceValue(join)

// join needs each import on one line, and no name at the top level of two files.
func join() string {
	names, _ := fs.Glob(files, "lib/*.js") // the pattern is valid
	names = append(names, "fencekv.js")
	var all strings.Builder
	for _, name := range names {
		text, _ := files.ReadFile(name) // it is embedded
		for line := range bytes.Lines(text) {
			declaration, exports := bytes.CutPrefix(line, []byte("export "))
			switch statement, _, links := bytes.Cut(line, []byte(` from "./`)); {
			case links && exports:
				all.Write(statement)
				all.WriteString(";\n")
			case links:
			case name == "fencekv.js":
				all.Write(line)
			default:
				all.Write(declaration)
			}
		}
	}
	return all.String()
}
