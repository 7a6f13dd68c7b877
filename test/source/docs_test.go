package source

import (
	"fmt"
	"go/ast"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, docs/reference/limits.md promises another limit than the store has.
func TestReferenceOfLimits(t *testing.T) {
	page := regexp.MustCompile(`(\d),(\d)`).ReplaceAllString(pages(t)["docs/reference/limits.md"], "$1$2")
	for row, limit := range map[string]int{
		"| key, resource | %d bytes":                       fsm.MaxKeyBytes,
		"| request ID | %d bytes":                          fsm.MaxRequestIDBytes,
		"| holder, reason, content type | %d bytes":        fsm.MaxHolderBytes,
		"| transaction | %d operations":                    fsm.MaxTxnOps,
		"| locks | %d |":                                   fsm.MaxLocks,
		"for one resource, %d for all":                     fsm.MaxWaitersTotal,
		"| `waiters`, callers waiting for a lock | %d |":   fsm.DefaultPrincipalWaits,
		"| `inFlight`, requests at once to one node | %d.": fsm.DefaultPrincipalInFlight,
	} {
		if want := fmt.Sprintf(row, limit); !strings.Contains(page, want) {
			t.Errorf("docs/reference/limits.md lacks %q", want)
		}
	}
}

// pages returns every Markdown file of the project by its path.
func pages(t *testing.T) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, pattern := range []string{"*.md", "*/*.md", "*/*/*.md"} {
		names, err := filepath.Glob(filepath.Join("../..", pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			page := strings.TrimPrefix(filepath.ToSlash(name), "../../")
			if strings.HasPrefix(page, "bin/") || strings.HasPrefix(page, "dist/") { // generated reports
				continue
			}
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			found[page] = string(text)
		}
	}
	return found
}

// TestLinks follows the links between the pages, down to their headings.
func TestLinks(t *testing.T) {
	all := pages(t)
	for page, text := range all {
		for _, link := range links(page, text) {
			if _, err := os.Stat(filepath.Join("../..", link.file)); err != nil {
				t.Errorf("%s links to %s, which is not there", page, link.file)
			} else if linked, ok := all[link.file]; ok && link.anchor != "" && !slices.Contains(anchors(linked), link.anchor) {
				t.Errorf("%s links to %s, which has no heading #%s", page, link.file, link.anchor)
			}
		}
	}
}

// If this fails, the manual grows outside of its folders.
func TestPagesAreInFolders(t *testing.T) {
	for page := range pages(t) {
		if path.Dir(page) == "docs" && page != "docs/README.md" {
			t.Errorf("move %s into a folder of docs/, and list it in docs/README.md", page)
		}
	}
}

// If this fails, a message, a comment or a file for operators names a page that has moved or is gone.
func TestAddressesInAllFiles(t *testing.T) {
	all := pages(t)
	address := regexp.MustCompile(`(docs/[\w./-]+|CHANGELOG)\.md(#[\w-]+)?`)
	visitFiles(t, func(name string, text []byte) {
		for _, written := range address.FindAll(text, -1) {
			page, anchor, _ := strings.Cut(string(written), "#")
			if all[page] == "" || anchor != "" && !slices.Contains(anchors(all[page]), anchor) {
				t.Errorf("%s names %s, which has moved or does not exist", name, written)
			}
		}
	})
}

// If this fails, a link sends people to a site of the project. There is none, so anybody could register it.
func TestNoLinksToHostedCopy(t *testing.T) {
	hosted := regexp.MustCompile(`https?://[\w.-]+\.(com|dev|io|org)/[\w./-]*fencekv/fencekv|https?://([\w.-]+\.)?fencekv\.(com|dev|io|org)\b`)
	redirected := regexp.MustCompile(`\.insteadOf[\s\\]+\S+`) // git then never asks that site
	visitFiles(t, func(name string, text []byte) {
		if link := hosted.Find(redirected.ReplaceAll(text, nil)); link != nil {
			t.Errorf("%s links to %s, but the project has no hosted copy", name, link)
		}
	})
}

// visitFiles visits the contents of each file of the project.
func visitFiles(t *testing.T, visit func(name string, text []byte)) {
	t.Helper()
	source := os.DirFS("../..")
	skipped := []string{".git", "bin", "dist", "data", "test/compat/testdata", "test/compat/breaks_test.go"} // those are about releases
	err := fs.WalkDir(source, ".", func(name string, entry fs.DirEntry, err error) error {
		skip := slices.Contains(skipped, name)
		if err == nil && skip && entry.IsDir() {
			return fs.SkipDir
		}
		if err != nil || skip || !entry.Type().IsRegular() {
			return err
		}
		text, err := fs.ReadFile(source, name)
		visit(name, text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// A link leads to a file of the repository, given by its path from the root.
type link struct{ file, anchor string }

// links returns the links of a page, except for those to other sites.
func links(page, text string) (found []link) {
	for _, part := range strings.Split(codeBlock.ReplaceAllString(text, ""), "](")[1:] {
		target, _, _ := strings.Cut(part, ")")
		file, anchor, _ := strings.Cut(target, "#")
		if file == "" {
			file = path.Base(page)
		}
		if !strings.Contains(file, "://") {
			found = append(found, link{path.Join(path.Dir(page), file), anchor})
		}
	}
	return found
}

var (
	codeBlock   = regexp.MustCompile("(?s)```.*?```") // a generic function looks like a link
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

// anchors returns the names by which links reach the headings of a page.
func anchors(page string) (names []string) {
	for _, match := range heading.FindAllStringSubmatch(page, -1) {
		names = append(names, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-"))
	}
	return names
}

// TestNamesInDesign wants every function, type, test and file that the README, ARCHITECTURE.md or
// a DESIGN file mentions to exist: whoever reads about one will search for it.
func TestNamesInDesign(t *testing.T) {
	known := declared(readTree(t, "../.."))
	for page, text := range pages(t) {
		if path.Base(page) == "DESIGN.md" || page == "README.md" || page == "ARCHITECTURE.md" {
			for _, name := range known.missing(text) {
				t.Errorf("%s mentions %s, which does not exist", page, name)
			}
		}
	}
}

// TestNamesInDesignCatches tries the check of TestNamesInDesign on a small page.
func TestNamesInDesignCatches(t *testing.T) {
	known := declared(plant(t, "fsm/write.go", "type base struct{ Size int }\nfunc (base) Grow() {}\n"+
		"type Batch struct{ base }\nfunc (*Batch) Apply() {}\nfunc Open() {}\nfunc TestWrite() {}"))
	good := "`Batch.Apply`, `Batch.Grow`, `Batch.Size`, `fsm.Open`, `Open()`, `raft.Apply`, write.go, TestWrite, `make`"
	if missing := known.missing(good); len(missing) > 0 {
		t.Errorf("misses what exists: %q", missing)
	}
	want := []string{"read.go", "TestRead", "Close", "Batch.Open", "fsm.Apply", "gone"}
	if diff := cmp.Diff(want, known.missing("read.go, TestRead, `Close`, `Batch.Open`, `fsm.Apply`, `gone()`")); diff != "" {
		t.Error(diff)
	}
}

// declarations are the names in the source. members has those of each package and of each type.
type declarations struct {
	files, names map[string]bool
	members      map[string]map[string]bool
	embedded     map[string][]string // the types that a type embeds
}

func declared(source tree) declarations {
	d := declarations{map[string]bool{}, map[string]bool{}, map[string]map[string]bool{}, map[string][]string{}}
	add := func(owner, name string) {
		if d.members[owner] == nil {
			d.members[owner] = map[string]bool{}
		}
		d.members[owner][name] = true
	}
	for _, f := range source.files {
		d.files[path.Base(f.path)] = true
		folder := path.Base(path.Dir(f.path))
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.Ident:
				d.names[n.Name] = true
			case *ast.FuncDecl:
				owner := folder
				if n.Recv != nil {
					owner = receiver(n)
				}
				add(owner, n.Name.Name)
			case *ast.ValueSpec:
				for _, name := range n.Names {
					add(folder, name.Name)
				}
			case *ast.TypeSpec:
				add(folder, n.Name.Name)
				var fields *ast.FieldList
				switch kind := n.Type.(type) {
				case *ast.StructType:
					fields = kind.Fields
				case *ast.InterfaceType:
					fields = kind.Methods
				default:
					return true
				}
				for _, field := range fields.List {
					for _, name := range field.Names {
						add(n.Name.Name, name.Name)
					}
					if len(field.Names) == 0 {
						d.embedded[n.Name.Name] = append(d.embedded[n.Name.Name], strings.TrimPrefix(types.ExprString(field.Type), "*"))
					}
				}
			}
			return true
		})
	}
	return d
}

// has reports whether owner, a package or a type, has a member of this name.
func (d declarations) has(owner, name string) bool {
	return d.members[owner][name] ||
		slices.ContainsFunc(d.embedded[owner], func(inner string) bool { return d.has(inner, name) })
}

var (
	fileName = regexp.MustCompile(`[\w-]+\.go\b`)
	testName = regexp.MustCompile(`\b(Test|Fuzz|Benchmark)[A-Z]\w+`)
	codeName = regexp.MustCompile("`([A-Za-z_][\\w.]*)(\\(\\))?`")
)

// missing returns what text mentions although it does not exist.
func (d declarations) missing(text string) (found []string) {
	for _, name := range fileName.FindAllString(text, -1) {
		if !d.files[name] {
			found = append(found, name)
		}
	}
	for _, name := range testName.FindAllString(text, -1) {
		if !d.names[name] {
			found = append(found, name)
		}
	}
	for _, match := range codeName.FindAllStringSubmatch(text, -1) {
		parts := strings.Split(match[1], ".")
		if parts[0] == "raft" || d.files[match[1]] || path.Ext(match[1]) == ".yaml" {
			continue // not ours, or a file
		}
		for i, part := range parts {
			goName := strings.IndexFunc(part, unicode.IsUpper) >= 0 && strings.ToUpper(part) != part || match[2] != ""
			ours := i > 0 && d.members[parts[i-1]] != nil
			if goName && !d.names[part] || ours && !d.has(parts[i-1], part) {
				found = append(found, match[1])
				break
			}
		}
	}
	return found
}
