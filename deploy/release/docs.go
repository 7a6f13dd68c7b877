package main

import (
	"os/exec"
	"path"
	"slices"
	"strings"

	"github.com/goreleaser/nfpm/v2/files"
)

// installPage is the page that the systemd unit and the message after an installation name.
const installPage = "To set up a node, read [docs/install.md](docs/install.md). [README.md](README.md) lists all pages.\n"

// listDocs returns the manual with its pictures, and the other pages, to which it links.
func listDocs() ([]string, error) {
	names, err := output(exec.Command("git", "ls-files", "--", "docs/", "*.md", ":!*/testdata/*"))
	return strings.Split(names, "\n"), err
}

// docFiles puts the pages where they are in the repository, so that the links between them work.
func (r release) docFiles() (all files.Contents) {
	for _, name := range r.docs {
		all = append(all, file(name, docDir+name, 0o644))
	}
	return all
}

// docDirs returns the directories of docFiles. An rpm leaves behind those that it doesn't list.
func (r release) docDirs() (all files.Contents) {
	var dirs []string
	for _, name := range r.docs {
		for dir := path.Dir(name); dir != "." && !slices.Contains(dirs, dir); dir = path.Dir(dir) {
			dirs = append(dirs, dir)
			all = append(all, &files.Content{Destination: docDir + dir, Type: files.TypeDir})
		}
	}
	return all
}
