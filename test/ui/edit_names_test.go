//go:build linux

package ui

import (
	"strings"
	"testing"
)

// If this fails, a pasted space makes a key that no program finds, or two keys look alike.
func TestSpacesInNames(t *testing.T) {
	t.Parallel()
	n := startForEdits(t)
	p := open(t, n.URL+"/ui/#/keys?key=app/")
	for typed, key := range map[string]string{"app/a ": "app/a", " app/b": "app/b", "app / c\u00a0": "app/c"} {
		p.press("New key")
		p.fill("[name=key]", typed)
		p.fill("textarea", "1")
		p.press("Review")
		p.see("Your change of " + key)
		p.save("Save", "a new key")
	}
	expectDocument(t, n, `{"a":1,"b":1,"c":1}`)

	p.press("New key")
	p.fill("[name=key]", "app/a\u200b")
	p.press("Review")
	p.see("Your change of app/a‹U+200B›", "The name has an invisible character")
	p.press("Discard")

	// Other programs can write such names, and the console must still change exactly those keys.
	n.Put(t, "old /a ", "1", nil)
	p.visit("#/keys?key=old%20/")
	p.await(`document.querySelector(".folder-keys li a").innerText == "a‹U+0020›"`)
	p.await(`document.querySelector(".keys-tree").innerText.includes("old‹U+0020›/")`)
	p.click(".folder-keys li button")
	p.see("Edit old‹U+0020›/a‹U+0020›")
	p.fill("[name=line]", "2")
	p.press("Review")
	p.save("Save", "an old key")
	p.press("New key")
	p.await(`document.activeElement.value == "old /"`)
	p.keys("b\t3")
	p.press("Review")
	p.save("Save", "in an old folder")
	if got := string(n.Get(t, "old /a ").Body) + string(n.Get(t, "old /b").Body); got != "23" {
		t.Errorf("the values in the old folder are %q, want 2 and 3", got)
	}
	p.visit("#/merged?prefix=old%20/")
	p.see("a‹U+0020›")
}

// If this fails, a mistake in the editor gets a message about a field of the API.
func TestMistakesInTheEditor(t *testing.T) {
	t.Parallel()
	p := open(t, startForEdits(t).URL+"/ui/#/keys")
	p.press("New key")
	const segment = `The key has an empty, "." or ".." segment.`
	for _, c := range [][2]string{
		{"t//dbl", segment},
		{strings.Repeat("x", 513), "The key is longer than 512 bytes."},
		{"/t", segment},
		{"t/a\u0085b", "The key contains a control character."},
		{"t/../b", segment},
		{"t/ ", "Add the name of the key"},
		{"t/ /b", segment},
		{" ", "Add the name of the key"},
	} {
		p.fill("[name=key]", c[0])
		p.press("Review")
		p.see(c[1])
	}
	p.fill("[name=key]", "t/a")
	p.fill("[name=type]", "text/plain; é")
	p.await(`!document.querySelector("dialog form").checkValidity()`)
	p.fill("[name=type]", "text/plain")
	p.press("Review")
	p.fill("[name=reason]", "a\tb")
	p.press("Save")
	p.see("The reason has a tab")
}
