package main

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

const staticcheck = "honnef.co/go/tools/cmd/staticcheck@v0.8.2"

// tags adds the files that only a campaign compiles.
const tags = "-tags=campaign"

// heavyModule is skipped, because CI has no time to download and compile the OpenTelemetry Collector.
const heavyModule = "test/tools/otelcol"

// comparisons are the modules that measure or question other stores, whose code they have to compile.
var comparisons = []string{"test/bench", "test/conformance"}

func checkModules(t tree) error { return t.check(t.modules()) }

func checkProductModules(t tree) error {
	return t.check(slices.DeleteFunc(t.modules(), func(module string) bool { return slices.Contains(comparisons, module) }))
}

func (t tree) check(modules []string) error {
	return checkEach(modules, func(module string) error {
		if module == heavyModule {
			fmt.Printf("skipping %s: it is too heavy to compile in CI. make suite NAME=otelcol vets it\n", module)
			return nil
		}
		fmt.Println("go vet and staticcheck in", module)
		err := t.run("go vet", module, "go", "vet", tags, "./...")
		if packages := t.packagesToCheck(module); len(packages) > 0 {
			err = errors.Join(err, t.run("staticcheck", module, append([]string{"go", "run", staticcheck, tags}, packages...)...))
		}
		return err
	})
}

// modules returns the directories that have a go.mod.
func (t tree) modules() (dirs []string) {
	for _, name := range t.files {
		if path.Base(name) == "go.mod" && !below(name, "testdata") {
			dirs = append(dirs, path.Dir(name))
		}
	}
	slices.Sort(dirs)
	return dirs
}

// packagesToCheck returns the patterns for staticcheck in a module. It leaves out the packages that
// have only exempt files, because staticcheck would analyse all their dependencies for nothing.
func (t tree) packagesToCheck(module string) []string {
	if module == "." {
		return []string{"./..."} // none of its Go files is exempt
	}
	var packages []string
	modules := t.modules()
	for _, name := range t.files {
		if path.Ext(name) != ".go" || t.exempt[name] || below(name, "testdata") {
			continue
		}
		owner := path.Dir(name)
		for owner != "." && !slices.Contains(modules, owner) {
			owner = path.Dir(owner)
		}
		if owner == module {
			packages = append(packages, "."+strings.TrimPrefix(path.Dir(name), module))
		}
	}
	slices.Sort(packages)
	return slices.Compact(packages)
}
