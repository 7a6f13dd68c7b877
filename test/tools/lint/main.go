// Command lint runs the linters and type checkers on the source tree in the current directory.
//
//	go run ./test/tools/lint go        go vet and staticcheck in every Go module; needs only Go
//	go run ./test/tools/lint go-short  the same, without the modules that compare fencekv with other stores
//	go run ./test/tools/lint scripts   the checks of Java, Python, JavaScript and shell scripts
//
// It finds modules and scripts by itself. The files in exempt.txt are not checked, except by go vet.
package main

import (
	"errors"
	"fmt"
	"os"
)

func main() {
	groups := map[string]func(tree) error{"go": checkModules, "go-short": checkProductModules, "scripts": checkScripts}
	if len(os.Args) != 2 || groups[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: lint go|go-short|scripts")
		os.Exit(2)
	}
	source, err := readTree(".")
	if err == nil {
		err = groups[os.Args[1]](source)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// checkEach checks all items, so that one run shows every finding.
func checkEach[T any](items []T, check func(T) error) error {
	var failures []error
	for _, item := range items {
		failures = append(failures, check(item))
	}
	return errors.Join(failures...)
}
