package redact

import "regexp"

var (
	urlUser = regexp.MustCompile(`(://)[^/\s]*@`)
	// secretSetting matches a credential in a query, a connection string or JSON.
	secretSetting = regexp.MustCompile(`(?i)((?:\bsig|signature|credential|token|secret|password|(?:account|access|api|private)[_-]?key)(?:=|"\s*:\s*"))[^&;"\s]+`)
)

// Credentials hides the credentials that libraries and tools quote in their errors: the user and
// password of a URL, and settings such as sig=VALUE. Use Hide where the values are known.
func Credentials(text string) string {
	return secretSetting.ReplaceAllString(urlUser.ReplaceAllString(text, "${1}REDACTED@"), "${1}REDACTED")
}
