package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/google/licensecheck"
)

const (
	noticesFile = "THIRD-PARTY-LICENSES"
	stdlib      = "stdlib" // the name that vulnerability databases use for Go's standard library
)

var (
	legalFile = regexp.MustCompile(`^(?i:licen[cs]e|copying|notice|patents)([-.][A-Z0-9]+)*(\.md|\.txt)?$`)

	// The Raft libraries use MPL-2.0. It asks us to say where their source is, and notices does that.
	allowedLicences = []string{"Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "ISC", "MIT", "MPL-2.0"}
)

// dependency is a module with code in the binary.
type dependency struct {
	path, version string
	licences      []string          // SPDX identifiers
	texts         map[string][]byte // licences and notices, by their path in the module
}

func listLicences(out io.Writer, platforms []platform) error {
	deps, err := dependencies(platforms...)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "MODULE\tLICENSES")
	for _, d := range deps {
		fmt.Fprintf(w, "%s\t%s\n", d.path, strings.Join(d.licences, ", "))
	}
	return w.Flush()
}

// dependencies returns the modules in the binaries of these platforms, sorted by path. It fails if we
// may not ship one of them.
func dependencies(platforms ...platform) ([]*dependency, error) {
	byPath := map[string]*dependency{}
	for _, p := range platforms {
		toolchain, err := p.goCommand("env", "GOVERSION")
		if err != nil {
			return nil, err
		}
		format := "{{with .Module}}{{.Path}}\t{{.Version}}\t{{.Dir}}{{else}}" +
			stdlib + "\tv" + strings.TrimPrefix(toolchain, "go") + "\t{{.Root}}{{end}}\t{{.Dir}}"
		packages, err := p.goCommand("list", "-deps", "-f", format, mainPackage)
		if err != nil {
			return nil, err
		}
		for line := range strings.SplitSeq(packages, "\n") {
			fields := strings.Split(line, "\t")
			path, version, root, dir := fields[0], fields[1], fields[2], fields[3]
			if path == module {
				continue
			}
			if path == stdlib {
				dir = root // the licences below it are copies, or cover code that only cgo builds
			}
			if byPath[path] == nil {
				byPath[path] = &dependency{path: path, version: version, texts: map[string][]byte{}}
			}
			if err := byPath[path].readTexts(root, dir); err != nil {
				return nil, err
			}
		}
	}
	var all []*dependency
	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		if err := byPath[path].identifyLicences(); err != nil {
			return nil, err
		}
		all = append(all, byPath[path])
	}
	return all, nil
}

// readTexts reads the legal files from a package's directory up to the root of its module. A package
// that was copied from elsewhere often has a different licence than the module.
func (d *dependency) readTexts(root, dir string) error {
	for ; strings.HasPrefix(dir, root); dir = filepath.Dir(dir) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if entry.IsDir() || !legalFile.MatchString(entry.Name()) {
				continue
			}
			name := filepath.Join(dir, entry.Name())
			if d.texts[strings.TrimPrefix(name, root+"/")], err = os.ReadFile(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// identifyLicences sets d.licences from the texts. It fails unless all of them are known and allowed.
func (d *dependency) identifyLicences() error {
	found := map[string]bool{}
	for name, text := range d.texts {
		if base := strings.ToUpper(filepath.Base(name)); strings.HasPrefix(base, "NOTICE") || strings.HasPrefix(base, "PATENTS") {
			continue
		}
		matches := licensecheck.Scan(text).Match
		if len(matches) == 0 {
			return fmt.Errorf("%s has an unknown license in %s\nUse another library", d.path, name)
		}
		for _, match := range matches {
			if !slices.Contains(allowedLicences, match.ID) {
				return fmt.Errorf("%s has the license %s\nUse a library under one of: %s", d.path, match.ID, strings.Join(allowedLicences, ", "))
			}
			found[match.ID] = true
		}
	}
	if len(found) == 0 {
		return fmt.Errorf("%s has no license\nUse another library", d.path)
	}
	d.licences = slices.Sorted(maps.Keys(found))
	return nil
}

// notices returns the legal texts that must come with the binary.
func notices(deps []*dependency) []byte {
	out := []byte("fencekv contains Go's standard library and the modules below, all unchanged.\n" +
		"To get the source of a module, run: go mod download MODULE@VERSION\n")
	for _, d := range deps {
		for _, name := range slices.Sorted(maps.Keys(d.texts)) {
			out = fmt.Appendf(out, "\n%s\n%s@%s, %s\n\n%s", strings.Repeat("=", 80), d.path, d.version, name, d.texts[name])
		}
	}
	return out
}
