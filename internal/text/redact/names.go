package redact

import (
	"bytes"
	"strings"

	"github.com/fencekv/fencekv/internal/text/lazy"
)

// role is what the name of a key or setting says about its value. A higher role hides more.
type role int

const (
	neutral    role = iota
	public          // commit, client_id: even a random word is no credential
	suggestive      // openai_key, webhook: even a UUID or a short random word is one
	related         // client_secret_eu, reset_password: all but plain words is one
	credential      // api_token: all text is one
	likely          // db_pass, client_secret: so is a number that is too long for a count
	password        // db_password: even a short number is one
)

// maxName is how much of the end of a name counts.
const maxName = 48

// The patterns for names see them in lower case, with an underscore between their words.
const (
	passwordWords = `pass_?(?:wor[dt]|wd|phrase|code)s?`
	shortPassword = `pass|pwd|(?:^|[^a-z]|db|api|store|key|bind|root|admin|ssh)pw`
	// These kinds make a key a credential, unlike a sort key or a cache key.
	keyWords    = `(?:api|access|secret|private|signing|encryption|master|license|account|auth|shared|webhook|hmac|jwt|cookie|session)[_/]?keys?`
	secretWords = `secrets?|token|credentials?|` + keyWords
	// These are credentials only as the last words of a name.
	otherSecrets = `(?:^|[_/])(?:psk|creds|salt|pepper|mnemonic|(?:seed|recovery)_phrase|api_hash|snmp[_/]community|(?:erlang|release)[_/]cookie)`
	qualifiers   = `(?:[_/]?(?:\d+|old|new|next|previous|current|primary|secondary|prod|production|staging|dev|test|ro|rw|admin|root|db|eu|us|base|base64|b64|hash|value))*$`
)

var (
	endsInPassword = newNamePattern("pass", passwordWords+qualifiers)
	// Vault's secret ID is the password of a role. Elsewhere, a secret ID is the name of a secret.
	endsInLikely     = newNamePattern("pass pw secret", `(?:`+shortPassword+`|secret|(?:^|[_/])(?:vault|approle)[_/]secret_?id)`+qualifiers)
	endsInCredential = newNamePattern("secret token cred key auth pass psk salt pepper mnemonic phrase hash community cookie",
		`(?:`+secretWords+`|authorization|app_?key|(?:basic_?|master)auth|`+otherSecrets+`)`+qualifiers+
			`|(?:passwords|api_?keys)/[^/]+$`)
	// namesNoCredential has the names that only end like one: a word such as bypass, a directive of nginx, the name
	// of a Kubernetes Secret, or a token of a language model.
	namesNoCredential = newNamePattern("pass secret token",
		`(?:(?:proxy|cgi|wsgi|grpc|memcached|first|second|single|two|multi|render)_pass|(?:pull|existing|tls)_?secrets?|`+
			`(?:by|com|over|low|high|band|multi|proxy|render)pass|(?:^|[_/])(?:bos|eos|pad|unk)_token)`+qualifiers)
	namesFeature = newNamePattern("pass token cred",
		`(?:^|[_/])(?:reset|forgot|change|require|allow|show|enable|use|is|has|csrf|xsrf)_(?:password|token|credentials)$`)

	// In db_password_replica, the last word only says whose password it is. In db_password_file, it describes one.
	qualifiesPassword = newNamePattern("pass pwd", `[^/]_(?:`+passwordWords+`|pass|pwd)_[^/]+$`)
	qualifiesSecret   = newNamePattern("pass secret token cred key",
		`(?:^|[_/])(?:`+passwordWords+`|`+secretWords+`)_[^/]+$`)
	describes = newNamePattern("pass pwd secret token cred key",
		`(?:pass[a-z]*|pwd|secret|token|credential|key)s?_(?:[^/]*_)?(?:file|path|dir|url|uri|endpoint|host|name|id|ref|arn|key|env|var|`+
			`field|header|param|attribute|column|type|format|mode|method|policy|alg|algorithm|encoder|encoding|encryption|hasher|scheme|provider|source|`+
			`store|backend|manager|command|cmd|regex|pattern|prefix|label|prompt|hint|text|message|subject|template|issuer|audience|scope|version|`+
			`length|size|min|max|ttl|age|timeout|expiry|expiration|lifetime|days|seconds|cost|rounds|iteration|limit|count|attempts|through|`+
			`rotation|reset|enabled|filter)s?(?:_|$)`)

	namesPublic = newNamePattern("id commit sha md5 h1 digest checksum hash tag print integrity rev version ref image release build name arn bucket object tenant audience zone key",
		`(?:^|[_/])(?:(?:id|uuid|guid|commit|sha|sha\d+|md5|h1|digest|checksum|hash|etag|fingerprint|thumbprint|integrity|revision|rev|`+
			`version|tag|ref|image|release|build|name|arn|bucket|object|tenant|audience|zone|pubkey)s?|`+
			`(?:public|pub|publishable|site|host|cache|partition|sort|idempotency|kms|object)_keys?)(?:/\d+)?$|`+
			`(?:checksum|digest|fingerprint)s?/[^/]+$`)
	namesSecretID   = newNamePattern("secret session", `(?:secret|session)_?id$`)
	suggestsASecret = newNamePattern("auth sig salt pepper seed dsn cookie session sid bearer pat licen ping key hook secret token cred pass api login header",
		`(?:^|[_/])(?:auth|sig|signature|salt|pepper|seed|dsn|cookie|session|sid|bearer|pat|licen[sc]e|ping)(?:[_/]|$)|`+
			`(?:keys?|hooks?|secrets?|tokens?|credentials?|pass|password)(?:[_/]|$)|(?:^|[_/])(?:api|oauth|login|headers?)(?:/\d+)?$`)
)

