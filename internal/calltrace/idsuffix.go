package calltrace

import "context"

type suffixKey struct{}

// WithIDSuffix returns a context under which the request IDs that the client makes end in suffix. They remain the
// client's own, so they get a base, and can be sealed or replaced. An ID that the caller chooses has none of that.
//
// An ID keeps its length, so suffix replaces random digits. A brief ID has 22, and 7 bytes leave it 60 random bits.
func WithIDSuffix(ctx context.Context, suffix string) context.Context {
	return context.WithValue(ctx, suffixKey{}, suffix)
}

// IDSuffixOf returns the suffix that WithIDSuffix has put into ctx, or "".
func IDSuffixOf(ctx context.Context) string {
	suffix, _ := ctx.Value(suffixKey{}).(string)
	return suffix
}
