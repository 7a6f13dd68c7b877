package main

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// versionFile is read as text, because this module doesn't depend on the one that it releases.
const versionFile = "internal/version/version.go"

// defaultVersion returns the version of a commit with this tag, which may be empty. A tag can only
// add a suffix such as -rc.1 to the number of the source, because the clients show that number.
func defaultVersion(tag string) (string, error) {
	source, err := os.ReadFile(versionFile)
	if err != nil {
		return "", err
	}
	match := regexp.MustCompile(`(?m)^const Number = "(.+)"$`).FindSubmatch(source)
	if match == nil {
		return "", fmt.Errorf("%s has no constant Number", versionFile)
	}
	number := string(match[1])
	version := cmp.Or(strings.TrimPrefix(tag, "v"), number)
	if tagged, _, _ := strings.Cut(version, "-"); tagged != number {
		return "", fmt.Errorf("the commit has the tag %s, but %s says %s\nCorrect one of them, or pass VERSION", tag, versionFile, number)
	}
	return version, nil
}
