package main

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// If this fails, a link in the manual of a package or an archive leads nowhere.
func TestDocsHaveWhatTheyLinkTo(t *testing.T) {
	t.Chdir(repository)
	docs, err := listDocs()
	if err != nil {
		t.Fatal(err)
	}
	packed := slices.Concat(docs, []string{"LICENSE"})
	example := regexp.MustCompile("(?s)```.*?```") // a generic function looks like a link
	for _, page := range docs {
		if path.Ext(page) != ".md" {
			continue
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, rest := range strings.Split(example.ReplaceAllString(string(text), ""), "](")[1:] {
			written := rest[:strings.IndexAny(rest, "#)")]
			target := path.Join(path.Dir(page), written)
			isTarget := func(name string) bool { return name == target || strings.HasPrefix(name, target+"/") }
			if written != "" && !strings.Contains(written, ":") && !slices.ContainsFunc(packed, isTarget) {
				t.Errorf("%s links to %s, which is not packed", page, target)
			}
		}
	}
}
