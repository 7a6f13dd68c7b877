package redact

import "regexp"

var (
	urlUser = regexp.MustCompile(`(://)[^/\s]*@`)
	// secretSetting matches a credential in a query, a connection string or JSON.
	secretSetting = regexp.MustCompile(`(?i)((?:\bsig|signature|credential|token|secret|password|(?:account|access|api|private)[_-]?key)(?:=|"\s*:\s*"))[^&;"\s]+`)
	// secretHeader matches a header as curl -v and sh -x show it.
	secretHeader = regexp.MustCompile(`(?i)(authorization: *(?:bearer|basic|token) +|\bx-[\w-]*(?:token|key): *)[^'"\s]+`)
	// bareSecret matches a JSON Web Token, or a secret of fencekv.
	bareSecret = regexp.MustCompile(`\b(?:eyJ|fkv_)[\w.-]{16,}`)
)

// Credentials hides the credentials that libraries and tools quote in their errors: the user and
// password of a URL, settings such as sig=VALUE, headers and tokens. Use Hide where the values are known.
func Credentials(text string) string {
	text = secretHeader.ReplaceAllString(bareSecret.ReplaceAllString(text, "REDACTED"), "${1}REDACTED")
	return secretSetting.ReplaceAllString(urlUser.ReplaceAllString(text, "${1}REDACTED@"), "${1}REDACTED")
}
