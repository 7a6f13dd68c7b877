package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const codesFile = "httpapi/wire/codes.yaml"

// code is an entry of codesFile, which explains the fields.
type code struct {
	Code                                  string
	Status, Exit, Refusal                 int
	Rules                                 []string
	Title, Text, Advice, Meaning, Console string
}

type codes []code

var codeName = regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`)

// readCodes leaves it to the compiler and to the tests of wire to check most of the values.
func readCodes(root fs.FS) (all codes, err error) {
	text, err := fs.ReadFile(root, codesFile)
	if err != nil {
		return nil, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&all); err != nil {
		return nil, err
	}
	for i, c := range all {
		if !codeName.MatchString(c.Code) || c.Exit == 0 || len(c.Rules) == 0 {
			return nil, fmt.Errorf("%q needs a code like stale_owner, an exit and rules", c.Code)
		}
		sentence, _, _ := strings.Cut(c.Text, ". ")
		all[i].Meaning = cmp.Or(c.Meaning, strings.TrimSuffix(sentence, ".")+".")
	}
	return all, nil
}

// Refusals returns the codes that the store decides, in the order of their numbers.
func (all codes) Refusals() codes {
	refusals := slices.DeleteFunc(slices.Clone(all), func(c code) bool { return c.Refusal == 0 })
	slices.SortStableFunc(refusals, func(a, b code) int { return a.Refusal - b.Refusal })
	return refusals
}

// Names returns the codes as clients see them.
func (all codes) Names() (names []string) {
	for _, c := range all {
		names = append(names, c.Code)
	}
	return names
}

// With returns the names of the codes that have any of the rules.
func (all codes) With(rules ...string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(c code) bool {
		return !slices.ContainsFunc(c.Rules, func(rule string) bool { return slices.Contains(rules, rule) })
	}).Names()
}
