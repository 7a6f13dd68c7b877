// Package version holds the number of the release that this source is, or will become.
package version

// Number is the version of the binary, the packages and the clients. The manifests and the clients
// for Python and JavaScript have to repeat it, and a test names each file that differs.
const Number = "0.14.0"
