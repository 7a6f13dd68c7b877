// Package console has the files of the web console, and the policy under which browsers run them.
// The console is an ordinary client of the HTTP API. Its files hold no data and are public.
package console

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"embed"
	"io/fs"
	"path"
	"sync"

	"github.com/fencekv/fencekv/clients/javascript"
)

// Policy is the Content-Security-Policy of every file. Trusted Types without a policy make the
// browser refuse to turn any string into markup or a script element.
const Policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'; trusted-types 'none'"

//go:embed static
var static embed.FS

// File returns a file of the console, or an error if there is none. The empty name is the page.
func File(name string) (contents []byte, contentType string, err error) {
	name = cmp.Or(name, "index.html")
	switch name {
	case "fencekv.js":
		contents = []byte(javascript.Source())
	case "pages.css":
		contents, err = pageStyles()
	default:
		contents, err = static.ReadFile("static/" + name)
	}
	return contents, typeOf(name), err
}

// compressed has the results of Gzip by name.
var compressed sync.Map

// Gzip compresses the contents that File has returned for a name. It does that only once, because anybody may ask.
func Gzip(name string, contents []byte) []byte {
	if known, ok := compressed.Load(name); ok {
		return known.([]byte)
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Write(contents) // a buffer never fails
	w.Close()
	compressed.Store(name, packed.Bytes())
	return packed.Bytes()
}

// pageStyles joins the style sheets of all pages.
func pageStyles() (all []byte, err error) {
	err = fs.WalkDir(static, "static/pages", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".css" {
			return err
		}
		sheet, err := static.ReadFile(name)
		all = append(all, sheet...)
		return err
	})
	return all, err
}

// typeOf does not use package mime, whose answers depend on the machine.
func typeOf(name string) string {
	switch path.Ext(name) {
	case ".html":
		return "text/html; charset=utf-8"
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	}
	return "application/octet-stream"
}
