package main

import (
	"encoding/json"
	"os"
	"testing"
)

// If this fails, the packages of a release have another version than its clients.
func TestDefaultVersion(t *testing.T) {
	t.Chdir(repository)
	var client struct{ Version string }
	manifest, err := os.ReadFile("package.json")
	if err == nil {
		err = json.Unmarshal(manifest, &client)
	}
	if err != nil {
		t.Fatal(err)
	}
	number := client.Version
	for tag, want := range map[string]string{
		"":                     number,
		"v" + number:           number,
		"v" + number + "-rc.1": number + "-rc.1",
		"v" + number + "1":     "",
		"v0.0.1":               "",
	} {
		if got, err := defaultVersion(tag); got != want || (err != nil) != (want == "") {
			t.Errorf("tag %q: got %q and the error %v, want %q", tag, got, err, want)
		}
	}
}
