package main

import (
	"fmt"
	"strings"
	"testing"
)

// If this fails, a release could contain code that its users may not use.
func TestIdentifyLicences(t *testing.T) {
	apache := []byte("https://www.apache.org/licenses/LICENSE-2.0")
	for want, texts := range map[string]map[string][]byte{
		"[Apache-2.0] <nil>":                {"LICENSE": apache, "NOTICE": []byte("Made by us.")},
		"has no license":                    {"NOTICE": apache},
		"unknown license in copied/LICENSE": {"LICENSE": apache, "copied/LICENSE": []byte("Ask us first.")},
		"has the license CC-BY-NC-4.0":      {"LICENSE": []byte("https://creativecommons.org/licenses/by-nc/4.0")},
	} {
		d := dependency{path: "example.com/library", texts: texts}
		err := d.identifyLicences()
		if got := fmt.Sprint(d.licences, err); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
