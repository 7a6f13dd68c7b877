package redact

import (
	"strings"
	"testing"
)

// If this fails, a credential ends up in a log, or an error loses its reason.
func TestCredentials(t *testing.T) {
	for _, text := range []string{
		`Put "https://a.example/c/x?se=2030&sig=*&sp=rw": connection refused`,
		`https://a.example/x?X-Amz-Credential=*&X-Amz-Security-Token=*&X-Amz-Signature=*`,
		`s3://b?endpoint=https://*@a.example/x@y`,
		`+ curl -H 'Authorization: bearer *' -H "X-Vault-Token: *"`,
		`AccountName=a;AccountKey=*;EndpointSuffix=example`,
		`output: {"SecretAccessKey": "*", "SessionToken":"*"`,
		`s3://b?region=x&prefix=tokens/: the secret is wrong`,
	} {
		if got, want := Credentials(strings.ReplaceAll(text, "*", "a:b%2B+c==")), strings.ReplaceAll(text, "*", "REDACTED"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
