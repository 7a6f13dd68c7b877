package main

import (
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/goreleaser/nfpm/v2/files"
)

// link matches a link of a page to a file or folder of the repository.
var link = regexp.MustCompile(`\]\(([^:#()\s]+)[#)]`)

// listDocs returns the manual with its pictures, the other pages, and the files to which they link.
func listDocs() ([]string, error) {
	pages, err := listFiles("*.md", ":!*/testdata/*")
	if err != nil {
		return nil, err
	}
	wanted := []string{"docs/", ":!LICENSE"} // each package has the licence already
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			return nil, err
		}
		wanted = append(wanted, page)
		for _, match := range link.FindAllSubmatch(text, -1) {
			wanted = append(wanted, path.Join(path.Dir(page), string(match[1])))
		}
	}
	return listFiles(wanted...)
}

// listFiles returns the files in Git that match these pathspecs.
func listFiles(pathspecs ...string) ([]string, error) {
	names, err := output(exec.Command("git", append([]string{"ls-files", "--"}, pathspecs...)...))
	return strings.Split(names, "\n"), err
}

// docFiles puts the pages where they are in the repository, so that the links between them work.
func (r release) docFiles() (all files.Contents) {
	for _, name := range r.docs {
		mode := os.FileMode(0o644)
		if path.Ext(name) == ".sh" { // the pages run them
			mode = 0o755
		}
		all = append(all, file(name, docDir+name, mode))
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
