//go:build linux

package system

import "testing"

// If TestTenMinutes fails, a newcomer gets stuck on the first page.
func TestTenMinutes(t *testing.T) {
	for _, name := range []string{"workers", "configuration", "cluster"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			followPage(t, "ten-minutes/"+name, "")
		})
	}
}

// If TestReadme fails, the first commands that a newcomer tries print something else than the page.
func TestReadme(t *testing.T) {
	needTools(t, "curl")
	t.Run("README", func(t *testing.T) { followPage(t, "../README", "") })
	t.Run("guide", func(t *testing.T) { followPage(t, "ten-minutes/curl", "") })
}