// roleOf judges the name of a key or a setting. Its end says the most, so password_file and max_tokens are no passwords.
func roleOf(name string) role {
	name = inSnakeCase(name[max(0, len(name)-maxName):])
	switch {
	case namesNoCredential.matches(name):
		return neutral
	case namesFeature.matches(name):
		return related
	case endsInPassword.matches(name):
		return password
	case endsInLikely.matches(name):
		return likely
	case endsInCredential.matches(name):
		return credential
	case namesSecretID.matches(name):
		return suggestive
	}
	if !describes.matches(name) {
		switch {
		case qualifiesPassword.matches(name):
			return likely
		case qualifiesSecret.matches(name):
			return related
		}
	}
	switch {
	case namesPublic.matches(name):
		return public
	case suggestsASecret.matches(name):
		return suggestive
	}
	return neutral
}

// roles remembers the roles of the names in one value, because a large one repeats them.
type roles map[string]role

func (known roles) of(name []byte) role {
	r, isKnown := known[string(name)]
	if !isKnown {
		r = roleOf(string(name))
		known[string(name)] = r
	}
	return r
}

// inSnakeCase turns smtpPass, smtp.pass and SMTP-PASS into smtp_pass.
func inSnakeCase(name string) string {
	var snake []byte
	for i, c := range []byte(name) {
		switch {
		case c == '-', c == '.', c == ' ':
			c = '_'
		case i > 0 && isUpper(c) && isLower(name[i-1]):
			snake = append(snake, '_')
		}
		snake = append(snake, c)
	}
	return strings.ToLower(string(snake))
}

var (
	isSwitch = lazy.Regexp(`(?i)^(?:true|false|yes|no|on|off|null|none|enabled?|disabled?|required|optional|include|omit|same-origin|bearer|basic|x-oauth-basic|\[\]|\{\}|)$`)
	// isLongInteger matches more digits than a count or a timeout has.
	isLongInteger = lazy.Regexp(`^\d{12,}$`)
	isPIN         = lazy.Regexp(`^\d{4,}$`)
	isNumber      = lazy.Regexp(`^-?\d[\d._]*$`)
	// isDuration also knows the forms of ISO 8601 and "30 days".
	isDuration = lazy.Regexp(`^(?:(?:\d{1,8}(?:\.\d+)? ?(?:[nuµm]?s|[mhdwy]|(?:sec|second|min|minute|hour|day|week|month|year)s?))+|P(?:\d+[YMWD])*T?(?:\d+[DHMS])+)$`)
	// isReference matches what says where a password is: a variable, a template, a path, a URL or a name in a vault.
	isReference = lazy.Regexp(`^(?:\$\{[\w.]+(?::?-|:?\?[^}]*)?\}|\$\(\w+\)|\$[A-Z]+(?:_[A-Z]+)+|\$?\{\{[^{}"']*\}\}|(?:~|\.\.?)?(?:/[a-z_.-]+(?:/[a-z\d_.-]*)*)|` +
		`[\w./-]*/[\w.-]+\.(?:json|pem|key|p8|p12|pfx|jks)|\$http_[a-z_]+|(?:https?|file|op)://\S+|arn:aws:\S+)$`)
	// isAlgorithm matches names such as RS256 and argon2id, which aren't plain words.
	isAlgorithm = lazy.Regexp(`(?i)^(?:[ehpr]s|sha|aes|md|argon|pbkdf|base|utf|oauth|v)-?\d{1,3}(?:[a-z]{0,2}|(?:alpha|beta)\d)$`)
	isPlainText = lazy.Regexp(`^\pL[\pL .,!?:_/-]*$`)
)

// maxSetting is the length of the longest value that can be an ordinary setting under the name of a password.
const maxSetting = 512

// hides reports whether a value is a credential as a whole under a name with this role.
func (r role) hides(value []byte) bool {
	if r < related {
		return false
	}
	value = bytes.TrimSpace(value)
	switch {
	case len(value) > maxSetting:
		return true
	case isSwitch().Match(value), isReference().Match(value):
		return false
	case r == likely && isPIN().Match(value):
		return true
	case isNumber().Match(value):
		return r == password || isLongInteger().Match(value)
	case isDuration().Match(value):
		return r == password && len(value) > len("720h") // 123456s may well be a password
	case r == related:
		return !isPlainText().Match(value) && !isAlgorithm().Match(value)
	}
	return true
}
